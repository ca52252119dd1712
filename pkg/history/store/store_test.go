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

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/postgres"
)

// server is the PostgreSQL server that all tests share. If it is unavailable, postgresErr holds the reason.
var (
	server      *postgres.Server
	postgresErr error
)

func TestMain(m *testing.M) {
	if file := os.Getenv(writerEnv); file != "" {
		writeUntilKilled(file)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	server, postgresErr = postgres.Start(context.Background(), filepath.Join("..", "..", ".."))
	if postgresErr != nil {
		// CI sets TRAINJOB_POSTGRES=required so that the PostgreSQL tests cannot be skipped.
		if !errors.Is(postgresErr, postgres.ErrNotInstalled) || os.Getenv("TRAINJOB_POSTGRES") == "required" {
			fmt.Fprintln(os.Stderr, postgresErr)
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

// forEachDatabase runs test against an empty SQLite database and an empty PostgreSQL database.
func forEachDatabase(t *testing.T, test func(t *testing.T, database string)) {
	t.Run("SQLite", func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "history.db")) })
	t.Run("PostgreSQL", func(t *testing.T) {
		if postgresErr != nil {
			t.Skip(postgresErr)
		}
		database, err := server.CreateDatabase(t.Context(), fmt.Sprintf("test%d", databases.Add(1)))
		if err != nil {
			t.Fatal(err)
		}
		test(t, database)
	})
}

func openStore(t *testing.T, database string) *Store {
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

func mustWrite(t *testing.T, s *Store, changes ...history.Change) {
	t.Helper()
	if err := s.Write(t.Context(), changes); err != nil {
		t.Fatal(err)
	}
}

func mustGetRecord(t *testing.T, s *Store, uid types.UID) *history.Record {
	t.Helper()
	record, err := s.Record(t.Context(), uid)
	if err != nil {
		t.Fatal(err)
	}
	return record
}

// newChange returns a change for a running TrainJob at the given resourceVersion.
func newChange(name string, version int, opts ...func(*history.Change)) history.Change {
	job := builders.TrainJob(name)
	job.ResourceVersion = fmt.Sprint(version)
	c := history.Change{UID: job.UID, TrainJob: job, Summary: history.Summary{
		UID: job.UID, Namespace: job.Namespace, Name: name, Runtime: "torch", State: trainer.TrainJobRunning, Reason: "PodsReady",
		Nodes: 2, Progress: new(int32(40)), Created: builders.Epoch, Started: builders.Time(3),
	}}
	for _, m := range opts {
		m(&c)
	}
	return c
}

// withDeletion marks the TrainJob as deleted the given number of seconds after builders.Epoch.
func withDeletion(reason history.DeletionReason, after int) func(*history.Change) {
	return func(c *history.Change) { c.Summary.DeletionReason, c.Summary.Deleted = reason, builders.Time(after) }
}

func timeAt(seconds int) metav1.Time { return metav1.NewTime(builders.Time(seconds)) }

func TestRecordRoundTrip(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		c := newChange("llama", 7, func(c *history.Change) {
			c.Snapshot, c.Digest = "kind: ClusterTrainingRuntime\n", "sha256:1"
			c.Summary.Message = strings.Repeat("failed: ", 98) + "not found" // The summary allows 800 bytes.
			c.JobSet = builders.JobSet(c.TrainJob)
			c.Jobs = []batchv1.Job{{ObjectMeta: metav1.ObjectMeta{Name: "llama-node-0", UID: "1", CreationTimestamp: timeAt(2)}}}
			c.Pods = []corev1.Pod{
				{ObjectMeta: metav1.ObjectMeta{Name: "late", CreationTimestamp: timeAt(9)}},
				{ObjectMeta: metav1.ObjectMeta{Name: "early", CreationTimestamp: timeAt(4)}},
			}
			c.Events = []corev1.Event{{ObjectMeta: metav1.ObjectMeta{Name: "e"}, Message: "a\x00b <b>", LastTimestamp: timeAt(5)}}
			c.Transitions = []history.Transition{
				{Time: builders.Time(1), State: trainer.TrainJobPending, Reason: "a\x00b"},
				{Time: builders.Time(3), State: trainer.TrainJobRunning},
			}
			c.Logs = []history.Log{{Pod: "early", Container: "node", Text: "out of memory\n"}}
			c.ProgressHistory = []history.ProgressPoint{{Time: builders.Time(6), Percentage: new(int32(40)), Metrics: map[string]string{"loss": "0.1"}}}
		})
		s := openStore(t, database)
		mustWrite(t, s, c)
		mustWrite(t, s, c) // writes are idempotent
		want := &history.Record{
			Summary: c.Summary, TrainJob: c.TrainJob, Snapshot: c.Snapshot, Digest: c.Digest, Transitions: c.Transitions, JobSet: c.JobSet,
			Jobs: c.Jobs, Pods: []corev1.Pod{c.Pods[1], c.Pods[0]}, Events: c.Events, Logs: c.Logs, ProgressHistory: c.ProgressHistory,
		}
		if diff := cmp.Diff(want, mustGetRecord(t, s, c.UID), ignoreLedger); diff != "" {
			t.Errorf("unexpected record (-want +got):\n%s", diff)
		}
		latest, err := s.Latest(t.Context(), c.Summary.Namespace, "llama")
		if diff := cmp.Diff(c.Summary, latest); diff != "" || err != nil {
			t.Errorf("unexpected Latest() result (error: %v) (-want +got):\n%s", err, diff)
		}
		for _, err := range []error{
			discardValue(s.Record(t.Context(), "missing")), discardValue(s.Summary(t.Context(), "missing")),
			discardValue(s.Latest(t.Context(), "default", "missing")),
		} {
			if !errors.Is(err, history.ErrNotFound) {
				t.Errorf("got error %v, want ErrNotFound", err)
			}
		}
	})
}

