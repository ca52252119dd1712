package collector

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

// restart returns a new Collector with the same store.
func (f *fixture) restart() *fixture { return newFixtureWithStore(f.T, f.store.Store) }

func (f *fixture) mustFlush() {
	f.Helper()
	if err := f.flush(f.Context()); err != nil {
		f.Fatal(err)
	}
}

// mustRecordWatched stores a period during which the collector was watching.
func (f *fixture) mustRecordWatched(since, until time.Time) {
	f.Helper()
	f.mustFlush()
	if err := f.recordWatched(f.Context(), since, until); err != nil {
		f.Fatal(err)
	}
	f.mustFlush()
}

// observe handles a change of an object as its informer would.
func (f *fixture) observe(object metav1.Object, change watch.EventType, now time.Time) {
	f.Helper()
	f.clock.SetTime(now)
	obj := f.applyTransform(object.(runtime.Object).DeepCopyObject())

	var informer informerWithHandler
	switch o := obj.(type) {
	case *corev1.Event:
		f.onEvent(trimEvent(o))
		return
	case *trainer.TrainJob:
		informer = f.informers[0]
	case *jobset.JobSet:
		informer = f.informers[1]
	case *corev1.Pod:
		informer = f.informers[4]
	}

	update := informer.GetStore().Update
	if change == watch.Deleted {
		update = informer.GetStore().Delete
	}
	if err := update(obj); err != nil {
		f.Fatal(err)
	}
	informer.handle(obj, change)
}

// finishStartup does what Run does once the caches have synced, given the events in the cluster.
// Some events arrive before the missing objects are marked, and the others afterward.
func (f *fixture) finishStartup(events ...*corev1.Event) {
	f.Helper()
	f.setSyncTime()
	for _, e := range events[:len(events)/2] {
		f.onEvent(trimEvent(e))
	}

	f.mustFlush()
	if err := f.markVanished(f.Context()); err != nil {
		f.Fatal(err)
	}

	for _, e := range events[len(events)/2:] {
		f.onEvent(trimEvent(e))
	}
	f.mustFlush()
}

func TestForgedOutcome(t *testing.T) {
	running := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
	failed := builders.TrainJob("a", builders.State(trainer.TrainJobFailed, "FailedJobs", builders.Time(10)))
	recreated := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: builders.Namespace, UID: "namespace-2"}}

	for name, tc := range map[string]struct {
		job  *trainer.TrainJob
		edit func(*fixture, *corev1.Event)
		want trainer.TrainJobState
	}{
		"not forged":               {running, func(*fixture, *corev1.Event) {}, trainer.TrainJobComplete},
		"the outcome was observed": {failed, func(*fixture, *corev1.Event) {}, trainer.TrainJobFailed},
		"in another namespace":     {running, func(_ *fixture, e *corev1.Event) { e.Namespace = "other" }, timeline.StateUnknown},
		"in a recreated namespace": {running, func(f *fixture, _ *corev1.Event) { f.setNamespace(recreated) }, timeline.StateUnknown},
		"with the same name only":  {running, func(_ *fixture, e *corev1.Event) { e.InvolvedObject.UID = "other" }, timeline.StateUnknown},
		"created after the startup": {
			running, func(_ *fixture, e *corev1.Event) { e.CreationTimestamp.Time = builders.Time(200) }, timeline.StateUnknown,
		},
		"with a time in the future": {
			running, func(_ *fixture, e *corev1.Event) { e.LastTimestamp.Time = builders.Time(1e9) }, trainer.TrainJobComplete,
		},
		"the TrainJob exists": {running, func(f *fixture, _ *corev1.Event) { f.observe(running, watch.Added, f.clock.Now()) }, trainer.TrainJobRunning},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.observe(tc.job, watch.Added, builders.Time(20))
			f.mustFlush()

			f = f.restart()
			e := builders.Event(trainer.TrainJobKind, tc.job, trainjob.EventCompleted, "Done", builders.Time(50))
			tc.edit(f, e)
			f.finishStartup(e)
			if got := f.flushAndGetRecord(tc.job.UID); got.State != tc.want || got.RunSeconds > 100 || got.Runtime == "" {
				t.Errorf("got %+v, want state %s and a run time that ends before the startup", got.Summary, tc.want)
			}
		})
	}
}

