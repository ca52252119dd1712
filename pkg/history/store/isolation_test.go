package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
)

func withNamespace(name string, uid types.UID) func(*history.Change) {
	return func(c *history.Change) { c.Summary.Namespace, c.Summary.NamespaceUID = name, uid }
}

// withEvents adds n events with messages of the given size in bytes.
func withEvents(n, size int) func(*history.Change) {
	return func(c *history.Change) {
		for i := range n {
			c.Events = append(c.Events, corev1.Event{
				ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}, LastTimestamp: timeAt(i), Message: strings.Repeat("x", size),
			})
		}
	}
}

func TestWriteMalformedValues(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		long := "\x00\xff" + rand.String(10_000) // too large for a PostgreSQL index, even if compressed
		mustWrite(t, s, newChange("attacker", 1, func(c *history.Change) { c.Digest, c.Snapshot = "sha256:1", "forged" }))
		mustWrite(t, s, newChange("victim", 1, func(c *history.Change) { c.Digest, c.Snapshot = "sha256:1", "genuine" }),
			newChange("attacker", 2, func(c *history.Change) { c.Digest, c.Snapshot = "\x00", "forged" }),
			newChange("long", 1, func(c *history.Change) {
				c.Summary.Runtime, c.Summary.Reason, c.Summary.Started = long, long, time.Date(10000, time.June, 1, 0, 0, 0, 0, time.UTC)
				c.Transitions = []history.Transition{{Reason: long}}
			}))
		if got := mustGetRecord(t, s, "victim-uid").Snapshot; got != "genuine" {
			t.Errorf("got snapshot %q, want the original snapshot", got)
		}
		if _, err := mustGetRecord(t, s, "long-uid").Started.MarshalJSON(); err != nil {
			t.Errorf("failed to encode the start time: %v", err)
		}
	})
}

func TestWriteRejectedChanges(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		// Add a unique constraint to force the database to reject a row.
		if _, err := s.writer.ExecContext(t.Context(), "CREATE UNIQUE INDEX test ON jobs (name)"); err != nil {
			t.Fatal(err)
		}
		mustWrite(t, s, newChange("taken", 1))
		err := s.Write(t.Context(), []history.Change{
			newChange("a", 1), newChange("b", 1, func(c *history.Change) { c.Summary.Name = "taken" }), newChange("c", 1),
			newChange("d", 1, func(c *history.Change) {
				c.Transitions = []history.Transition{{Time: builders.Epoch.AddDate(9000, 0, 0)}}
			}),
			newChange("e", 1),
		})
		rejected, _ := errors.AsType[history.RejectedError](err)
		if got := slices.Sorted(maps.Keys(rejected)); !slices.Equal(got, []types.UID{"b-uid", "d-uid"}) {
			t.Errorf("got error %v, want a RejectedError for TrainJobs b and d", err)
		}
		if got := listNames(t, s); !got.Equal(sets.New("taken", "a", "c", "e")) {
			t.Errorf("got TrainJobs %v, want [a c e taken]", sets.List(got))
		}

		// Other failures must not be reported as a RejectedError, so that the caller retries them.
		if _, err := s.writer.ExecContext(t.Context(), "DROP TABLE parts"); err != nil {
			t.Fatal(err)
		}
		err = s.Write(t.Context(), []history.Change{newChange("f", 1)})
		if _, ok := errors.AsType[history.RejectedError](err); ok || err == nil {
			t.Errorf("got error %v, want an error other than RejectedError", err)
		}
	})
}

func TestPerTrainJobSizeLimit(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, newChange("a", 1, withEvents(5, history.MaxBytesPerKind/4)))
		if r := mustGetRecord(t, s, "a-uid"); len(r.Events) != 3 || r.Events[0].Name != "2" || r.TrainJob == nil {
			t.Errorf("got %d events, want the 3 newest events and the TrainJob object to be retained", len(r.Events))
		}
	})
}