func discardValue[T any](_ T, err error) error { return err }

func TestWriteStaleVersions(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		pod := func(version, node string) func(*history.Change) {
			return func(c *history.Change) {
				c.Pods = []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "p", ResourceVersion: version}, Spec: corev1.PodSpec{NodeName: node}}}
			}
		}
		mustWrite(t, s, newChange("a", 9, withDeletion(history.DeletionReasonTTLExpired, 60), pod("8", "new")))
		mustWrite(t, s, newChange("a", 5, pod("3", "old")))
		record := mustGetRecord(t, s, "a-uid")
		if record.DeletionReason != history.DeletionReasonTTLExpired || record.TrainJob.ResourceVersion != "9" || record.Pods[0].Spec.NodeName != "new" {
			t.Errorf("got record %+v, want the older version to be ignored", record)
		}
	})
}

func TestSubsecondTransitionOrder(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		want := []trainer.TrainJobState{trainer.TrainJobSuspended, trainer.TrainJobPending, trainer.TrainJobFailed}
		for i, state := range want {
			mustWrite(t, s, newChange("a", i+9, func(c *history.Change) { c.Transitions = []history.Transition{{Time: builders.Time(1), State: state}} }))
		}
		var got []trainer.TrainJobState
		for _, transition := range mustGetRecord(t, s, "a-uid").Transitions {
			got = append(got, transition.State)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got states %v, want %v", got, want)
		}
	})
}

func TestWriteUnknownTrainJob(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, history.Change{UID: "unknown", Pods: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "p"}}}}, newChange("a", 1))
		if _, err := s.Summary(t.Context(), "unknown"); !errors.Is(err, history.ErrNotFound) {
			t.Error(err)
		}
		mustGetRecord(t, s, "a-uid")
	})
}

func TestConcurrentWriters(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		stores := []*Store{openStore(t, database), openStore(t, database)}
		failures := make(chan error)
		for i, s := range stores {
			go func() {
				var err error
				for round := range 20 {
					var changes []history.Change
					for n := range 10 {
						name := fmt.Sprintf("job-%d", (n*(1+2*i)+round)%10) // each writer uses a different order
						changes = append(changes, newChange(name, round+1, func(c *history.Change) { c.Snapshot, c.Digest = name, name }))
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
			t.Errorf("got %d TrainJobs (error: %v), want 10", len(page.Jobs), err)
		}
	})
}

func TestPerTrainJobLimits(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		c := newChange("a", 1)
		for i := range history.MaxObjects + 10 {
			c.Events = append(c.Events, corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}, LastTimestamp: timeAt(i)})
			c.ProgressHistory = append(c.ProgressHistory, history.ProgressPoint{
				Time:    builders.Time(i),
				Metrics: map[string]string{"loss": fmt.Sprint(i % 1001)},
			})
		}
		mustWrite(t, s, c)
		record := mustGetRecord(t, s, c.UID)
		if n := len(record.Events); n != history.MaxObjects || record.Events[0].Name != "10" {
			t.Errorf("got %d events starting with %s, want the newest %d", n, record.Events[0].Name, history.MaxObjects)
		}
		points := record.ProgressHistory
		if n := len(points); n > history.MaxProgressPoints || !points[0].Time.Equal(builders.Time(0)) ||
			!points[n-1].Time.Equal(builders.Time(history.MaxObjects+9)) {
			t.Errorf("got %d points from %v to %v, want a downsampled series with the same endpoints", n, points[0].Time, points[n-1].Time)
		}
		if !strings.Contains(fmt.Sprint(points), "loss:1000") {
			t.Error("expected downsampling to preserve the maximum value")
		}
	})
}

func TestOpenError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := Open(ctx, filepath.Join(t.TempDir(), "no", "such", "directory", "history.db"))
	if err == nil || !strings.Contains(err.Error(), "open database") {
		t.Errorf("got error %v, want it to contain \"open database\"", err)
	}
}
