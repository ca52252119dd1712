package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/postgres"
)

// server is the PostgreSQL of all tests; missing says why there is none.
var (
	server  *postgres.Server
	missing error
)

func TestMain(m *testing.M) {
	if file := os.Getenv(writerEnv); file != "" {
		writeForEver(file)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	server, missing = postgres.Start(context.Background(), filepath.Join("..", "..", ".."))
	if missing != nil {
		// CI says that it must not be missing.
		if !errors.Is(missing, postgres.ErrMissing) || os.Getenv("TRAINJOB_POSTGRES") == "required" {
			fmt.Fprintln(os.Stderr, missing)
			return 1
		}
		return m.Run()
	}
	code := m.Run()
	if err := server.Stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

var databases atomic.Int32

// onBoth runs a test on an empty database of each kind, and names the database.
func onBoth(t *testing.T, test func(t *testing.T, database string)) {
	t.Run("SQLite", func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "archive.db")) })
	t.Run("PostgreSQL", func(t *testing.T) {
		if missing != nil {
			t.Skip(missing)
		}
		database, err := server.Database(t.Context(), fmt.Sprintf("test%d", databases.Add(1)))
		if err != nil {
			t.Fatal(err)
		}
		test(t, database)
	})
}

func opened(t *testing.T, database string) *Store {
	t.Helper()
	s, err := Open(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func write(t *testing.T, s *Store, changes ...history.Change) {
	t.Helper()
	if err := s.Write(t.Context(), changes); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, s *Store, uid types.UID) *history.Life {
	t.Helper()
	life, err := s.Life(t.Context(), uid)
	if err != nil {
		t.Fatal(err)
	}
	return life
}

// seen is a job as it is seen at a version.
func seen(name string, version int, more ...func(*history.Change)) history.Change {
	job := builders.TrainJob(name)
	job.ResourceVersion = fmt.Sprint(version)
	c := history.Change{UID: job.UID, Job: job, Summary: history.Summary{
		UID: job.UID, Namespace: job.Namespace, Name: name, Runtime: "torch", State: trainer.TrainJobRunning, Reason: "PodsReady",
		Nodes: 2, Progress: ptr.To[int32](40), Created: builders.Epoch, Started: builders.At(3),
	}}
	for _, m := range more {
		m(&c)
	}
	return c
}

// gone has a job leave after so many seconds.
func gone(end history.End, after int) func(*history.Change) {
	return func(c *history.Change) { c.Summary.End, c.Summary.Gone = end, builders.At(after) }
}

func at(seconds int) metav1.Time { return metav1.NewTime(builders.At(seconds)) }

func TestALifeIsReadAsItWasWritten(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		c := seen("llama", 7, func(c *history.Change) {
			c.Snapshot, c.Digest = "kind: ClusterTrainingRuntime\n", "sha256:1"
			c.JobSet = builders.JobSetOf(c.Job)
			c.Jobs = []batchv1.Job{{ObjectMeta: metav1.ObjectMeta{Name: "llama-node-0", UID: "1", CreationTimestamp: at(2)}}}
			c.Pods = []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "late", CreationTimestamp: at(9)}}, {ObjectMeta: metav1.ObjectMeta{Name: "early", CreationTimestamp: at(4)}}}
			c.Events = []corev1.Event{{ObjectMeta: metav1.ObjectMeta{Name: "e"}, Message: "a\x00b <b>", LastTimestamp: at(5)}}
			c.Transitions = []history.Transition{{Time: builders.At(1), State: trainer.TrainJobPending, Reason: "a\x00b"}, {Time: builders.At(3), State: trainer.TrainJobRunning}}
			c.Logs = []history.Log{{Pod: "early", Container: "node", Text: "last words\n"}}
			c.Curve = []history.Point{{Time: builders.At(6), Percentage: ptr.To[int32](40), Metrics: map[string]string{"loss": "0.1"}}}
		})
		s := opened(t, database)
		write(t, s, c)
		write(t, s, c) // a replay
		want := &history.Life{
			Summary: c.Summary, Job: c.Job, Snapshot: c.Snapshot, Digest: c.Digest, Transitions: c.Transitions, JobSet: c.JobSet,
			Jobs: c.Jobs, Pods: []corev1.Pod{c.Pods[1], c.Pods[0]}, Events: c.Events, Logs: c.Logs, Curve: c.Curve,
		}
		if diff := cmp.Diff(want, read(t, s, c.UID)); diff != "" {
			t.Error(diff)
		}
		latest, err := s.Latest(t.Context(), c.Summary.Namespace, "llama")
		if diff := cmp.Diff(c.Summary, latest); diff != "" || err != nil {
			t.Error(err, diff)
		}
		for _, err := range []error{
			second(s.Life(t.Context(), "nobody")), second(s.Summary(t.Context(), "nobody")), second(s.Latest(t.Context(), "default", "nobody")),
		} {
			if !errors.Is(err, history.ErrNotFound) {
				t.Errorf("%v, want that there is no such job", err)
			}
		}
	})
}

