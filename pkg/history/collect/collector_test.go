package collect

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
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetversioned "sigs.k8s.io/jobset/client-go/clientset/versioned"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/builders"
)

// world is a Collector that is shown objects by hand, and a real archive. There is no API
// server: the tests in test/integration/clients have one.
type world struct {
	*testing.T
	*Collector
	clock *clocktesting.FakeClock
	store *archive
}

type archive struct {
	*store.Store
	full error // what it says to writes, if anything
}

func (a *archive) Write(ctx context.Context, changes []history.Change) error {
	if a.full != nil {
		return a.full
	}
	return a.Store.Write(ctx, changes)
}

func newWorld(t *testing.T) *world {
	t.Helper()
	s, err := store.Open(t.Context(), filepath.Join(t.TempDir(), "archive.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	w := &world{T: t, store: &archive{Store: s}, clock: clocktesting.NewFakeClock(builders.At(100))}
	nowhere := &rest.Config{Host: "127.0.0.1:1"}
	w.Collector, err = New(Config{
		Core: kubernetes.NewForConfigOrDie(nowhere), Trainer: versioned.NewForConfigOrDie(nowhere), JobSet: jobsetversioned.NewForConfigOrDie(nowhere),
		Archive: w.store, Clock: w.clock, Interval: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// life writes what waits and reads what is kept of a job.
func (w *world) life(uid types.UID) *history.Life {
	w.Helper()
	if err := w.write(w.Context()); err != nil {
		w.Fatal(err)
	}
	life, err := w.store.Life(w.Context(), uid)
	if err != nil {
		w.Fatal(err)
	}
	return life
}

func version(o metav1.Object, n int) { o.SetResourceVersion(fmt.Sprint(n)) }

// belongings of a job, as JobSet makes them.
func belongings(job *trainer.TrainJob) (*jobset.JobSet, *batchv1.Job, *corev1.Pod, *corev1.Event) {
	js := builders.JobSetOf(job)
	labels := map[string]string{jobset.JobSetUIDKey: string(js.UID), jobset.ReplicatedJobNameKey: "node"}
	child := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: job.Name + "-node-0", UID: "job-1", Labels: labels}}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: job.Name + "-node-0-0", UID: "pod-1", Labels: labels}, Spec: corev1.PodSpec{NodeName: "gpu-1"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}}}}
	event := &corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: "e", UID: "event-1"}, InvolvedObject: corev1.ObjectReference{Kind: "Pod", UID: "pod-1"}, Reason: "BackOff"}
	return js, child, pod, event
}

func TestWhatBelongsToAJobFindsItInAnyOrder(t *testing.T) {
	w := newWorld(t)
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, "PodsReady", builders.At(9)))
	js, child, pod, event := belongings(job)
	snapshot, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("torch", builders.TorchSpec())))
	if err != nil {
		t.Fatal(err)
	}
	trimmed, err := trim(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	w.event(event, false)
	w.pod(pod, false)
	w.job(child, false)
	w.snapshot(trimmed, false)
	w.jobSet(js, false)
	w.trainJob(job, false)
	life := w.life(job.UID)
	if len(life.Events) != 1 || len(life.Pods) != 1 || len(life.Jobs) != 1 || life.JobSet == nil || life.Pods[0].Spec.NodeName != "gpu-1" {
		t.Errorf("kept is %+v", life)
	}
	if life.Snapshot != snapshot.Data[runtimesnapshot.DataKey] || life.Digest != runtimesnapshot.Digest(life.Snapshot) {
		t.Errorf("snapshot %s:\n%s", life.Digest, life.Snapshot)
	}
	if len(life.Transitions) != 1 || life.Transitions[0].Reason != "PodsReady" {
		t.Errorf("transitions %+v", life.Transitions)
	}
}

func TestWhatComesAfterAJobIsGoneIsKept(t *testing.T) {
	w := newWorld(t)
	job := builders.TrainJob("a")
	js, child, pod, _ := belongings(job)
	w.trainJob(job, false)
	w.jobSet(js, false)
	w.job(child, false)
	w.trainJob(job, true)
	w.jobSet(js, true)
	w.pod(pod, false)
	w.pod(pod, true)
	life := w.life(job.UID)
	if len(life.Pods) != 1 || life.End != history.EndDeleted || !life.Gone.Equal(w.clock.Now()) {
		t.Errorf("kept is %+v", life)
	}
	w.clock.Step(2 * patience)
	w.life(job.UID)
	if n := len(w.owners.jobs) - 1; n != 0 { // the Job is still there
		t.Errorf("%d members are remembered for ever", n)
	}
}

