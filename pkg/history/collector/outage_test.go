package collector

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/test/util/builders"
)

// world is a simulated cluster with one TrainJob, and two history servers of which one has outages.
type world struct {
	t       *testing.T
	random  *rand.Rand
	now     time.Time
	version int
	// story describes the life and the outages, for a failure message.
	story []string

	job    *trainer.TrainJob
	jobSet *jobset.JobSet
	pods   []*corev1.Pod
	events []*corev1.Event
	isGone bool
	// attempt is added to the status if the current attempt fails.
	attempt trainer.AttemptRecord

	meter  meter
	steady *fixture
	flaky  *fixture
	isDown bool
	// onlyWatchesBreak is true if the flaky server keeps running. It receives the missed changes after each outage.
	onlyWatchesBreak bool
	missed           []watch.Event
	// upSince is when the flaky server last started.
	upSince time.Time
	// outageRate is the probability that the flaky server stops or starts between two steps.
	outageRate float64
}

// The server restarts in the lives of the first seeds, and only loses its watches in the others.
const (
	restartSeeds = 150
	allSeeds     = 200
)

func newWorld(t *testing.T, seed uint64, steady, flaky *fixture) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), now: builders.Epoch, steady: steady.restart(), flaky: flaky.restart()}
	w.upSince = w.now
	w.onlyWatchesBreak = seed >= restartSeeds
	w.flaky.openWatches(w.now)
	w.job = builders.TrainJob(fmt.Sprintf("life-%d", seed))
	w.job.Status.Resources = trainer.ResourcesStatus{NumNodes: new(int32(2)), GPUsPerNode: 8}
	w.job.Status.TimeSpent = &trainer.TimeSpent{LastUpdateTime: w.job.CreationTimestamp}
	return w
}

func (w *world) stamp() *metav1.Time { return new(metav1.NewTime(w.now)) }

// publish sends a change of an object to the servers that are up.
func (w *world) publish(object metav1.Object, change watch.EventType) {
	w.version++
	setVersion(object, w.version)
	w.steady.observe(object, change, w.now)
	if !w.isDown {
		w.flaky.observe(object, change, w.now)
	} else if w.onlyWatchesBreak {
		w.missed = append(w.missed, watch.Event{Type: change, Object: object.(runtime.Object).DeepCopyObject()})
	}
}

// wait lets time pass, during which the flaky server may stop or start.
func (w *world) wait() {
	w.pass(time.Duration(1+w.random.IntN(600)) * time.Second)
	if w.random.Float64() < w.outageRate {
		w.setDown(!w.isDown)
	}
	w.pass(time.Second)
}

func (w *world) setDown(down bool) {
	if down == w.isDown {
		return
	}

	w.isDown = down
	w.story = append(w.story, fmt.Sprintf("(down: %t)", down))
	if down {
		w.flaky.mustRecordWatched(w.upSince, w.now)
		w.flaky.closeWatches(w.now)
		return
	}

	w.upSince = w.now
	if w.onlyWatchesBreak {
		w.flaky.openWatches(w.now)
		for _, e := range w.missed {
			w.flaky.observe(e.Object.(metav1.Object), e.Type, w.now)
		}
		w.missed = nil
		return
	}

	w.flaky = w.flaky.restart()
	w.flaky.clock.SetTime(w.now)
	if !w.isGone {
		w.flaky.observe(w.job, watch.Added, w.now)
	}
	if w.jobSet != nil {
		w.flaky.observe(w.jobSet, watch.Added, w.now)
	}
	for _, pod := range w.pods {
		w.flaky.observe(pod, watch.Added, w.now)
	}

	w.flaky.finishStartup(w.events...)
}

func (w *world) event(reason string) {
	e := builders.Event(trainer.TrainJobKind, w.job, reason, reason, w.now)
	e.Name = fmt.Sprintf("%s.%06d", w.job.Name, w.version)
	e.UID = types.UID(e.Name)
	e.CreationTimestamp = *w.stamp()
	w.events = append(w.events, e)
	w.publish(e, watch.Added)
}

func (w *world) setState(state trainer.TrainJobState, reason string) {
	w.story = append(w.story, fmt.Sprintf("%d %s/%s", w.now.Unix()-builders.Epoch.Unix(), state, reason))
	status := &w.job.Status
	status.TimeSpent = trainjob.TimeSpent(status, w.now)
	status.Conditions = nil
	status.Initializing = reason == "Initializing"
	builders.State(state, reason, w.now)(w.job)
	if trainjob.IsFinished(w.job) {
		status.CompletionTime = w.stamp()
	}
	w.publish(w.job, watch.Modified)
}

