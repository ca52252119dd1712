package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
)

// makeQueries returns all combinations of a set of filters.
func makeQueries() []history.Query {
	all := []history.Query{{}}
	for _, applyFilter := range []func(*history.Query){
		func(q *history.Query) { q.Namespaces = []string{"a"} },
		func(q *history.Query) { q.Namespaces = []string{"c", "a", "a", "none"} },
		func(q *history.Query) { q.Namespaces = []string{} },
		func(q *history.Query) { q.State = trainer.TrainJobFailed },
		func(q *history.Query) { q.Runtime = "jax" },
		func(q *history.Query) { q.Text = "tune" },
		func(q *history.Query) { q.Text = "llama-3" },
		func(q *history.Query) { q.Text = "%" },
		func(q *history.Query) { q.After, q.Before = builders.Time(40), builders.Time(200) },
	} {
		for _, q := range slices.Clone(all) {
			applyFilter(&q)
			all = append(all, q)
		}
	}
	return all
}

// matchesQuery is the reference implementation of the query filters.
func matchesQuery(q *history.Query, s *history.Summary) bool {
	return (q.Namespaces == nil || slices.Contains(q.Namespaces, s.Namespace)) &&
		(q.State == "" || q.State == s.State) && (q.Runtime == "" || q.Runtime == s.Runtime) &&
		strings.Contains(s.Name, q.Text) &&
		(q.After.IsZero() || !s.Created.Before(q.After)) && (q.Before.IsZero() || s.Created.Before(q.Before))
}

func randomChanges(n int) []history.Change {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	var all []history.Change
	for i := range n {
		all = append(all, newChange(fmt.Sprintf("%s-%s-%d", pick("llama-3", "llama-2", "tune"), pick("tune", "eval"), i), 1, func(c *history.Change) {
			c.Summary.Namespace, c.Summary.Runtime = pick("a", "b", "c"), pick("torch", "jax")
			c.Summary.State = trainer.TrainJobState(pick("Complete", "Failed", "Running", "Stalled", "Pending"))
			c.Summary.GPUs, c.Summary.QueueSeconds, c.Summary.RunSeconds = r.Int64N(4), r.Int64N(2000), r.Int64N(2000)
			c.Summary.LastUpdateTime = builders.Time(r.IntN(n))
			c.Summary.Created = builders.Time(r.IntN(n)) // includes duplicate timestamps
		}))
	}
	return all
}

func TestListByLabel(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		all := []labels.Set{nil, {"owner": "ana"}, {"owner": "Ana"}, {"owner": "anabel", "a_b": ""}, {"co-owner": "ana", "a-b": "x"}}
		for i, set := range all {
			mustWrite(t, s, newChange(fmt.Sprint(i), 1, func(c *history.Change) { c.Summary.Labels = set }))
		}
		for _, text := range []string{"owner=ana", "owner!=ana", "owner", "!owner", "a_b=", "a_b", "owner in (ana,anabel),!a_b", "owner notin (Ana,x)"} {
			selector, err := labels.Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			requirements, _ := selector.Requirements()
			page, err := s.List(t.Context(), history.Query{Labels: requirements})
			want := slices.DeleteFunc(slices.Clone(all), func(set labels.Set) bool { return !selector.Matches(set) })
			mismatch := func(job history.Summary) bool { return !selector.Matches(labels.Set(job.Labels)) }
			if err != nil || len(page.Jobs) != len(want) || slices.ContainsFunc(page.Jobs, mismatch) {
				t.Errorf("%s: got %+v (error %v), want the TrainJobs with labels %v", text, page.Jobs, err, want)
			}
		}
	})
}

func TestList(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		jobs := randomChanges(300)
		mustWrite(t, s, jobs...)
		for _, q := range makeQueries() {
			want := 0
			for _, job := range jobs {
				if matchesQuery(&q, &job.Summary) {
					want++
				}
			}
			got := sets.New[types.UID]()
			newest := time.Time{}
			q.Limit = 70
			for pages := 0; ; pages++ {
				page, err := s.List(t.Context(), q)
				if err != nil || pages > 5 {
					t.Fatalf("%+v: failed to list page %d: %v", q, pages, err)
				}
				for i := range page.Jobs {
					job := &page.Jobs[i]
					if !matchesQuery(&q, job) || got.Has(job.UID) || (!newest.IsZero() && job.Created.After(newest)) {
						t.Fatalf("query %+v returned a non-matching, duplicate or out-of-order TrainJob: %+v", q, job)
					}
					got.Insert(job.UID)
					newest = job.Created
				}
				if q.Cursor = page.Next; q.Cursor == "" {
					break
				}
			}
			if len(got) != want {
				t.Errorf("%+v: got %d TrainJobs, want %d", q, len(got), want)
			}
			counts, err := s.CountByState(t.Context(), q)
			for state, n := range counts {
				if q.State == "" || q.State == state {
					want -= n
				}
			}
			if want != 0 || counts[trainer.TrainJobSuspended] != 0 || err != nil {
				t.Errorf("%+v: got counts %v (error %v), want a total of %d", q, counts, err, len(got))
			}
		}
		if _, err := s.List(t.Context(), history.Query{Cursor: "x'--"}); !errors.Is(err, history.ErrInvalidCursor) {
			t.Errorf("got error %v, want ErrInvalidCursor", err)
		}
	})
}