func TestPurgePerNamespace(t *testing.T) {
	for name, retention := range map[string]Retention{
		"namespace limit": {NamespaceBytes: 250_000},
		"total limit":     {Bytes: 400_000},
		"both limits":     {NamespaceBytes: 350_000, Bytes: 400_000},
	} {
		t.Run(name, func(t *testing.T) {
			forEachDatabase(t, func(t *testing.T, database string) {
				s := openStore(t, database)
				add := func(name, namespace string, deleted int) {
					mustWrite(t, s, newChange(name, 1, withNamespace(namespace, "1"), withEvents(1, 100_000),
						withDeletion(history.DeletionReasonRequested, deleted)))
				}
				add("oldest", "victim", 1)
				for i := range 10 {
					add(fmt.Sprint("flood-", i), "attacker", 10+i)
				}
				if n, err := s.Purge(t.Context(), retention, builders.Time(100)); n != 8 || err != nil {
					t.Errorf("Purge() = %d, %v; want 8", n, err)
				}
				if got := listNames(t, s); !got.Equal(sets.New("oldest", "flood-8", "flood-9")) {
					t.Errorf("got TrainJobs %v, want [flood-8 flood-9 oldest]", sets.List(got))
				}
			})
		})
	}
}

func TestPurgeLargeLiveRecords(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		retention := Retention{NamespaceBytes: 250_000, Bytes: 1_000_000}
		for i := range 10 {
			mustWrite(t, s, newChange(fmt.Sprint("deleted-", i), 1, withNamespace("victim", "1"), withDeletion(history.DeletionReasonRequested, i+1)))
		}
		for i := range 4 {
			attacker := withNamespace(fmt.Sprint("attacker-", i), "2")
			mustWrite(t, s, newChange(fmt.Sprint("large-", i), 1, attacker, withEvents(3, 100_000)),
				newChange(fmt.Sprint("small-", i), 1, attacker, withEvents(1, 100)))
		}
		if n, err := s.Purge(t.Context(), retention, builders.Time(100)); n != 0 || err != nil {
			t.Errorf("Purge() = %d, %v; want 0", n, err)
		}
		if size := storedBytes(t, s); size > retention.Bytes {
			t.Errorf("got %d bytes, want at most %d", size, retention.Bytes)
		}
		if large, small := mustGetRecord(t, s, "large-0-uid"), mustGetRecord(t, s, "small-0-uid"); len(large.Events) != 0 || len(small.Events) != 1 {
			t.Errorf("got %d events in the large record and %d in the small record, want 0 and 1", len(large.Events), len(small.Events))
		}
	})
}

func TestPurgePrunesFinishedTrainJobsFirst(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		finished := func(c *history.Change) { c.Summary.Finished = builders.Time(50) }
		mustWrite(t, s, newChange("running", 1, withEvents(3, 100_000)),
			newChange("large", 1, finished, withEvents(2, 100_000)), newChange("small", 1, finished, withEvents(1, 100_000)))
		if _, err := s.Purge(t.Context(), Retention{NamespaceBytes: 450_000}, builders.Time(100)); err != nil {
			t.Fatal(err)
		}
		for uid, want := range map[types.UID]int{"running-uid": 3, "large-uid": 0, "small-uid": 1} {
			if got := len(mustGetRecord(t, s, uid).Events); got != want {
				t.Errorf("%s: got %d events, want %d", uid, got, want)
			}
		}
	})
}

func TestListByNamespaceUID(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, newChange("old", 1, withNamespace("team", "1")), newChange("new", 1, withNamespace("team", "")))
		// An empty namespace UID can be set by a later write. Once set, it is immutable.
		mustWrite(t, s, newChange("old", 2, withNamespace("team", "2")), newChange("new", 2, withNamespace("team", "2")))
		for want, uids := range map[string][]types.UID{"new old": nil, "new": {"2", "3"}, "": {}} {
			page, err := s.List(t.Context(), history.Query{Namespaces: []string{"team"}, NamespaceUIDs: uids})
			var got []string
			for _, job := range page.Jobs {
				got = append(got, job.Name)
			}
			if slices.Sort(got); strings.Join(got, " ") != want || err != nil {
				t.Errorf("NamespaceUIDs %v: got %v (error: %v), want %q", uids, got, err, want)
			}
		}
	})
}
