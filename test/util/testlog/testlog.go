// Package testlog keeps the logs of the code under test out of the output of go test, which would
// print those of all tests in a package if one of them fails. Import it for that effect, and call
// Capture to keep the log of a test.
package testlog

import (
	"bytes"
	"io"
	"log"
	"sync"
	"testing"

	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
)

// mutationWarning is logged for each informer if KUBE_CACHE_MUTATION_DETECTOR is set.
const mutationWarning = "Mutation detector is enabled"

// output receives the lines of klog and of the standard logger.
var output = &switchWriter{target: io.Discard}

func init() {
	klog.SetLogger(textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(output))))
	log.SetOutput(output)
}

// Capture adds the logs to the output of a test until it ends. go test prints that output if the
// test fails. The test must not be parallel.
func Capture(t *testing.T) {
	output.switchTo(t.Output())
	t.Cleanup(func() { output.switchTo(io.Discard) })
}

// switchWriter forwards each line to its current target. It is safe for concurrent use.
type switchWriter struct {
	mu     sync.Mutex
	target io.Writer
}

func (w *switchWriter) switchTo(target io.Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.target = target
}

func (w *switchWriter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(mutationWarning)) {
		return len(line), nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	return w.target.Write(line)
}