func TestNamespacesAndRuntimes(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		if none, err := s.Namespaces(t.Context()); len(none) > 0 || err != nil {
			t.Errorf("Namespaces() = %v, %v; want none", none, err)
		}
		mustWrite(t, s, randomChanges(50)...)
		namespaces, err := s.Namespaces(t.Context())
		if !slices.Equal(namespaces, []string{"a", "b", "c"}) || err != nil {
			t.Errorf("Namespaces() = %v, %v; want [a b c]", namespaces, err)
		}
		runtimes, err := s.Runtimes(t.Context())
		if !slices.Equal(runtimes, []string{"jax", "torch"}) || err != nil {
			t.Errorf("Runtimes() = %v, %v; want [jax torch]", runtimes, err)
		}
	})
}

func TestListOrder(t *testing.T) {
	now := builders.Time(1000)
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		jobs := randomChanges(100)
		mustWrite(t, s, jobs...)
		for key, value := range map[history.SortKey]func(history.Summary) int64{
			history.SortByCreated:   func(s history.Summary) int64 { return s.Created.Unix() },
			history.SortByGPUs:      func(s history.Summary) int64 { return s.GPUs },
			history.SortByQueueTime: func(s history.Summary) int64 { return s.QueueSeconds },
			history.SortByRunTime:   func(s history.Summary) int64 { return s.RunSeconds },
		} {
			for _, ascending := range []bool{false, true} {
				q := history.Query{Runtime: "jax", Sort: key, Ascending: ascending, Now: now, Limit: 7}
				var got, want []int64
				for _, job := range jobs {
					if job.Summary.AdvanceTo(now); matchesQuery(&q, &job.Summary) {
						want = append(want, value(job.Summary))
					}
				}
				if slices.Sort(want); !ascending {
					slices.Reverse(want)
				}
				for more := true; more && len(got) <= len(want); more = q.Cursor != "" {
					page, err := s.List(t.Context(), q)
					if err != nil {
						t.Fatal(err)
					}
					for _, job := range page.Jobs {
						got = append(got, value(job))
					}
					q.Cursor = page.Next
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s, ascending=%t: got %v, want %v", key, ascending, got, want)
				}
			}
		}
	})
}

func TestListBackward(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, randomChanges(30)...)
		for key := range sortOrders {
			for _, ascending := range []bool{false, true} {
				list := func(cursor string) history.Page {
					page, err := s.List(t.Context(), history.Query{Sort: key, Ascending: ascending, Now: builders.Time(1000), Limit: 7, Cursor: cursor})
					if err != nil {
						t.Fatal(err)
					}
					return page
				}

				page := list("")
				if page.Previous != "" {
					t.Errorf("%s, ascending=%t: the first page has the previous cursor %q", key, ascending, page.Previous)
				}
				for range 4 {
					next := list(page.Next)
					if diff := cmp.Diff(page, list(next.Previous)); diff != "" {
						t.Errorf("%s, ascending=%t: unexpected previous page (-want +got):\n%s", key, ascending, diff)
					}
					page = next
				}
			}
		}
	})
}

func TestListOfActiveTrainJobsSkipsNoRow(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		const total = 30
		for i := range total {
			mustWrite(t, s, newChange(fmt.Sprint("job-", i), 1, func(c *history.Change) {
				c.Summary.State = trainer.TrainJobPending
				c.Summary.LastUpdateTime = builders.Time(i)
			}))
		}

		for _, ascending := range []bool{false, true} {
			q := history.Query{Sort: history.SortByQueueTime, Ascending: ascending, Now: builders.Time(100), Limit: 10}
			listed := sets.New[types.UID]()
			for range total / q.Limit {
				page, err := s.List(t.Context(), q)
				must(t, err)
				for _, job := range page.Jobs {
					listed.Insert(job.UID)
				}
				q.Cursor = page.Next
				q.Now = q.Now.Add(6 * time.Second)
			}
			if len(listed) != total || q.Cursor != "" {
				t.Errorf("ascending=%t: got %d TrainJobs and the cursor %q, want all %d", ascending, len(listed), q.Cursor, total)
			}
		}

		// Earlier versions returned cursors without a time.
		_, err := s.List(t.Context(), history.Query{Sort: history.SortByQueueTime, Cursor: "90.10"})
		must(t, err)
	})
}