func (w *world) startPods() {
	attempt := strconv.Itoa(int(w.job.Status.Restarts + 1))
	if w.jobSet == nil {
		w.jobSet = builders.JobSet(w.job)
		w.jobSet.UID += types.UID(attempt)
		w.jobSet.Labels[trainer.LabelAttempt] = attempt
		w.publish(w.jobSet, watch.Added)
		w.event(trainjob.EventJobSetCreated)
	}

	w.addPods()
}

// addPods starts pods until there are as many as the status has.
func (w *world) addPods() {
	for index := len(w.pods); index < int(*w.job.Status.Resources.NumNodes); index++ {
		pod := builders.Pod(w.jobSet, fmt.Sprintf("%s-%d", w.job.Name, w.version))
		pod.CreationTimestamp = *w.stamp()
		pod.Labels[batchv1.JobCompletionIndexAnnotation] = strconv.Itoa(index)
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: *w.stamp()}}
		running := &corev1.ContainerStateRunning{StartedAt: *w.stamp()}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Running: running}}}
		w.pods = append(w.pods, pod)
		w.publish(pod, watch.Added)
	}
}

// stopPods deletes the pods, which take some time to terminate.
func (w *world) stopPods() {
	w.meter.phase = ledger.Stopping
	for _, pod := range w.pods {
		pod.DeletionTimestamp = new(metav1.NewTime(w.now.Add(time.Hour)))
		w.publish(pod, watch.Modified)
	}

	w.wait()
	w.exitPods()
	for _, pod := range w.pods {
		w.publish(pod, watch.Deleted)
	}
	w.pods = nil
}

func (w *world) exitPods() {
	for _, pod := range w.pods {
		if state := &pod.Status.ContainerStatuses[0].State; state.Running != nil {
			*state = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{StartedAt: state.Running.StartedAt, FinishedAt: *w.stamp()}}
			pod.Status.Phase = corev1.PodFailed
			w.publish(pod, watch.Modified)
		}
	}
}

func (w *world) deleteJobSet() {
	w.publish(w.jobSet, watch.Deleted)
	w.jobSet = nil
}

func (w *world) start() {
	w.meter.phase = ledger.Starting
	w.setState(trainer.TrainJobPending, trainer.ReasonWaitingForPods)
	w.attempt = trainer.AttemptRecord{Attempt: w.job.Status.Restarts + 1, StartTime: *w.stamp(), Reason: "Error"}
	w.startPods()
	w.wait()
	if w.random.IntN(4) == 0 {
		w.setState(trainer.TrainJobRunning, "Initializing")
		w.wait()
	}
	if w.job.Status.FirstRunningTime == nil {
		w.job.Status.FirstRunningTime = w.stamp()
	}
	w.setState(trainer.TrainJobRunning, trainer.ReasonPodsReady)
	w.attempt.ReadyTime = w.stamp()
	w.meter.phase = ledger.Training
	w.wait()
	for range w.random.IntN(3) {
		w.train()
	}
}

// train reports progress, with an evaluation at times, and can add a pod.
func (w *world) train() {
	status := &w.job.Status
	report := &trainer.TrainerStatus{LastUpdatedTime: *w.stamp(), ProgressPercentage: new(w.random.Int32N(100))}
	for _, name := range []string{"loss", "eval_loss"}[:1+w.random.IntN(2)] {
		report.Metrics = append(report.Metrics, trainer.Metric{Name: name, Value: fmt.Sprint(w.random.Float64()), Attempt: status.Restarts + 1})
	}
	status.TrainerStatus = results.AddReport(status.TrainerStatus, report, w.now)
	status.LastProgressTime = w.stamp()
	if w.random.IntN(4) == 0 {
		*status.Resources.NumNodes++
	}

	w.publish(w.job, watch.Modified)
	w.addPods()
	w.wait()
}

func (w *world) suspend() {
	w.setState(trainer.TrainJobSuspended, trainer.ReasonSuspended)
	w.event(trainer.ReasonSuspended)
	w.stopPods()
	w.wait()
}

func (w *world) resume() {
	w.job.Status.ResumeTime = w.stamp()
	w.event(trainjob.EventResumed)
	w.start()
}

// crash fails a pod. The TrainJob is Pending while the other pod stops.
func (w *world) crash() {
	w.meter.phase = ledger.Stopping
	w.meter.failures++
	status := &w.job.Status
	status.LastFailure = &trainer.Failure{Reason: "Error", Attempt: status.Restarts + 1, PodName: w.pods[0].Name, FailureTime: *w.stamp()}
	w.setState(trainer.TrainJobPending, trainer.ReasonWaitingForPods)
	w.wait()
	w.attempt.EndTime = *w.stamp()
	status.Attempts = append(status.Attempts, w.attempt)
}

func (w *world) restart() {
	w.crash()
	w.job.Status.Restarts++
	w.setState(trainer.TrainJobPending, trainer.ReasonRestarting)
	w.event(trainjob.EventRestarted)
	w.deleteJobSet()
	w.stopPods()
	w.start()
}

