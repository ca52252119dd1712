package podlogs

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/inspect"
)

// logServer returns the status code and the log for the pod with a number.
type logServer func(pod int) (int, io.Reader)

func (s logServer) RoundTrip(request *http.Request) (*http.Response, error) {
	var pod int
	fmt.Sscan(path.Base(path.Dir(request.URL.Path)), &pod)
	code, log := s(pod)

	return &http.Response{StatusCode: code, Body: io.NopCloser(log)}, nil
}

// print prints the logs of n pods.
func (s logServer) print(t *testing.T, n int) (out, errOut string, complete bool, err error) {
	var containers []Container
	for i := range n {
		containers = append(containers, Container{Pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}}, name: "node"})
	}

	var stdout, stderr strings.Builder
	logs := &Selection{Out: output.NewWriter(&stdout), ErrOut: output.NewWriter(&stderr), Container: "node", Tail: -1, OmitPrefix: true}
	c := &cluster.Client{Core: corev1client.NewForConfigOrDie(&rest.Config{Transport: s, QPS: -1}), Namespace: "ns"}
	complete, err = logs.Print(t.Context(), c, containers, inspect.Indexes{})

	return stdout.String(), stderr.String(), complete, err
}

func TestPrintKeepsOrder(t *testing.T) {
	const pods = 3 * maxPrefetches
	logOf := func(pod int) string {
		line := fmt.Sprintf("%03d\n", pod)
		if pod == 5 || pod == 6 { // One is exactly as large as the limit, and the other is larger.
			return strings.Repeat(line, maxPrefetchBytes/len(line)+pod-5)
		}

		return line
	}

	synctest.Test(t, func(t *testing.T) {
		server := logServer(func(pod int) (int, io.Reader) {
			time.Sleep(time.Duration(pods-pod) * time.Second)
			return http.StatusOK, strings.NewReader(logOf(pod))
		})

		var want string
		for pod := range pods {
			want += logOf(pod)
		}

		if out, errOut, complete, err := server.print(t, pods); out != want || !complete || err != nil {
			t.Errorf("got %d bytes, errors %q and %v, want %d bytes in the order of the pods", len(out), errOut, err, len(want))
		}
	})
}

func TestPrintLimitsPrefetching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := strings.Repeat("line\n", maxPrefetchBytes)
		responses := make(chan *strings.Reader, 1000)
		release := make(chan struct{})
		server := logServer(func(pod int) (int, io.Reader) {
			if pod == 0 {
				<-release
				return http.StatusForbidden, strings.NewReader("")
			}

			response := strings.NewReader(log)
			responses <- response

			return http.StatusOK, response
		})

		go server.print(t, 1000)
		defer close(release)
		synctest.Wait()

		if len(responses) != maxPrefetches {
			t.Errorf("got %d requests while the first log is delayed, want %d", len(responses), maxPrefetches)
		}
		for len(responses) > 0 {
			if read := len(log) - (<-responses).Len(); read > maxPrefetchBytes {
				t.Errorf("read %d bytes of a log before its turn, want at most %d", read, maxPrefetchBytes)
			}
		}
	})
}

func TestPrintErrors(t *testing.T) {
	var requestsForLostPod atomic.Int32
	server := logServer(func(pod int) (int, io.Reader) {
		switch pod {
		case 1:
			requestsForLostPod.Add(1)
			return http.StatusInternalServerError, strings.NewReader("timeout")
		case 2:
			return http.StatusOK, io.MultiReader(strings.NewReader("2\npartial"), iotest.ErrReader(io.ErrUnexpectedEOF))
		case 4:
			return http.StatusForbidden, strings.NewReader("")
		}

		return http.StatusOK, strings.NewReader(fmt.Sprintln(pod))
	})

	out, errOut, complete, err := server.print(t, 4)
	if out != "0\n2\n3\n" || complete || err != nil || !strings.HasPrefix(errOut, "1: ") || !strings.HasSuffix(errOut, "\n2: unexpected EOF\n") {
		t.Errorf("got %q, errors %q and %v, and complete=%t, want the other logs and an error for pods 1 and 2", out, errOut, err, complete)
	}
	if got := requestsForLostPod.Load(); got != 1 {
		t.Errorf("got %d requests for the log that failed, want 1", got)
	}

	if out, _, _, err := server.print(t, 6); out != "0\n2\n3\n" || !apierrors.IsForbidden(err) {
		t.Errorf("got %q and error %v, want the output to stop at the forbidden log", out, err)
	}
}
