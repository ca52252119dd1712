package collector

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetversioned "sigs.k8s.io/jobset/client-go/clientset/versioned"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/testlog"
)

// fixture is a Collector with a real store. Tests call its event handlers directly. For tests against an API
// server, see test/integration/clients.
type fixture struct {
	*testing.T
	*Collector
	clock *clocktesting.FakeClock
	store *faultyStore

	namespaces cache.SharedIndexInformer
	// liveNamespaces and namespaceErr are the responses of the API server.
	liveNamespaces map[string]*corev1.Namespace
	namespaceErr   error
}

type faultyStore struct {
	*store.Store
	writeErr error // if set, Write returns this error
}

func (a *faultyStore) Write(ctx context.Context, changes []history.Change) error {
	if a.writeErr != nil {
		return a.writeErr
	}
	return a.Store.Write(ctx, changes)
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	s, err := store.Open(t.Context(), filepath.Join(t.TempDir(), "history.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	testlog.Capture(t)
	return newFixtureWithStore(t, s)
}

func newFixtureWithStore(t *testing.T, s *store.Store) *fixture {
	t.Helper()
	var err error
	f := &fixture{T: t, store: &faultyStore{Store: s}, clock: clocktesting.NewFakeClock(builders.Time(100))}
	unreachable := &rest.Config{Host: "127.0.0.1:1"}
	kube := kubeinformers.NewSharedInformerFactory(kubernetes.NewForConfigOrDie(unreachable), 0)
	informers := Informers{
		Namespaces: kube.Core().V1().Namespaces(),
		TrainJobs:  trainerinformers.NewSharedInformerFactory(versioned.NewForConfigOrDie(unreachable), 0).Trainer().V1alpha1().TrainJobs(),
		JobSets:    jobsetinformers.NewSharedInformerFactory(jobsetversioned.NewForConfigOrDie(unreachable), 0).Jobset().V1alpha2().JobSets(),
		ConfigMaps: kube.Core().V1().ConfigMaps(),
		Jobs:       kube.Batch().V1().Jobs(),
		Pods:       kube.Core().V1().Pods(),
		Watches:    NewWatches(f.clock),
	}
	f.namespaces = informers.Namespaces.Informer()
	f.liveNamespaces = map[string]*corev1.Namespace{}
	getNamespace := func(_ context.Context, name string) (*corev1.Namespace, error) {
		return f.liveNamespaces[name], f.namespaceErr
	}
	f.Collector, err = New(Config{Informers: informers, GetNamespace: getNamespace, Store: f.store, Clock: f.clock, Interval: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	f.setNamespace(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: builders.Namespace, UID: "namespace-1"}})
	return f
}

// setNamespace adds a namespace to the API server and the informer cache.
func (f *fixture) setNamespace(namespace *corev1.Namespace) {
	f.Helper()
	f.liveNamespaces[namespace.Name] = namespace
	if err := f.namespaces.GetStore().Add(namespace); err != nil {
		f.Fatal(err)
	}
}

// applyTransform returns obj as an informer would cache it. Like an informer, it applies the transform twice.
func (f *fixture) applyTransform(obj any) any {
	f.Helper()
	for range 2 {
		obj = f.trim(obj)
	}
	return obj
}

// flushAndGetRecord flushes the pending changes and returns the stored record of a TrainJob.
func (f *fixture) flushAndGetRecord(uid types.UID) *history.Record {
	f.Helper()
	if err := f.flush(f.Context()); err != nil {
		f.Fatal(err)
	}
	record, err := f.store.Record(f.Context(), uid)
	if err != nil {
		f.Fatal(err)
	}
	return record
}

func setVersion(o metav1.Object, n int) { o.SetResourceVersion(fmt.Sprint(n)) }

// childObjects returns a JobSet, a Job, a pod and a pod event that belong to job.
func childObjects(job *trainer.TrainJob) (*jobset.JobSet, *batchv1.Job, *corev1.Pod, *corev1.Event) {
	js := builders.JobSet(job)
	labels := map[string]string{jobset.JobSetUIDKey: string(js.UID), jobset.ReplicatedJobNameKey: "node"}
	childJob := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: job.Namespace, Name: job.Name + "-node-0", UID: "job-1", Labels: labels}}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: job.Namespace, Name: job.Name + "-node-0-0", UID: "pod-1", Labels: labels},
		Spec:       corev1.PodSpec{NodeName: "gpu-1"},
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "node", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}},
	}}
	event := &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: job.Namespace, Name: "e", UID: "event-1"},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", UID: "pod-1"},
		Reason:         "BackOff",
	}
	return js, childJob, pod, event
}