func (w *world) fail() {
	w.crash()
	w.exitPods()
	w.job.Status.State = trainer.TrainJobRunning // The controller does not count a final failure as a restart.
	w.setState(trainer.TrainJobFailed, "FailedJobs")
	w.event(trainjob.EventFailed)
}

func (w *world) complete() {
	w.exitPods()
	if w.random.IntN(2) == 0 {
		result := &results.Result{Metrics: []trainer.Metric{{Name: "eval_loss", Value: "0.21"}}}
		w.job.Status.TrainerStatus = results.WithResult(w.job.Status.TrainerStatus, result, w.attempt.Attempt, *w.stamp())
	}
	w.setState(trainer.TrainJobComplete, "AllJobsCompleted")
	w.event(trainjob.EventCompleted)
}

func (w *world) delete() {
	w.story = append(w.story, "deleted")
	w.isGone = true
	w.publish(w.job, watch.Deleted)
	if trainjob.IsFinished(w.job) {
		w.event(trainjob.EventTTLExpired)
	}
	w.deleteJobSet()
	w.stopPods()
}

// live runs a random life, and reports whether the events outlive it.
func (w *world) live() (eventsRemain bool) {
	w.outageRate = []float64{0, 0.15, 0.4}[w.random.IntN(3)]
	w.setDown(w.random.IntN(8) == 0)
	w.job.Status.FirstStartTime = w.stamp()
	w.start()
	for range w.random.IntN(4) {
		if w.random.IntN(2) == 0 {
			w.restart()
		} else {
			w.suspend()
			w.resume()
		}
	}

	[]func(){w.complete, w.fail, w.suspend, w.wait}[w.random.IntN(4)]()
	w.wait()
	if w.random.IntN(3) > 0 {
		w.outageRate = 0
		w.delete()
	}
	if w.random.IntN(4) == 0 {
		w.events = nil
	}

	w.wait()
	w.setDown(false)
	w.pass(1000 * time.Hour)
	w.flaky.mustRecordWatched(w.upSince, w.now)

	return w.events != nil
}

// record returns the record as a server would serve it, or nil.
func (w *world) record(f *fixture) *history.Record {
	f.mustFlush()
	r, err := f.store.Record(w.t.Context(), w.job.UID)
	if err != nil {
		return nil
	}

	listed := r.Summary
	listed.AdvanceTo(w.now)
	r.AdvanceTo(w.now)
	if listed.QueueSeconds != r.QueueSeconds || listed.RunSeconds != r.RunSeconds {
		w.t.Errorf("the list has %+v, but the record has %+v\n%q", listed, r.Summary, w.story)
	}

	row := r.Timeline(w.now).TrainJob
	queue, run := row.Durations()
	addsUp := r.QueueSeconds == int64(queue.Seconds()) && r.RunSeconds == int64(run.Seconds())
	if !addsUp && row.Total(timeline.PhaseUnobserved) == 0 {
		w.t.Errorf("the spans add up to %v queued and %v running, but the summary is %+v\n%q", queue, run, r.Summary, w.story)
	}

	return r
}

// happened reports whether a span is within a span of the complete record with the same phase.
func (w *world) happened(span timeline.Span, complete *history.Record) bool {
	return slices.ContainsFunc(complete.Timeline(w.now).TrainJob.Spans, func(s timeline.Span) bool {
		return s.Phase == span.Phase && !span.Start.Before(&s.Start) && !s.End.Before(&span.End)
	})
}

// unmarkedDifferences returns the fields in which the API's response for a record differs from that for
// the complete record, although nothing marks them. A new field must be equal until it is listed here.
func unmarkedDifferences(t *testing.T, got, complete *history.Record) []string {
	var gotFields, wantFields map[string]any
	for record, fields := range map[*history.Record]*map[string]any{got: &gotFields, complete: &wantFields} {
		record.TrainJob.ResourceVersion = "" // A deletion changes it.
		text, err := json.Marshal(record)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(text, fields); err != nil {
			t.Fatal(err)
		}
	}

	// The objects of a finished TrainJob can still be deleted during a gap, which changes none of its values.
	hasLaterGap := !got.Finished.IsZero() && !got.Deleted.IsZero()
	isMarked := func(field string) bool {
		switch field {
		case "uncertain", "incomplete", "gpuHoursUncertain", "gaps", "lastSeen": // the marks themselves
			return true
		case "job", "state", "reason", "message", "numNodes", "gpus", "restarts", "progress", "started", "finished", "queueSeconds", "runSeconds":
			return got.Uncertain
		case "runtime", "created": // Only the events remain.
			return got.Uncertain && got.Runtime == ""
		case "deleted", "deletionReason":
			return got.Uncertain || got.DeletionReason == history.DeletionReasonUnknown
		case "transitions", "progressHistory", "jobSet":
			return got.Incomplete
		case "pods", "events":
			return got.Incomplete || hasLaterGap
		case "gpuHours", "gpuSeconds":
			return got.GPUHoursUncertain
		}
		return false
	}

	var differences []string
	for _, field := range slices.AppendSeq(slices.Collect(maps.Keys(gotFields)), maps.Keys(wantFields)) {
		if !isMarked(field) && !reflect.DeepEqual(gotFields[field], wantFields[field]) {
			differences = append(differences, fmt.Sprintf("%s: %v instead of %v", field, gotFields[field], wantFields[field]))
		}
	}
	return differences
}

