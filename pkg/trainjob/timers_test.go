package trainjob

import (
	"math"
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// TestDeadline evaluates TrainJobs with a 30-second deadline at t=100s.
func TestDeadline(t *testing.T) {
	const none = -1
	type opts = []builders.TrainJobOption
	pending := withState(trainer.TrainJobPending, trainer.ReasonWaitingForPods, 1)
	resumed := func(second int) builders.TrainJobOption {
		return func(job *trainer.TrainJob) { job.Status.ResumeTime = timeAt(second) }
	}
	noSpec := func(job *trainer.TrainJob) { job.Spec.ActiveDeadlineSeconds = nil }
	recorded := func(job *trainer.TrainJob) {
		job.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(100))}
	}
	countsFrom := func(from trainer.DeadlineFrom) builders.TrainJobOption {
		return func(job *trainer.TrainJob) {
			job.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(30)), ActiveDeadlineFrom: from}
		}
	}
	createdInTheFuture := func(job *trainer.TrainJob) { job.CreationTimestamp = *timeAt(110) }
	for name, tc := range map[string]struct {
		opts                     opts
		fromCreation, fromResume int
	}{
		"new":                                 {nil, 30, 30},
		"no deadline":                         {opts{noSpec}, none, none},
		"deadline removed from the spec":      {opts{noSpec, recorded}, 100, 100},
		"finished":                            {opts{withCondition("Complete", "True", 1)}, none, none},
		"very large deadline":                 {opts{builders.Deadline(math.MaxInt64)}, 1 << 32, 1 << 32},
		"negative deadline":                   {opts{builders.Deadline(math.MinInt64)}, 0, 0},
		"suspended":                           {opts{builders.Suspend(true)}, 30, none},
		"resume recorded":                     {opts{pending, resumed(80)}, 30, 110},
		"resume not recorded yet":             {opts{withState(trainer.TrainJobSuspended, "Suspended", 50), resumed(20)}, 30, 130},
		"Suspended state without condition":   {opts{func(job *trainer.TrainJob) { job.Status.State = trainer.TrainJobSuspended }}, 30, 130},
		"suspended by Kubeflow Trainer":       {opts{withCondition("Suspended", "True", 5)}, 130, 130},
		"queued under Kubeflow Trainer":       {opts{withCondition("Suspended", "True", 5), builders.Suspend(true)}, none, none},
		"recorded as counting from creation":  {opts{pending, resumed(80), countsFrom(trainer.DeadlineFromCreation)}, 30, 30},
		"recorded as counting from resume":    {opts{pending, resumed(80), countsFrom(trainer.DeadlineFromResume)}, 110, 110},
		"resumed by Kubeflow Trainer":         {opts{withCondition("Suspended", "False", 20), builders.Generation(2)}, 50, 50},
		"resume time before creation":         {opts{pending, resumed(-50)}, 30, 30},
		"resumed before the first sync":       {opts{builders.Generation(2)}, 30, 130},
		"resumed with a skewed clock":         {opts{builders.Generation(2), createdInTheFuture}, 140, 130},
		"deleted before the first sync":       {opts{builders.Generation(2), builders.MarkDeleted()}, 30, 30},
		"resumed and deleted":                 {opts{builders.Generation(3), builders.MarkDeleted()}, 30, 130},
		"suspended and resumed between syncs": {opts{builders.Generation(3), pending}, 30, 30},
	} {
		t.Run(name, func(t *testing.T) {
			job, now := newJob(append(opts{builders.Deadline(30)}, tc.opts...)...), builders.Time(100)
			for from, want := range map[trainer.DeadlineFrom]int{
				"": tc.fromCreation, trainer.DeadlineFromCreation: tc.fromCreation, trainer.DeadlineFromResume: tc.fromResume,
			} {
				got := none
				if deadline, ok := Deadline(job, from, now); ok {
					got = int(deadline.Sub(builders.Epoch) / time.Second)
				}
				expectEqual(t, "deadline from "+string(from), want, got)
				expectEqual(t, "exceeded from "+string(from), want != none && want <= 100, DeadlineExceeded(job, from, now))
			}
		})
	}
}

func TestTTLExpired(t *testing.T) {
	finished := withCondition("Failed", "True", 10)
	for name, tc := range map[string]struct {
		job    *trainer.TrainJob
		second int
		want   bool
	}{
		"no TTL":         {newJob(finished), 1000, false},
		"unfinished":     {newJob(builders.TTL(0)), 1000, false},
		"zero TTL":       {newJob(builders.TTL(0), finished), 10, true},
		"not expired":    {newJob(builders.TTL(60), finished), 69, false},
		"expired":        {newJob(builders.TTL(60), finished), 70, true},
		"very large TTL": {newJob(builders.TTL(math.MaxInt32), finished), 1000, false},
	} {
		expectEqual(t, name, tc.want, TTLExpired(tc.job, builders.Time(tc.second)))
	}
}

func TestWithRunPolicy(t *testing.T) {
	limits := func(ttl int32, deadline int64) trainer.LifecycleLimits {
		return trainer.LifecycleLimits{TTLSecondsAfterFinished: &ttl, ActiveDeadlineSeconds: &deadline}
	}
	policy := &trainer.RunPolicy{TTLSecondsAfterFinished: new(int32(1)), ActiveDeadlineSeconds: new(int64(2))}
	withSnapshot := newJob(func(job *trainer.TrainJob) { job.Status.RuntimeSnapshot = &trainer.RuntimeSnapshotReference{} })
	expectEqual(t, "limits with a zero TTL", limits(0, 2), Limits(WithRunPolicy(newJob(builders.TTL(0)), policy)))
	expectEqual(t, "limits with a deadline", limits(1, 9), Limits(WithRunPolicy(newJob(builders.Deadline(9)), policy)))
	expectEqual(t, "limits after the first snapshot", trainer.LifecycleLimits{}, Limits(WithRunPolicy(withSnapshot, policy)))
}

func TestProgressDeadline(t *testing.T) {
	own := newJob()
	own.Spec.ProgressDeadlineSeconds = new(int32(60))
	policy := &trainer.RunPolicy{ProgressDeadlineSeconds: new(int32(900))}
	expectEqual(t, "no deadline", 0, ProgressDeadline(newJob()))
	expectEqual(t, "the runtime's deadline", 15*time.Minute, ProgressDeadline(WithRunPolicy(newJob(), policy)))
	expectEqual(t, "the TrainJob's deadline", time.Minute, ProgressDeadline(WithRunPolicy(own, policy)))
}

func TestBackoffLimit(t *testing.T) {
	limit := func(spec, recorded *int32) *int32 {
		job := newJob()
		job.Spec.BackoffLimit, job.Status.Lifecycle = spec, &trainer.LifecycleLimits{BackoffLimit: recorded}
		return Limits(job).BackoffLimit
	}
	three, five := new(int32(3)), new(int32(5))
	expectEqual(t, "changed limit", five, limit(five, three))
	expectEqual(t, "omitted limit", three, limit(nil, three))
	expectEqual(t, "limit added later", nil, limit(five, nil))
}