func TestChildObservedBeforeOwner(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, "PodsReady", builders.Time(9)))
	js, childJob, pod, event := childObjects(job)
	snapshot, err := runtimesnapshot.Encode(job,
		runtimesnapshot.FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("torch", builders.TorchSpec())))
	if err != nil {
		t.Fatal(err)
	}
	f.onEvent(event)
	f.onPod(pod, watch.Modified)
	f.onJob(childJob, watch.Modified)
	f.onSnapshot(f.applyTransform(snapshot), watch.Modified)
	f.onJobSet(js, watch.Modified)
	f.onTrainJob(withSnapshotStatus(job, snapshot), watch.Modified)
	record := f.flushAndGetRecord(job.UID)
	if len(record.Events) != 1 || len(record.Pods) != 1 || len(record.Jobs) != 1 || record.JobSet == nil || record.Pods[0].Spec.NodeName != "gpu-1" {
		t.Errorf("got record %+v, want one JobSet, one Job, one event and one pod on node gpu-1", record)
	}
	if record.Snapshot != snapshot.Data[runtimesnapshot.DataKey] || record.Digest != runtimesnapshot.Digest(record.Snapshot) {
		t.Errorf("unexpected snapshot with digest %s:\n%s", record.Digest, record.Snapshot)
	}
	if len(record.Transitions) != 1 || record.Transitions[0].Reason != "PodsReady" {
		t.Errorf("got transitions %+v, want one with reason PodsReady", record.Transitions)
	}
}

func TestChildEventsAfterDeletion(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	js, childJob, pod, _ := childObjects(job)
	f.onTrainJob(job, watch.Modified)
	f.onJobSet(js, watch.Modified)
	f.onJob(childJob, watch.Modified)
	f.onTrainJob(job, watch.Deleted)
	f.onJobSet(js, watch.Deleted)
	f.onPod(pod, watch.Modified)
	f.onPod(pod, watch.Deleted)
	record := f.flushAndGetRecord(job.UID)
	if len(record.Pods) != 1 || record.DeletionReason != history.DeletionReasonRequested || !record.Deleted.Equal(f.clock.Now()) {
		t.Errorf("got record %+v, want a deleted TrainJob with one pod", record)
	}
	f.clock.Step(2 * ownerGracePeriod)
	f.flushAndGetRecord(job.UID)
	if n := len(f.owners.jobs) - 1; n != 0 { // the Job still exists
		t.Errorf("got %d stale entries in the owner index, want 0", n)
	}
}

func TestDeletionReason(t *testing.T) {
	complete := builders.State(trainer.TrainJobComplete, "Done", builders.Time(50))
	for name, c := range map[string]struct {
		job         *trainer.TrainJob
		deleteEvent func(*trainer.TrainJob) any
		want        history.DeletionReason
	}{
		"TTL expired": {
			builders.TrainJob("a", complete, builders.TTL(50)),
			func(j *trainer.TrainJob) any { return j },
			history.DeletionReasonTTLExpired,
		},
		"TTL not expired": {
			builders.TrainJob("a", complete, builders.TTL(90)),
			func(j *trainer.TrainJob) any { return j },
			history.DeletionReasonRequested,
		},
		"no TTL": {builders.TrainJob("a", complete), func(j *trainer.TrainJob) any { return j }, history.DeletionReasonRequested},
		"tombstone": {builders.TrainJob("a", complete, builders.TTL(50)),
			func(j *trainer.TrainJob) any { return cache.DeletedFinalStateUnknown{Obj: j} }, history.DeletionReasonUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.onTrainJob(c.job, watch.Modified)
			f.onTrainJob(c.deleteEvent(c.job), watch.Deleted)
			if got := f.flushAndGetRecord(c.job.UID).DeletionReason; got != c.want {
				t.Errorf("got deletion reason %q, want %q", got, c.want)
			}
		})
	}
}