func TestRandomOutages(t *testing.T) {
	steady := newFixture(t)
	seen := map[string]int{}
	for seed := range uint64(allSeeds) {
		w := newWorld(t, seed, steady, newFixture(t)) // The lives overlap in time, and gaps apply to a whole database.
		eventsRemain := w.live()
		want, got := w.record(w.steady), w.record(w.flaky)
		check := func(ok bool, format string, args ...any) {
			t.Helper()
			if !ok {
				t.Errorf("seed %d: %s\n%q", seed, fmt.Sprintf(format, args...), w.story)
			}
		}

		seen[fmt.Sprintf("other usage: %t", w.expectUsage(t, seed))]++
		check(want.ObservedMark()+want.GPUHoursMark() == "", "a server that stayed up has gaps")
		isRestart := func(s timeline.Span) bool { return s.Phase == timeline.PhaseRestarting }
		check(slices.ContainsFunc(want.Timeline(w.now).TrainJob.Spans, isRestart) == (want.Restarts > 0), "the timeline disagrees on restarts")
		if got == nil {
			check(!eventsRemain, "there is no record, although its events remain")
			continue
		}

		differences := unmarkedDifferences(t, got, want)
		check(len(differences) == 0, "got unmarked values: %q", differences)
		check(got.Mark() == "" || w.isGone, "the summary is marked, although the status confirms it")
		gotMetrics := got.LastMetrics()
		for name, metric := range want.LastMetrics() {
			check(gotMetrics[name] == metric || got.MetricMark(name) != "", "got %s %+v, want %+v", name, gotMetrics[name], metric)
			check(got.MetricMark(name) == "" || got.Uncertain, "%s is marked, although the status has it", name)
			seen[fmt.Sprintf("other metric: %t", gotMetrics[name].Value != metric.Value)]++
		}

		check(got.QueueSeconds <= want.QueueSeconds, "got %d seconds of queue time, want at most %d", got.QueueSeconds, want.QueueSeconds)
		check(got.Restarts <= want.Restarts, "got %d restarts, want at most %d", got.Restarts, want.Restarts)
		check(got.RunSeconds <= want.RunSeconds, "got %d seconds of run time, want at most %d", got.RunSeconds, want.RunSeconds)
		missing := want.GPUHours - got.GPUHours
		check(missing > -1e-6 && (missing < 1e-6 || got.GPUHoursUncertain), "got %v GPU-hours, want %v or a marked lower value",
			got.GPUHours, want.GPUHours)
		for _, span := range got.Timeline(w.now).TrainJob.Spans {
			check(span.Phase == timeline.PhaseUnobserved || w.happened(span, want), "the span %+v is invented", span)
			isWhole := slices.ContainsFunc(want.Timeline(w.now).TrainJob.Spans, func(s timeline.Span) bool {
				return s.Start.Equal(&span.Start) && s.End.Equal(&span.End)
			})
			check(isWhole || got.ObservedMark() != "", "the span %+v is incomplete, but not marked", span)
		}

		hasEvidence := eventsRemain && !want.Finished.IsZero()
		mayBeUnknown := got.State == timeline.StateUnknown && got.Uncertain && !hasEvidence
		check(got.State == want.State || mayBeUnknown, "got state %s, want %s", got.State, want.State)
		check(!hasEvidence || got.Finished.Equal(want.Finished), "got finish time %v, want %v", got.Finished, want.Finished)

		seen[fmt.Sprintf("%s, uncertain: %t", got.State, got.Uncertain)]++
		seen[fmt.Sprintf("other size: %t", got.Nodes != want.Nodes && got.Runtime != "")]++
		seen[fmt.Sprintf("only events: %t", got.Runtime == "")]++
		seen[fmt.Sprintf("other GPU-hours: %t", math.Abs(got.GPUHours-want.GPUHours) > 1e-6)]++
	}

	for _, kind := range []string{
		"Complete, uncertain: true", "Failed, uncertain: true", "Unknown, uncertain: true", "only events: true", "other GPU-hours: true",
		"Deleted, uncertain: true", "other metric: true", "other usage: true", "other size: true",
	} {
		if seen[kind] == 0 {
			t.Errorf("no life ended with %q: %v", kind, seen)
		}
	}
}
