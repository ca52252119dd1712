package app

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history/store"
)

func TestListsAreNotRateLimited(t *testing.T) {
	// The server does not stream lists, and returns two pages for each resource.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch query := r.URL.Query(); {
		case query.Has("watch"):
			w.WriteHeader(http.StatusBadRequest)
		case query.Has("continue"):
			_, _ = fmt.Fprint(w, `{"metadata": {"resourceVersion": "1"}, "items": []}`)
		default:
			_, _ = fmt.Fprint(w, `{"metadata": {"resourceVersion": "1", "continue": "next"}, "items": []}`)
		}
	}))
	defer server.Close()
	db, err := store.Open(t.Context(), filepath.Join(t.TempDir(), "history.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	config := &rest.Config{Host: server.URL, QPS: 0.001, Burst: 1}
	factories, err := newInformerFactories(config)
	if err != nil {
		t.Fatal(err)
	}
	c, err := newCollector(config, factories.informers(), db, NewOptions())
	if err != nil {
		t.Fatal(err)
	}
	if config.QPS < 0 {
		t.Error("expected the rate limit to remain in the config, which other clients share")
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wg.Go(func() { factories.run(ctx) })
	ready := func(context.Context) (bool, error) { return c.Ready() == nil, nil }
	if err := wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, wait.ForeverTestTimeout, true, ready); err != nil {
		t.Errorf("timed out waiting for the collector to become ready: %v", c.Ready())
	}
}