func second[T any](_ T, err error) error { return err }

func TestWhatIsOlderReplacesNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		pod := func(version, node string) func(*history.Change) {
			return func(c *history.Change) {
				c.Pods = []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "p", ResourceVersion: version}, Spec: corev1.PodSpec{NodeName: node}}}
			}
		}
		write(t, s, seen("a", 9, gone(history.EndTTL, 60), pod("8", "new")))
		write(t, s, seen("a", 5, pod("3", "old")))
		life := read(t, s, "a-uid")
		if life.End != history.EndTTL || life.Job.ResourceVersion != "9" || life.Pods[0].Spec.NodeName != "new" {
			t.Errorf("an older write has brought back: %+v", life)
		}
	})
}

func TestStatesOfOneSecondAreInTheirOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		want := []trainer.TrainJobState{trainer.TrainJobSuspended, trainer.TrainJobPending, trainer.TrainJobFailed}
		for i, state := range want {
			write(t, s, seen("a", i+9, func(c *history.Change) { c.Transitions = []history.Transition{{Time: builders.At(1), State: state}} }))
		}
		var got []trainer.TrainJobState
		for _, transition := range read(t, s, "a-uid").Transitions {
			got = append(got, transition.State)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}

func TestWhatIsAboutAJobThatIsNotKeptIsDropped(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		write(t, s, history.Change{UID: "stranger", Pods: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "p"}}}}, seen("a", 1))
		if _, err := s.Summary(t.Context(), "stranger"); !errors.Is(err, history.ErrNotFound) {
			t.Error(err)
		}
		read(t, s, "a-uid")
	})
}

func TestTwoWritersAtATimeWriteOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		stores := []*Store{opened(t, database), opened(t, database)}
		failures := make(chan error)
		for i, s := range stores {
			go func() {
				var err error
				for round := range 20 {
					var changes []history.Change
					for n := range 10 {
						name := fmt.Sprintf("job-%d", (n*(1+2*i)+round)%10) // in another order each
						changes = append(changes, seen(name, round+1, func(c *history.Change) { c.Snapshot, c.Digest = name, name }))
					}
					err = errors.Join(err, s.Write(t.Context(), changes))
				}
				failures <- err
			}()
		}
		for range stores {
			if err := <-failures; err != nil {
				t.Error(err)
			}
		}
		page, err := stores[0].List(t.Context(), history.Query{})
		if err != nil || len(page.Jobs) != 10 {
			t.Errorf("%d jobs, want 10 (%v)", len(page.Jobs), err)
		}
	})
}

func TestNoJobTakesMoreRoomThanItMay(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		s := opened(t, database)
		c := seen("a", 1)
		for i := range history.Most + 10 {
			c.Events = append(c.Events, corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}, LastTimestamp: at(i)})
			c.Curve = append(c.Curve, history.Point{Time: builders.At(i), Metrics: map[string]string{"loss": fmt.Sprint(i % 1001)}})
		}
		write(t, s, c)
		life := read(t, s, c.UID)
		if n := len(life.Events); n != history.Most || life.Events[0].Name != "10" {
			t.Errorf("%d events, the first is %s; want the youngest %d", n, life.Events[0].Name, history.Most)
		}
		curve := life.Curve
		if n := len(curve); n > history.MostPoints || !curve[0].Time.Equal(builders.At(0)) || !curve[n-1].Time.Equal(builders.At(history.Most+9)) {
			t.Errorf("%d points from %v to %v", n, curve[0].Time, curve[n-1].Time)
		}
		if !strings.Contains(fmt.Sprint(curve), "loss:1000") {
			t.Error("the highest value is lost")
		}
	})
}

func TestDatabaseThatCannotBeOpenedIsNamed(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := Open(ctx, filepath.Join(t.TempDir(), "no", "such", "folder", "archive.db"))
	if err == nil || !strings.Contains(err.Error(), "open the archive") {
		t.Error(err)
	}
}