func TestHowAJobHasEnded(t *testing.T) {
	complete := builders.State(trainer.TrainJobComplete, "Done", builders.At(50))
	for name, c := range map[string]struct {
		job  *trainer.TrainJob
		seen func(*trainer.TrainJob) any
		want history.End
	}{
		"its time to live had passed":     {builders.TrainJob("a", complete, builders.TTL(50)), func(j *trainer.TrainJob) any { return j }, history.EndTTL},
		"its time to live had not passed": {builders.TrainJob("a", complete, builders.TTL(90)), func(j *trainer.TrainJob) any { return j }, history.EndDeleted},
		"it had no time to live":          {builders.TrainJob("a", complete), func(j *trainer.TrainJob) any { return j }, history.EndDeleted},
		"the watch was interrupted": {builders.TrainJob("a", complete, builders.TTL(50)),
			func(j *trainer.TrainJob) any { return cache.DeletedFinalStateUnknown{Obj: j} }, history.EndUnseen},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.trainJob(c.job, false)
			w.trainJob(c.seen(c.job), true)
			if got := w.life(c.job.UID).End; got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestAJobOfAnotherControllerHasItsStates(t *testing.T) {
	w := newWorld(t)
	job := builders.TrainJob("a", builders.Condition("Complete", "JobsCompleted", builders.At(9)))
	w.trainJob(job, false)
	life := w.life(job.UID)
	if life.State != trainer.TrainJobComplete || len(life.Transitions) != 1 || !life.Transitions[0].Time.Equal(builders.At(9)) {
		t.Errorf("%s, transitions %+v", life.State, life.Transitions)
	}
}

func TestWhatTheArchiveDoesNotTakeWaits(t *testing.T) {
	w := newWorld(t)
	w.store.full = errors.New("disk full")
	job := builders.TrainJob("a")
	version(job, 1)
	w.trainJob(job, false)
	if err := w.write(t.Context()); !errors.Is(err, w.store.full) {
		t.Fatal(err)
	}
	later := job.DeepCopy()
	version(later, 2)
	builders.State(trainer.TrainJobFailed, "DeadlineExceeded", builders.At(60))(later)
	w.trainJob(later, false)
	if err := w.write(t.Context()); !errors.Is(err, w.store.full) {
		t.Fatal(err)
	}
	w.store.full = nil
	if life := w.life(job.UID); life.State != trainer.TrainJobFailed || life.Job.ResourceVersion != "2" {
		t.Errorf("kept is %+v", life.Summary)
	}
}

func TestWhileTheArchiveTakesNothingMemoryIsBounded(t *testing.T) {
	w := newWorld(t)
	w.store.full = errors.New("disk full")
	for i := range mostPending + 100 {
		w.trainJob(builders.TrainJob(fmt.Sprintf("job-%d", i)), i < 10)
	}
	if err := w.write(t.Context()); !errors.Is(err, w.store.full) {
		t.Fatal(err)
	}
	if n := len(w.pending); n > mostPending {
		t.Errorf("changes of %d jobs wait", n)
	}
	for i := range 10 { // these are in no cache any more
		if w.pending[types.UID(fmt.Sprintf("job-%d-uid", i))] == nil {
			t.Errorf("the end of job-%d is lost", i)
		}
	}
	if !w.dropped {
		t.Error("nobody will read the rest again")
	}
}

func TestTheProgressOfAJobIsACurve(t *testing.T) {
	w := newWorld(t)
	job := builders.TrainJob("a")
	for i := range int32(3) {
		job = job.DeepCopy()
		version(job, int(i)+1)
		percent := i * 10
		job.Status.TrainerStatus = &trainer.TrainerStatus{ProgressPercentage: &percent, LastUpdatedTime: metav1.NewTime(builders.At(int(i))),
			Metrics: []trainer.Metric{{Name: "loss", Value: strings.Repeat("1", int(i)+1)}}}
		w.trainJob(job, false)
		w.trainJob(job, false)
	}
	life := w.life(job.UID)
	if len(life.Curve) != 3 || *life.Curve[2].Percentage != 20 || life.Curve[2].Metrics["loss"] != "111" || *life.Progress != 20 {
		t.Errorf("curve %+v", life.Curve)
	}
}
