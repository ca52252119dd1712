package store

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/builders"
)

func names(t *testing.T, s *Store) sets.Set[string] {
	t.Helper()
	page, err := s.List(t.Context(), history.Query{Limit: mostLimit})
	if err != nil {
		t.Fatal(err)
	}
	all := sets.New[string]()
	for _, job := range page.Jobs {
		all.Insert(job.Name)
	}
	return all
}

func snapshot(text string) func(*history.Change) {
	return func(c *history.Change) { c.Snapshot, c.Digest = text, text }
}

func created(after time.Duration) func(*history.Change) {
	return func(c *history.Change) { c.Summary.Created = builders.Epoch.Add(after) }
}

func TestWhatIsTooOldGoesAndWhatIsStillThereStays(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		const day = 24 * time.Hour
		write(t, s, seen("running", 1), seen("old", 1, gone(history.EndTTL, 60), snapshot("x")),
			seen("recent", 1, gone(history.EndDeleted, 20*24*3600), snapshot("y")), seen("young", 1, created(30*day)))
		purge := func(now time.Time, want ...string) {
			t.Helper()
			if _, err := s.Purge(t.Context(), Retention{Age: 20 * day}, now); err != nil {
				t.Fatal(err)
			}
			if got := names(t, s); !got.Equal(sets.New(want...)) {
				t.Errorf("at %v there are %v, want %v", now, sets.List(got), want)
			}
		}
		purge(builders.Epoch, "running", "old", "recent", "young")
		// A clock that is ten years ahead is as good as that of the youngest job.
		purge(builders.Epoch.AddDate(10, 0, 0), "running", "recent", "young")
		if n, err := s.number(t.Context(), "SELECT COUNT(*) FROM snapshots"); n != 1 || err != nil {
			t.Errorf("%d snapshots, want that of the job that is left (%v)", n, err)
		}
		if n, err := s.number(t.Context(), "SELECT COUNT(*) FROM parts WHERE job NOT IN (SELECT id FROM jobs)"); n != 0 || err != nil {
			t.Errorf("%d parts are left of jobs that are not (%v)", n, err)
		}
	})
}

func TestWhatIsTooMuchGoesTheOldestFirst(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		changes := []history.Change{seen("running", 1)}
		for i := range 1000 {
			changes = append(changes, seen(fmt.Sprintf("job-%d", i), 1, gone(history.EndTTL, i+10), func(c *history.Change) {
				c.Events = []corev1.Event{{ObjectMeta: metav1.ObjectMeta{Name: "e"}, Message: fmt.Sprintf("%x", i*7919)}}
			}))
		}
		write(t, s, changes...)
		before, err := s.Used(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Purge(t.Context(), Retention{Bytes: before / 2}, builders.At(10_000)); err != nil {
			t.Fatal(err)
		}
		after, err := s.Used(t.Context())
		if err != nil || after > before/2 || after < before/5 {
			t.Errorf("%d bytes are left of %d, want half (%v)", after, before, err)
		}
		if left := names(t, s); !left.Has("job-999") || left.Has("job-0") || !left.Has("running") {
			t.Errorf("left are %v", sets.List(left))
		}
		// Jobs that are in the cluster stay, however little room there is to be.
		if _, err := s.Purge(t.Context(), Retention{Bytes: 1}, builders.At(10_000)); err != nil {
			t.Fatal(err)
		}
		if left := names(t, s); !left.Equal(sets.New("running")) {
			t.Errorf("left are %v", sets.List(left))
		}
	})
}

func TestAJobThatHasVanishedIsMarkedUntilItIsSeenAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		write(t, s, seen("there", 1), seen("vanished", 1), seen("ended", 1, gone(history.EndTTL, 60)))
		// The clock may have gone back: nobody goes before he came.
		n, err := s.Vanished(t.Context(), sets.New[types.UID]("there-uid"), builders.At(-5000))
		if n != 1 || err != nil {
			t.Fatalf("%d jobs have vanished, want 1 (%v)", n, err)
		}
		for uid, want := range map[types.UID]history.End{"there-uid": "", "vanished-uid": history.EndUnseen, "ended-uid": history.EndTTL} {
			if got := read(t, s, uid); got.End != want || (want != "" && got.Gone.Before(got.Created)) {
				t.Errorf("%s: %q at %v, want %q", uid, got.End, got.Gone, want)
			}
		}
		write(t, s, seen("vanished", 1))
		if got := read(t, s, "vanished-uid"); got.End != "" || !got.Gone.IsZero() {
			t.Errorf("it is there, and counts as gone: %+v", got.Summary)
		}
		if _, err := s.Summary(t.Context(), "there-uid"); errors.Is(err, history.ErrNotFound) {
			t.Error(err)
		}
	})
}
