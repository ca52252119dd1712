package web

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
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
	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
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

func (headerAuthorizer) CanGet(_ context.Context, user *auth.User, _ auth.Resource, _ auth.Namespace) (bool, error) {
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

func (a podLogAuthorizer) CanGet(_ context.Context, _ *auth.User, resource auth.Resource, namespace auth.Namespace) (bool, error) {
	return resource == auth.TrainJobs || namespace.Name == a.namespace, nil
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

// namespaceAuthorizer allows access to the given namespaces. Reviews for the unavailable ones fail.
type namespaceAuthorizer struct {
	auth.Loopback
	allowed, unavailable []string
}

func (a namespaceAuthorizer) CanGet(_ context.Context, _ *auth.User, _ auth.Resource, namespace auth.Namespace) (bool, error) {
	if slices.Contains(a.unavailable, namespace.Name) {
		return false, errors.New("connection refused")
	}
	return slices.Contains(a.allowed, namespace.Name), nil
}

func TestNamespacePermissions(t *testing.T) {
	// Each namespace has one TrainJob. "team-deleted" was gone before its UID could be recorded.
	recorded := map[string]types.UID{"team-a": "1", "team-b": "2", "team-recreated": "3", "team-deleted": ""}
	current := map[string]types.UID{"team-a": "1", "team-b": "2", "team-recreated": "4"}
	var changes []history.Change
	for namespace, uid := range recorded {
		c := makePopulatedChange(t, namespace, "x")
		c.Summary.Namespace = namespace
		c.Summary.NamespaceUID = uid
		c.Summary.Runtime = namespace + "-runtime"
		changes = append(changes, c)
	}
	store := newTestServer(t, changes...).store
	serve := func(t *testing.T, authorizer Authorizer) *testServer {
		handler, err := (&Server{
			Store:        store,
			Authorizer:   authorizer,
			Clock:        clock.RealClock{},
			NamespaceUID: func(name string) types.UID { return current[name] },
		}).Handler()
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		// A redirect alone reveals that a TrainJob exists.
		server.Client().CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		return &testServer{Server: server}
	}

	for name, tc := range map[string]struct{ allowed, want []string }{
		"administrator":       {allowed: []string{metav1.NamespaceAll}, want: []string{"team-a", "team-b", "team-recreated", "team-deleted"}},
		"tenant":              {allowed: []string{"team-a"}, want: []string{"team-a"}},
		"recreated namespace": {allowed: []string{"team-recreated"}},
		"deleted namespace":   {allowed: []string{"team-deleted"}},
		"no permissions":      {},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, namespaceAuthorizer{allowed: tc.allowed})
			for namespace := range recorded {
				visible := slices.Contains(tc.want, namespace)
				for _, path := range []string{"/", "/api/v1/jobs", "/api/v1/jobs?namespace=" + namespace,
					"/usage?by=runtime&since=2000-01-01", "/api/v1/usage?by=runtime&since=2000-01-01&namespace=" + namespace} {
					// The runtime is also a filter option on the page.
					if got := strings.Contains(s.get(t, path, http.StatusOK), namespace+"-runtime"); got != visible {
						t.Errorf("%s: got visible = %t for %s, want %t", path, got, namespace, visible)
					}
				}

				byName := "/namespaces/" + namespace + "/jobs/" + namespace
				for path, want := range map[string]int{
					"/api/v1/jobs/" + namespace + "-uid": http.StatusOK,
					"/api/v1" + byName:                   http.StatusOK,
					byName:                               http.StatusFound,
				} {
					if !visible {
						want = http.StatusNotFound
					}
					s.get(t, path, want)
				}
			}
		})
	}

	for name, namespace := range map[string]string{"cluster-wide review fails": metav1.NamespaceAll, "namespace review fails": "team-a"} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, namespaceAuthorizer{unavailable: []string{namespace}})
			for _, path := range []string{"/", "/?namespace=team-b", "/api/v1/jobs", "/api/v1/jobs/team-a-uid"} {
				s.get(t, path, http.StatusInternalServerError)
			}
		})
	}

	t.Run("review for the filter options fails", func(t *testing.T) {
		s := &Server{Store: store, Authorizer: namespaceAuthorizer{unavailable: []string{metav1.NamespaceAll}}}
		if _, err := s.Handler(); err != nil {
			t.Fatal(err)
		}
		if namespaces, runtimes, err := s.getFilterOptions(t.Context(), &auth.User{}); err == nil {
			t.Errorf("got namespaces %v and runtimes %v, want an error", namespaces, runtimes)
		}
	})
}
