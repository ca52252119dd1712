package web

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

// concurrencyDetector detects concurrent calls to Record.
type concurrencyDetector struct {
	history.Reader
	active     atomic.Int32
	overlapped atomic.Bool
}

func (d *concurrencyDetector) Record(ctx context.Context, uid types.UID) (*history.Record, error) {
	if d.active.Add(1) > 1 {
		d.overlapped.Store(true)
	}
	defer d.active.Add(-1)
	return d.Reader.Record(ctx, uid)
}

func heapMiB() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc >> 20)
}

func TestSlowClientMemoryLimit(t *testing.T) {
	const connections, budgetMiB = 10, 20
	large, text := makePopulatedChange(t, "large", "x"), strings.Repeat("x", history.MaxBytesPerKind-1000)
	large.Logs, large.Events = []history.Log{{Text: text}}, []corev1.Event{{ObjectMeta: metav1.ObjectMeta{Name: "e"}, Message: text}}
	s := newTestServer(t, large, makePopulatedChange(t, "small", "x"))
	store := &concurrencyDetector{Reader: s.store}
	handler, err := (&Server{Store: store, Authorizer: auth.Loopback{}, Clock: clock.RealClock{}}).Handler()
	if err != nil {
		t.Fatal(err)
	}
	server, err := httpserver.Start(t.Context(), &http.Server{Addr: "127.0.0.1:0", Handler: handler},
		httpserver.Options{MaxConnections: 2 * budgetMiB})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Stop(t.Context())

	before := heapMiB()
	var conns []net.Conn
	for range connections {
		conn, err := net.Dial("tcp", server.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "GET /api/v1/jobs/large-uid HTTP/1.1\r\nHost: localhost\r\n\r\n")
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		_, _ = conn.Read(make([]byte, 1)) // returns when the response starts or the server closes the connection
	}
	var growth int
	err = wait.PollUntilContextTimeout(t.Context(), 100*time.Millisecond, 30*time.Second, true, func(context.Context) (bool, error) {
		growth = heapMiB() - before
		return growth <= 2*budgetMiB, nil
	})
	t.Logf("%d pending 8 MiB responses use %d MiB of heap memory", connections, growth)
	if err != nil {
		t.Errorf("got heap growth of %d MiB, want at most %d MiB", growth, 2*budgetMiB)
	}
	if store.overlapped.Load() {
		t.Error("got concurrent Record calls for the same user, want sequential calls")
	}
	s.URL = "http://" + server.Address()
	s.get(t, "/jobs/small-uid", http.StatusOK)
}

// listCounter counts the list queries.
type listCounter struct {
	history.Reader
	queries atomic.Int32
}

func (c *listCounter) List(ctx context.Context, q history.Query) (history.Page, error) {
	c.queries.Add(1)
	return c.Reader.List(ctx, q)
}

// headerAuthorizer reads the user name from a header. The user "unauthorized" has no permissions,
// and all others have full access.
type headerAuthorizer struct{}

func (headerAuthorizer) Authenticate(r *http.Request) (*auth.User, error) {
	return &auth.User{Name: r.Header.Get("User")}, nil
}

func (headerAuthorizer) CanGet(_ context.Context, user *auth.User, _ auth.Resource, _ string) (bool, error) {
	return user.Name != "unauthorized", nil
}

func TestListLimits(t *testing.T) {
	store := &listCounter{Reader: newTestServer(t, makePopulatedChange(t, "a", "x")).store}
	server := &Server{
		Store: store, Authorizer: headerAuthorizer{}, Clock: clock.RealClock{}, NamespaceUID: func(string) types.UID { return "1" },
	}
	handler, err := server.Handler()
	if err != nil {
		t.Fatal(err)
	}
	expectLists := func(user string, timeout time.Duration, wantCode int, wantQueries int32) {
		t.Helper()
		for _, path := range []string{"/", "/api/v1/jobs"} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			request, response := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil), httptest.NewRecorder()
			request.Header.Set("User", user)
			handler.ServeHTTP(response, request)
			cancel()
			if queries := store.queries.Swap(0); response.Code != wantCode || queries != wantQueries {
				t.Errorf("GET %s as %s: got status %d and %d queries, want %d and %d", path, user, response.Code, queries, wantCode, wantQueries)
			}
		}
	}
	expectLists("unauthorized", time.Minute, http.StatusOK, 0)
	for range maxListsPerTenant {
		server.lists.Acquire(t.Context(), "busy")
	}
	expectLists("busy", 10*time.Millisecond, http.StatusServiceUnavailable, 0)
	expectLists("other", time.Minute, http.StatusOK, 1)
	for i := range maxConcurrentLists - maxListsPerTenant {
		server.lists.Acquire(t.Context(), fmt.Sprint(i))
	}
	expectLists("other", 10*time.Millisecond, http.StatusServiceUnavailable, 0)
}

// podLogAuthorizer allows access to TrainJobs in all namespaces, and to pod logs in the given namespace.
type podLogAuthorizer struct {
	auth.Loopback
	namespace string
}

func (a podLogAuthorizer) CanGet(_ context.Context, _ *auth.User, resource auth.Resource, namespace string) (bool, error) {
	return resource == auth.TrainJobs || namespace == a.namespace, nil
}

func TestLogPermissions(t *testing.T) {
	c := makePopulatedChange(t, "a", "in the status")
	c.Summary.NamespaceUID, c.Logs[0].Text = "1", "confidential"
	container := &c.Pods[0].Status.ContainerStatuses[0]
	container.State.Terminated.Message = "confidential"
	container.LastTerminationState = container.State
	s := newTestServer(t, c)
	for name, tc := range map[string]struct {
		namespace    string
		namespaceUID types.UID
		wantLogs     bool
	}{
		"same namespace":      {namespace: c.Summary.Namespace, namespaceUID: "1", wantLogs: true},
		"all namespaces":      {namespace: metav1.NamespaceAll, wantLogs: true},
		"another namespace":   {namespace: "other", namespaceUID: "1"},
		"recreated namespace": {namespace: c.Summary.Namespace, namespaceUID: "2"},
	} {
		t.Run(name, func(t *testing.T) {
			handler, err := (&Server{
				Store: s.store, Authorizer: podLogAuthorizer{namespace: tc.namespace}, Clock: clock.RealClock{},
				NamespaceUID: func(string) types.UID { return tc.namespaceUID },
			}).Handler()
			if err != nil {
				t.Fatal(err)
			}
			server := &testServer{Server: httptest.NewServer(handler)}
			defer server.Close()
			for path, notice := range map[string]string{
				"/jobs/a-uid": "permission to get pods/log", "/api/v1/jobs/a-uid": "logsHidden", "/api/v1/namespaces/default/jobs/a": "logsHidden",
			} {
				body := server.get(t, path, http.StatusOK)
				if logs, hidden := strings.Contains(body, "confidential"), strings.Contains(body, notice); logs != tc.wantLogs || hidden == logs {
					t.Errorf("%s: got hasLogs=%t and hasPermissionNotice=%t, want %t and %t",
						path, logs, hidden, tc.wantLogs, !tc.wantLogs)
				}
				if !strings.Contains(body, "in the status") {
					t.Errorf("expected %s to contain the message from the TrainJob status", path)
				}
			}
		})
	}
}