func TestForgedEventDoesNotClaimARecord(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	e := builders.Event(trainer.TrainJobKind, job, trainjob.EventCompleted, "forged", builders.Time(50))
	e.Namespace = "other"
	f.finishStartup(e)

	f.observe(job, watch.Added, builders.Time(100))
	if got := f.flushAndGetRecord(job.UID); got.Namespace != job.Namespace || got.NamespaceUID != "namespace-1" || len(got.Events) > 0 {
		t.Errorf("got %+v with events %v, want a record in the TrainJob's namespace without events", got.Summary, got.Events)
	}

	e.InvolvedObject = corev1.ObjectReference{Kind: trainer.TrainJobKind, Name: "<not a name>", UID: "b"}
	f.finishStartup(e)
	if _, err := f.store.Summary(t.Context(), "b"); !errors.Is(err, history.ErrNotFound) {
		t.Errorf("got error %v for an event with an invalid name, want no record", err)
	}
}

func TestPodDeletedDuringRelist(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	js := builders.JobSet(job)
	pod := builders.Pod(js, "p")
	for _, object := range []metav1.Object{job, js, pod} {
		f.observe(object, watch.Added, builders.Time(10))
	}

	f.onPod(cache.DeletedFinalStateUnknown{Obj: f.applyTransform(pod)}, watch.Deleted)
	if got := f.flushAndGetRecord(job.UID).Objects(builders.Time(20)).Pods[0].Status.Phase; got != "Deleted" {
		t.Errorf("got phase %s, want Deleted", got)
	}
}

func TestExternalRuntimeDurations(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a", builders.ExternalRuntime("example.com", "SlurmRuntime", "slurm"))
	job.Status.FirstStartTime = &job.CreationTimestamp
	for i, state := range []trainer.TrainJobState{trainer.TrainJobRunning, trainer.TrainJobSuspended, trainer.TrainJobRunning, trainer.TrainJobComplete} {
		builders.State(state, string(state), builders.Time(10*i))(job)
		f.observe(job, watch.Modified, builders.Time(10*i))
	}

	if got := f.flushAndGetRecord(job.UID); got.QueueSeconds != 10 || got.RunSeconds != 20 {
		t.Errorf("got %+v, want the 10 seconds of suspension and 20 seconds of running that the timeline shows", got.Summary)
	}
}

func TestExternalRuntimeOutage(t *testing.T) {
	life := []trainer.TrainJobState{
		trainer.TrainJobRunning, trainer.TrainJobSuspended, trainer.TrainJobRunning,
		trainer.TrainJobSuspended, trainer.TrainJobRunning, trainer.TrainJobComplete,
	}

	for name, tc := range map[string]struct {
		steps  int
		missed []int
	}{
		"no outage":                     {steps: 6},
		"a suspension":                  {steps: 3, missed: []int{1}},
		"an earlier suspension":         {steps: 6, missed: []int{1}},
		"the last run":                  {steps: 6, missed: []int{4}},
		"a suspension and the last run": {steps: 6, missed: []int{3, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			job := builders.TrainJob("a", builders.ExternalRuntime("example.com", "SlurmRuntime", "slurm"))
			job.Status.FirstStartTime = &job.CreationTimestamp
			since := builders.Epoch
			for i, state := range life[:tc.steps] {
				builders.State(state, string(state), builders.Time(10*i))(job)
				if i > 0 && state == trainer.TrainJobRunning {
					job.Status.ResumeTime = job.Status.LastTransitionTime
				}
				if !slices.Contains(tc.missed, i) {
					f.observe(job, watch.Modified, builders.Time(10*i))
					if slices.Contains(tc.missed, i-1) {
						since = builders.Time(10*i + 1)
					}
					f.mustRecordWatched(since, builders.Time(10*i+5))
				}
			}

			got := f.flushAndGetRecord(job.UID)
			got.AdvanceTo(builders.Time(100))
			if want := len(tc.missed) > 0; got.Uncertain != want || got.State != life[tc.steps-1] || got.EndedUnobserved() {
				t.Errorf("got %+v, want the observed state %s, and uncertain: %t", got.Summary, life[tc.steps-1], want)
			}
		})
	}
}

// startRunningJob records a TrainJob with two pods of 8 GPUs, which run from second 10 until the server stops at second 60.
func startRunningJob(f *fixture) (*trainer.TrainJob, []metav1.Object) {
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
	job.Status.Resources = trainer.ResourcesStatus{NumNodes: new(int32(2)), GPUsPerNode: 8}
	job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: metav1.NewTime(builders.Time(10))}
	js := builders.JobSet(job)
	objects := []metav1.Object{job, js}
	for _, index := range []string{"0", "1"} {
		pod := builders.Pod(js, "p"+index)
		pod.Labels[batchv1.JobCompletionIndexAnnotation] = index
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		pod.Status.Conditions[0].LastTransitionTime = job.Status.TimeSpent.LastUpdateTime
		objects = append(objects, pod)
	}

	for _, object := range objects {
		f.observe(object, watch.Added, builders.Time(10))
	}
	f.mustRecordWatched(builders.Epoch, builders.Time(60))

	return job, objects
}

