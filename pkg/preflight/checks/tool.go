package checks

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// maxOutputBytes is the maximum number of bytes captured from each output stream of a child process.
	maxOutputBytes = 1 << 20
	// killGracePeriod is the grace period between SIGTERM and SIGKILL, which allows torchrun to
	// stop its workers.
	killGracePeriod = 3 * time.Second
)

// toolResult is the result of an external command.
type toolResult struct {
	stdout string
	stderr string
	// exitCode is -1 if the command did not exit normally.
	exitCode int
	// timedOut is true if the command was terminated because the timeout expired or the context was canceled.
	timedOut bool
	err      error
}

func (r toolResult) isNotFound() bool { return errors.Is(r.err, exec.ErrNotFound) }

// lastLine returns the last line of output, or the error if there is no output.
func (r toolResult) lastLine() string {
	for _, text := range []string{r.stderr, r.stdout} {
		if text = strings.TrimSpace(text); text != "" {
			return strings.TrimSpace(text[strings.LastIndex(text, "\n")+1:])
		}
	}

	if r.err != nil {
		return r.err.Error()
	}

	return "no output"
}

// lookPath searches the container's PATH and then driverDir for the given commands. It returns the
// first match, or "".
func (c *checker) lookPath(commands ...string) string {
	dirs := append(filepath.SplitList(c.Getenv("PATH")), filepath.Join(c.Root, driverDir, "bin"))
	for _, command := range commands {
		for _, dir := range dirs {
			if path, err := exec.LookPath(filepath.Join(dir, command)); err == nil {
				return path
			}
		}
	}
	return ""
}

// runTool runs a command until it exits, Timeout expires or ctx is done, and then kills its process
// group. It does not wait for the killed processes, because a process that is blocked on a faulty
// device may never exit.
func (c *checker) runTool(ctx context.Context, environ []string, command string, args ...string) toolResult {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.runToolUntilDone(ctx, environ, command, args...)
}

// runToolUntilDone is like runTool, but the caller enforces Timeout by canceling ctx.
func (c *checker) runToolUntilDone(ctx context.Context, environ []string, command string, args ...string) toolResult {
	path := c.lookPath(command)
	if path == "" {
		return toolResult{exitCode: -1, err: &exec.Error{Name: command, Err: exec.ErrNotFound}}
	}

	var stdout, stderr boundedBuffer
	cmd := exec.Command(path, args...)
	cmd.Env = environ
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = killGracePeriod // A child process may keep the pipes open.

	if err := cmd.Start(); err != nil {
		return toolResult{exitCode: -1, err: fmt.Errorf("failed to start %s: %w", command, err)}
	}

	// Errors are ignored, because the process group may already have exited.
	signal := func(s syscall.Signal) { _ = syscall.Kill(-cmd.Process.Pid, s) }
	defer signal(syscall.SIGKILL)

	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()

	result := toolResult{exitCode: -1}
	select {
	case result.err = <-exited:
		result.exitCode = cmd.ProcessState.ExitCode()
	case <-ctx.Done():
		result.timedOut = true
		result.err = fmt.Errorf("%s did not finish within %s", command, c.Timeout)
		signal(syscall.SIGTERM)
		select {
		case <-exited: //nolint:errcheck // The timeout is reported instead.
		case <-time.After(killGracePeriod):
		}
	}

	result.stdout = stdout.String()
	result.stderr = stderr.String()
	return result
}

// boundedBuffer retains the first maxOutputBytes bytes written to it. It is safe for concurrent use.
type boundedBuffer struct {
	mu   sync.Mutex
	data []byte
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p[:min(len(p), maxOutputBytes-len(b.data))]...)
	return len(p), nil
}

func (b *boundedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.data)
}

// logOutput logs the end of a command's output.
func (c *checker) logOutput(command string, result toolResult) {
	const maxBytes = 16 << 10

	output := result.stdout + result.stderr
	c.Logf("%s output:\n%s", command, output[max(len(output)-maxBytes, 0):])
}