func TestTransitionsFromConditions(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a", builders.Condition("Complete", "JobsCompleted", builders.Time(9)))
	f.onTrainJob(job, watch.Modified)
	record := f.flushAndGetRecord(job.UID)
	if record.State != trainer.TrainJobComplete || len(record.Transitions) != 1 || !record.Transitions[0].Time.Equal(builders.Time(9)) {
		t.Errorf("got state %s and transitions %+v, want Complete and one transition", record.State, record.Transitions)
	}
}

func TestRetryAfterWriteError(t *testing.T) {
	f := newFixture(t)
	f.store.writeErr = errors.New("disk full")
	job := builders.TrainJob("a")
	setVersion(job, 1)
	f.onTrainJob(job, watch.Modified)
	if err := f.flush(t.Context()); !errors.Is(err, f.store.writeErr) {
		t.Fatal(err)
	}
	later := job.DeepCopy()
	setVersion(later, 2)
	builders.State(trainer.TrainJobFailed, "DeadlineExceeded", builders.Time(60))(later)
	f.onTrainJob(later, watch.Modified)
	if err := f.flush(t.Context()); !errors.Is(err, f.store.writeErr) {
		t.Fatal(err)
	}
	f.store.writeErr = nil
	if record := f.flushAndGetRecord(job.UID); record.State != trainer.TrainJobFailed || record.TrainJob.ResourceVersion != "2" {
		t.Errorf("got summary %+v, want the Failed TrainJob at resourceVersion 2", record.Summary)
	}
}

// The server stops before it has marked the TrainJobs that were deleted while it was down.
func TestStopRightAfterStart(t *testing.T) {
	f := newFixture(t)
	f.informers = nil // Without informers, the caches are synced.
	f.events = kubernetes.NewForConfigOrDie(&rest.Config{Host: "127.0.0.1:1"}).CoreV1().Events("")
	job := builders.TrainJob("a")
	f.onTrainJob(job, watch.Added)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	f.Collector.Run(ctx)

	if err := f.Ready(); err != nil {
		t.Errorf("got error %q, want no failed write", err)
	}
	if _, err := f.store.Record(t.Context(), job.UID); err != nil {
		t.Errorf("the pending change was not written: %v", err)
	}
}

func TestPendingChangesLimit(t *testing.T) {
	f := newFixture(t)
	f.store.writeErr = errors.New("disk full")
	other := builders.TrainJob("other")
	other.Namespace = "other"
	f.onTrainJob(other, watch.Modified)
	for i := range maxPending + 100 {
		event := watch.Added
		if i < 10 {
			event = watch.Deleted
		}
		f.onTrainJob(builders.TrainJob(fmt.Sprintf("job-%d", i)), event)
	}
	if err := f.flush(t.Context()); !errors.Is(err, f.store.writeErr) {
		t.Fatal(err)
	}
	if n := len(f.pending) - 1; n > maxPending {
		t.Errorf("got pending changes for %d TrainJobs, want at most %d", n, maxPending)
	}
	for i := range 10 { // deleted TrainJobs cannot be recovered from the informer cache
		if f.pending[types.UID(fmt.Sprintf("job-%d-uid", i))] == nil {
			t.Errorf("expected the deletion of job-%d to be retained", i)
		}
	}
	if f.pending["other-uid"] == nil {
		t.Error("expected the pending change in another namespace to be retained")
	}
	if !f.dropped {
		t.Error("dropped = false, want true")
	}
}

func TestProgressHistory(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	for i := range int32(3) {
		job = job.DeepCopy()
		setVersion(job, int(i)+1)
		percent := i * 10
		job.Status.TrainerStatus = &trainer.TrainerStatus{ProgressPercentage: &percent, LastUpdatedTime: metav1.NewTime(builders.Time(int(i))),
			Metrics: []trainer.Metric{{Name: "loss", Value: strings.Repeat("1", int(i)+1)}}}
		f.onTrainJob(job, watch.Modified)
		f.onTrainJob(job, watch.Modified)
	}
	record := f.flushAndGetRecord(job.UID)
	if len(record.ProgressHistory) != 3 || *record.ProgressHistory[2].Percentage != 20 ||
		record.ProgressHistory[2].Metrics["loss"] != "111" || *record.Progress != 20 {
		t.Errorf("got progress history %+v, want 3 points ending at 20%%", record.ProgressHistory)
	}
}