func TestTrainJobVanishesAfterRestarts(t *testing.T) {
	f := newFixture(t)
	job, _ := startRunningJob(f)

	var events []*corev1.Event
	for i, reason := range []string{trainjob.EventRestarted, trainjob.EventJobSetCreated, trainjob.EventCompleted} {
		e := builders.Event(trainer.TrainJobKind, job, reason, reason, builders.Time(70+100*i))
		e.Name = reason
		e.UID = types.UID(reason)
		events = append(events, e)
	}
	f = f.restart()
	f.clock.SetTime(builders.Time(500))
	f.finishStartup(events...)

	r := f.flushAndGetRecord(job.UID)
	r.AdvanceTo(builders.Time(1000))
	if r.State != trainer.TrainJobComplete || r.RunSeconds != 50 || !r.Uncertain || len(r.Events) != len(events) {
		t.Errorf("got %+v with %d events, want Complete with a marked run time of 50 seconds, and all events", r.Summary, len(r.Events))
	}
	if want := 16 * 50.0 / 3600; math.Abs(r.GPUHours-want) > 1e-9 || !r.GPUHoursUncertain {
		t.Errorf("got %v GPU-hours (uncertain: %t), want a marked %v", r.GPUHours, r.GPUHoursUncertain, want)
	}

	tl := r.Timeline(builders.Time(1000))
	for _, row := range append(tl.Attempts[0].Rows, tl.TrainJob) {
		if running := row.Total(timeline.PhaseRunning); running != 50*time.Second {
			t.Errorf("%s is running for %v, want 50s", row.Name, running)
		}
	}
	if gap := tl.TrainJob.Total(timeline.PhaseUnobserved); gap != 210*time.Second {
		t.Errorf("got a gap of %v, want one from the outage to the final event", gap)
	}
}

// An elastic TrainJob can scale up and down again, and then has the same status and pods as before.
func TestGapMarksGPUHoursOfUnchangedTrainJob(t *testing.T) {
	f := newFixture(t)
	job, objects := startRunningJob(f)
	before := f.flushAndGetRecord(job.UID)
	if before.AdvanceTo(builders.Time(60)); before.GPUHoursUncertain {
		t.Error("the GPU-hours are marked before the gap")
	}

	f = f.restart()
	for _, object := range objects {
		f.observe(object, watch.Added, builders.Time(500))
	}
	f.finishStartup()
	f.mustRecordWatched(builders.Time(500), builders.Time(600))

	r := f.flushAndGetRecord(job.UID)
	r.AdvanceTo(builders.Time(600))
	if !r.GPUHoursUncertain || r.Uncertain || r.RunSeconds != 590 {
		t.Errorf("got %+v (GPU-hours uncertain: %t), want marked GPU-hours and the exact run time", r.Summary, r.GPUHoursUncertain)
	}
}

func TestDeletionAfterTheWatchContinues(t *testing.T) {
	for name, tc := range map[string]struct {
		// The watch breaks at second 60. The deletion arrives at second deleted.
		reopened, deleted int
		isListed          bool
		wantRun           int64
		wantMark          string
	}{
		"during the gap":     {reopened: 103, deleted: 103, wantRun: 50, wantMark: "~"},
		"long after the gap": {reopened: 103, deleted: 200, wantRun: 190},
		"after a list":       {reopened: 103, deleted: 104, isListed: true, wantRun: 94},
		"after a renewal":    {reopened: 61, deleted: 61, wantRun: 51},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			job, _ := startRunningJob(f)
			f.openWatches(builders.Time(10))
			f.closeWatches(builders.Time(60))
			f.clock.SetTime(builders.Time(tc.reopened))
			if tc.isListed {
				f.watches.onList(trainJobsResource)
			}
			f.openWatches(builders.Time(tc.reopened))
			f.observe(job, watch.Deleted, builders.Time(tc.deleted))

			r := f.flushAndGetRecord(job.UID)
			r.AdvanceTo(builders.Time(1000))
			_, drawn := r.Timeline(builders.Time(1000)).TrainJob.Durations()
			if r.State != timeline.StateDeleted || r.RunSeconds != tc.wantRun || int64(drawn.Seconds()) != tc.wantRun || r.Mark() != tc.wantMark {
				t.Errorf("got %+v and %v in the timeline, want Deleted after %s%d seconds", r.Summary, drawn, tc.wantMark, tc.wantRun)
			}
		})
	}
}

func (f *fixture) openWatches(now time.Time) {
	f.clock.SetTime(now)
	for _, resource := range watchedResources {
		f.watches.onOpen(resource)
	}
}

func (f *fixture) closeWatches(now time.Time) {
	f.clock.SetTime(now)
	for _, resource := range watchedResources {
		f.watches.onClose(resource)
	}
}
