// Command history measures the archive with many jobs in it: how much room they take, and how
// long its pages take to answer, through HTTP as a browser asks for them.
//
//	go -C test/bench run ./history -n 100000
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
	"github.com/trainjob/controller/pkg/history/page"
	"github.com/trainjob/controller/pkg/history/store"
)

func main() {
	n := flag.Int("n", 100_000, "`jobs` in the archive")
	requests := flag.Int("requests", 500, "how often each page is asked for")
	database := flag.String("database", "", "an empty `database` to fill, as trainjob-history takes it; a file that is deleted afterwards if none is given")
	flag.Parse()
	if err := measure(context.Background(), *database, *n, *requests); err != nil {
		fmt.Fprintln(os.Stderr, "history:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, database string, n, requests int) (err error) {
	if database == "" {
		folder, err := os.MkdirTemp("", "history-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(folder)
		database = filepath.Join(folder, "archive.db")
	}
	archive, err := store.Open(ctx, database)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	begin := time.Now()
	if err := fill(ctx, archive, n); err != nil {
		return err
	}
	took := time.Since(begin)
	used, err := archive.Used(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%d jobs written in %s, %.0f a second; %.0f MB, %.1f kB a job\n\n", n, took.Round(time.Second), float64(n)/took.Seconds(), float64(used)/1e6, float64(used)/1e3/float64(n))

	handler, err := (&page.Server{Archive: archive, Guard: access.New(access.Config{Clock: clock.RealClock{}}), Clock: clock.RealClock{}}).Handler()
	if err != nil {
		return err
	}
	server := httptest.NewServer(handler)
	defer server.Close()
	return ask(server, n, requests)
}

// fill writes jobs one after the other, as they are created in a cluster.
func fill(ctx context.Context, archive *store.Store, n int) error {
	const batch = 500
	for from := 0; from < n; from += batch {
		var changes []history.Change
		for i := from; i < min(from+batch, n); i++ {
			change, err := life(i)
			if err != nil {
				return err
			}
			changes = append(changes, change)
		}
		if err := archive.Write(ctx, changes); err != nil {
			return err
		}
	}
	return nil
}

// ask for each kind of page many times, and print how long that took.
func ask(server *httptest.Server, n, requests int) error {
	random := rand.New(rand.NewPCG(1, 2))
	any := func() int { return random.IntN(n) }
	fmt.Printf("| page | median | p99 | slowest |\n|---|---|---|---|\n")
	for _, p := range []struct {
		name string
		path func() string
	}{
		{"list", func() string { return "/" }},
		{"list, far back", func() string { return "/?before=" + created(any()).Format(time.DateOnly) }},
		{"list of a namespace, failed jobs", func() string { return "/?state=Failed&namespace=" + namespace(any()) }},
		{"list by a word that many names have", func() string { return "/?text=tune" }},
		{"list by the name of one job", func() string { return "/?text=" + url.QueryEscape(name(any())) }},
		{"list of nothing", func() string { return "/?text=nonsense&state=Failed" }},
		{"job", func() string { return "/jobs/" + uid(any()) }},
		{"two jobs compared", func() string { return "/diff?job=" + uid(any()) + "&job=" + uid(any()) }},
	} {
		times := make([]time.Duration, requests)
		for i := range times {
			begin := time.Now()
			if err := get(server, p.path()); err != nil {
				return err
			}
			times[i] = time.Since(begin)
		}
		slices.Sort(times)
		ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
		fmt.Printf("| %s | %.1f ms | %.1f ms | %.1f ms |\n", p.name, ms(times[requests/2]), ms(times[requests*99/100]), ms(times[requests-1]))
	}
	return nil
}

func get(server *httptest.Server, path string) error {
	response, err := server.Client().Get(server.URL + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %.200s", path, response.Status, body)
	}
	return err
}
