package trainjob

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func podFailure(pod, reason string, second int, opts ...func(*trainer.Failure)) *trainer.Failure {
	f := &trainer.Failure{Pod: pod, Reason: reason, Time: *timeAt(second)}
	for _, opt := range opts {
		opt(f)
	}
	return f
}

func withExitCode(code int32) func(*trainer.Failure) {
	return func(f *trainer.Failure) { f.Container, f.ExitCode = "node", &code }
}

func withSecondAttempt(f *trainer.Failure) { f.Attempt = 1 }

func withRestarts(n int32) builders.JobSetOption {
	return func(js *jobset.JobSet) { js.Status.Restarts = n }
}

func TestRootCause(t *testing.T) {
	type failures = []*trainer.Failure
	var (
		crash       = podFailure("a", trainer.FailureError, 10, withExitCode(1))
		sameSecond  = podFailure("b", trainer.FailureError, 10)
		earlier     = podFailure("c", trainer.FailureError, 9)
		peer        = podFailure("d", trainer.FailurePeerFailed, 8)
		oom         = podFailure("e", trainer.FailureOOMKilled, 11)
		lost        = podFailure("f", trainer.FailureNodeLost, 60)
		evicted     = podFailure("g", trainer.FailureEvicted, 70)
		killed      = podFailure("g", trainer.FailureEvicted, 70, withExitCode(137))
		interrupted = podFailure("g", trainer.FailureEvicted, 70, withExitCode(0))
		hang        = podFailure("", string(trainer.StallNoProgress), 20)
		nextPeer    = podFailure("h", trainer.FailurePeerFailed, 90, withSecondAttempt)
	)
	for name, tc := range map[string]struct {
		recorded         *trainer.Failure
		pods             failures
		created, resumed int
		want             *trainer.Failure
	}{
		"no failure":                                     {},
		"persists after the pods are deleted":            {recorded: crash, want: crash},
		"the earliest failure wins":                      {pods: failures{crash, earlier}, want: earlier},
		"a tie prefers the first pod":                    {pods: failures{crash, sameSecond}, want: crash},
		"a tie prefers the recorded failure":             {recorded: sameSecond, pods: failures{crash, sameSecond}, want: sameSecond},
		"a crash overrides a peer failure":               {recorded: peer, pods: failures{peer, crash}, want: crash},
		"an OOM kill overrides a crash":                  {pods: failures{crash, oom}, want: oom},
		"a lost node takes precedence over pod failures": {recorded: oom, pods: failures{peer, lost}, want: lost},
		"a stall takes precedence over pod failures":     {recorded: hang, pods: failures{crash, evicted}, want: hang},
		"an interruption overrides all others":           {recorded: lost, pods: failures{interrupted}, want: interrupted},
		"the exit code is added later":                   {recorded: evicted, pods: failures{killed}, want: killed},
		"the exit code is not removed":                   {recorded: killed, pods: failures{evicted}, want: killed},
		"a later attempt wins":                           {recorded: lost, pods: failures{nextPeer}, want: nextPeer},
		"a pod from an earlier attempt is ignored":       {recorded: nextPeer, pods: failures{lost}, want: nextPeer},
		"a failure before resume is replaced":            {recorded: lost, pods: failures{killed}, resumed: 65, want: killed},
		"a pod failure before resume is ignored":         {pods: failures{crash}, resumed: 65},
		"a failure from a deleted JobSet is replaced": {
			recorded: podFailure("i", trainer.FailureError, 1, withSecondAttempt), pods: failures{peer}, created: 5, want: peer,
		},
	} {
		t.Run(name, func(t *testing.T) {
			js, status := makeJobSet(), &trainer.TrainJobStatus{LastFailure: tc.recorded, ResumeTime: timeAt(tc.resumed)}
			js.CreationTimestamp = *timeAt(tc.created)
			status.LastFailure = rootCause(status, js, tc.pods)
			expectEqual(t, "cause", tc.want, status.LastFailure)
			expectEqual(t, "cause in the next sync", tc.want, rootCause(status, js, tc.pods))
		})
	}
}

func TestDescribeFailure(t *testing.T) {
	for want, f := range map[string]trainer.Failure{
		`no reports (NoProgress)`:            {Reason: "NoProgress", Message: "no reports"},
		`pod "p" failed with reason Deleted`: {Reason: "Deleted", Pod: "p"},
		`rank 0 (pod "p" on node "n") failed with reason Error and exit code 1 in container "node": ValueError: bad shape`: {
			Reason: "Error", Rank: new(int32(0)), Pod: "p", Node: "n", Container: "node", ExitCode: new(int32(1)),
			Message: "Traceback (most recent call last):\nValueError: bad shape\n==========\n",
		},
	} {
		expectEqual(t, "description", want, DescribeFailure(&f))
	}
}

func TestNextRecovery(t *testing.T) {
	const crashText = `pod "p" failed with reason Error and exit code 1 in container "node"`
	var (
		ready, waiting = makeJobSet(builders.ReadyStatus("train")), makeJobSet(builders.ActiveStatus("train"))
		completed      = copyJobSet(makeJobSet(builders.SucceededStatus("train")),
			builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "Done"))
		failed      = copyJobSet(waiting, builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", "A Job failed."))
		allReady    = PodSummary{Ready: map[string]int32{"train": 4}}
		crash       = podFailure("p", trainer.FailureError, 50, withExitCode(1))
		crashed     = PodSummary{Failures: []*trainer.Failure{crash}}
		interrupted = PodSummary{Failures: []*trainer.Failure{podFailure("p", trainer.FailureEvicted, 50, withExitCode(0))}}
		hang        = &trainer.Failure{Reason: "NoProgress", Message: "no reports", Time: *timeAt(20)}
		first       = &trainer.Attempt{ReadyTime: *timeAt(10)}
		stall       = &trainer.Stall{Reason: trainer.StallNoProgress, Since: *timeAt(20)}
		exceeded    = &trainer.Stall{Reason: trainer.StallNoProgress, Since: *timeAt(20), DeadlineExceeded: true}
		training    = trainer.TrainJobStatus{State: trainer.TrainJobRunning, Attempt: first}
		stalled     = trainer.TrainJobStatus{State: trainer.TrainJobPending, Attempt: first, Stall: stall}
		stopped     = trainer.TrainJobStatus{State: trainer.TrainJobPending, Attempt: first, Stall: exceeded, LastFailure: hang}
	)
	const pending, running = "Pending/WaitingForPods", "Running/PodsReady"
	for name, tc := range map[string]struct {
		status   trainer.TrainJobStatus
		suspend  bool
		observed Observed

		want, message string
		attempt       *trainer.Attempt
		stall         *trainer.Stall
	}{
		"ready pods start an attempt": {
			observed: Observed{JobSet: copyJobSet(ready, withRestarts(2)), Pods: allReady},
			want:     running, attempt: &trainer.Attempt{Restarts: 2, ReadyTime: *timeAt(100)},
		},
		"an attempt does not start before its Jobs": {
			observed: Observed{JobSet: ready, Pods: PodSummary{Ready: allReady.Ready, Start: builders.Time(103)}},
			want:     running, attempt: &trainer.Attempt{ReadyTime: *timeAt(103)},
		},
		"an outdated JobSet status does not start an attempt": {observed: Observed{JobSet: ready}, want: running},
		"an initializer does not start an attempt": {
			observed: Observed{
				JobSet: makeJobSet(builders.ReadyStatus("init"), builders.EmptyStatus("train")),
				Pods:   PodSummary{Ready: map[string]int32{"init": 4}},
			},
			want: running,
		},
		"unready pods do not end the attempt": {status: stalled, observed: Observed{JobSet: waiting}, want: pending, attempt: first, stall: stall},
		"pods are ready again before the JobSet reports it": {
			status: stalled, observed: Observed{JobSet: waiting, Pods: allReady}, want: running, attempt: first, stall: stall,
		},
		"a suspension ends the attempt":       {status: stopped, suspend: true, observed: Observed{JobSet: waiting}, want: "Suspended/Suspended"},
		"a suspended JobSet ends the attempt": {status: stopped, observed: Observed{JobSet: copyJobSet(waiting, builders.RequestSuspend())}, want: pending},
		"a deleted JobSet ends the attempt":   {status: stopped, want: pending},
		"a resumed Job ends the attempt": {
			status:   stopped,
			observed: Observed{JobSet: waiting, Pods: PodSummary{Start: builders.Time(11)}},
			want:     pending,
		},
		"a completed trainer job ends the attempt": {
			status: stopped, observed: Observed{JobSet: makeJobSet(builders.SucceededStatus("train"), builders.ActiveStatus("export"))}, want: running,
		},
		"a restart ends the attempt and reports the cause": {
			status: stopped, observed: Observed{JobSet: copyJobSet(waiting, withRestarts(1))},
			want: pending, message: "Restarting after a failure (attempt 2): no reports (NoProgress). Waiting for the pods",
		},
		"a restart does not report the cause of an earlier restart": {
			status: stopped, observed: Observed{JobSet: copyJobSet(waiting, withRestarts(2))},
			want: pending, message: "Restarting after 2 failures (attempt 3). Waiting for the pods",
		},
		"a crash is reported before the restart": {
			status: training, observed: Observed{JobSet: waiting, Pods: crashed},
			want: pending, message: "Recovering from a failure in attempt 1: " + crashText + ". Waiting for the pods", attempt: first,
		},
		"a Job without pods is reported as recovering": {
			status: training, observed: Observed{JobSet: makeJobSet(builders.EmptyStatus("train")), Pods: crashed},
			want: pending, message: "Recovering from a failure in attempt 1: " + crashText + ". Waiting for the pods to be replaced", attempt: first,
		},
		"a failed JobSet includes the cause": {
			status: training, observed: Observed{JobSet: failed, Pods: crashed},
			want: "Failed/FailedJobs", message: "A Job failed. Cause: " + crashText,
		},
		"a stall within the deadline does not change the reason": {status: stalled, observed: Observed{JobSet: failed}, want: "Failed/FailedJobs"},
		"a stall fails the JobSet": {
			status: stopped, observed: Observed{JobSet: failed},
			want: "Failed/ProgressDeadlineExceeded",
			message: "Training was stalled for more than 60 seconds (progressDeadlineSeconds), " +
				"and the runtime's failure policy does not allow more restarts. Cause: no reports (NoProgress)",
		},
		"a stall in an earlier attempt does not change the reason": {
			status: stopped, observed: Observed{JobSet: copyJobSet(failed, withRestarts(1))}, want: "Failed/FailedJobs",
		},
		"a blocked restart includes the previous failure": {
			status: stopped,
			observed: Observed{
				JobSet:  copyJobSet(waiting, withRestarts(1)),
				Failure: &ReasonError{Reason: trainer.ReasonProgressDeadlineExceeded, Message: "Blocked."},
			},
			want: "Failed/ProgressDeadlineExceeded", message: "Blocked. Cause: no reports (NoProgress)",
		},
		"completion takes precedence over a stall": {status: stopped, observed: Observed{JobSet: completed}, want: "Complete/AllJobsCompleted"},
		"an interrupted attempt fails the TrainJob": {
			status: training, observed: Observed{JobSet: completed, Pods: interrupted},
			want: "Failed/PodDisrupted", message: "Training was interrupted, but the JobSet completed",
		},
		"an interruption in an earlier attempt does not prevent completion": {
			status: training, observed: Observed{JobSet: copyJobSet(completed, withRestarts(1)), Pods: interrupted}, want: "Complete/AllJobsCompleted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			job := newJob(builders.Suspend(tc.suspend))
			job.Spec.ProgressDeadlineSeconds, job.Status = new(int32(60)), tc.status
			next := Next(job, tc.observed, builders.Time(100))
			expectEqual(t, "state", tc.want, formatState(next))
			expectEqual(t, "attempt", tc.attempt, next.Attempt)
			expectEqual(t, "stall", tc.stall, next.Stall)
			if !strings.HasPrefix(next.Message, tc.message) {
				t.Errorf("Got message %q, want it to start with %q", next.Message, tc.message)
			}
			job.Status = *next
			expectEqual(t, "status in the next sync", next, Next(job, tc.observed, builders.Time(200)))
		})
	}
}

func TestPodCacheIsStale(t *testing.T) {
	ready, failed := makeJobSet(builders.ReadyStatus("train")), copyJobSet(makeJobSet(), builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", ""))
	active := PodSummary{Active: sets.New("train")}
	crashed := PodSummary{Active: active.Active, Failures: []*trainer.Failure{podFailure("p", "Error", 1)}}
	for name, tc := range map[string]struct {
		observed Observed
		want     bool
	}{
		"JobSet ready, cached pods not ready": {observed: Observed{JobSet: ready, Pods: active}, want: true},
		"a restart is reported immediately":   {observed: Observed{JobSet: copyJobSet(ready, withRestarts(1)), Pods: active}},
		"the pods are starting":               {observed: Observed{JobSet: makeJobSet(builders.ActiveStatus("train")), Pods: active}},
		"the pods are ready": {
			observed: Observed{JobSet: ready, Pods: PodSummary{Active: active.Active, Ready: map[string]int32{"train": 4}}},
		},
		"JobSet failed, cached pods active": {observed: Observed{JobSet: failed, Pods: active}, want: true},
		"cause is from an earlier attempt":  {observed: Observed{JobSet: copyJobSet(failed, withRestarts(1)), Pods: crashed}, want: true},
		"the cause is known":                {observed: Observed{JobSet: failed, Pods: crashed}},
		"JobSet failed, no active pods":     {observed: Observed{JobSet: failed}},
		"the JobSet has completed": {
			observed: Observed{JobSet: copyJobSet(makeJobSet(), builders.MarkFinished(jobset.JobSetCompleted, "Done", "")), Pods: active},
		},
	} {
		expectEqual(t, name, tc.want, PodCacheIsStale(newJob(), Next(newJob(), tc.observed, builders.Time(2)), tc.observed))
	}
}

func TestProgressDeadline(t *testing.T) {
	own := newJob()
	own.Spec.ProgressDeadlineSeconds = new(int32(60))
	policy := &trainer.RunPolicy{ProgressDeadlineSeconds: new(int32(900))}
	expectEqual(t, "no deadline", 0, ProgressDeadline(newJob()))
	expectEqual(t, "the runtime's deadline", 15*time.Minute, ProgressDeadline(WithRunPolicy(newJob(), policy)))
	expectEqual(t, "the TrainJob's deadline", time.Minute, ProgressDeadline(WithRunPolicy(own, policy)))
}

func TestTimeSpent(t *testing.T) {
	for name, tc := range map[string]struct {
		status trainer.TrainJobStatus
		now    int
		want   trainer.TimeSpent
	}{
		"pending": {trainer.TrainJobStatus{State: trainer.TrainJobPending}, 15, trainer.TimeSpent{PendingSeconds: 15, LastUpdateTime: *timeAt(15)}},
		"suspended": {
			trainer.TrainJobStatus{State: trainer.TrainJobSuspended}, 15,
			trainer.TimeSpent{PendingSeconds: 10, SuspendedSeconds: 5, LastUpdateTime: *timeAt(15)},
		},
		"running": {
			trainer.TrainJobStatus{State: trainer.TrainJobRunning}, 15,
			trainer.TimeSpent{PendingSeconds: 10, RunningSeconds: 5, GPUSeconds: 80, LastUpdateTime: *timeAt(15)},
		},
		"stalled": {
			trainer.TrainJobStatus{State: trainer.TrainJobPending, Stall: &trainer.Stall{}}, 15,
			trainer.TimeSpent{PendingSeconds: 10, StalledSeconds: 5, GPUSeconds: 80, LastUpdateTime: *timeAt(15)},
		},
		"finished": {
			trainer.TrainJobStatus{State: trainer.TrainJobComplete, CompletionTime: timeAt(10)}, 15,
			trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: *timeAt(10)},
		},
		"clock is behind": {trainer.TrainJobStatus{State: trainer.TrainJobRunning}, 5, trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: *timeAt(10)}},
	} {
		t.Run(name, func(t *testing.T) {
			tc.status.Nodes, tc.status.GPUsPerNode = new(int32(2)), 8
			tc.status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: *timeAt(10)}
			expectEqual(t, "timeSpent", &tc.want, TimeSpent(&tc.status, builders.Time(tc.now)))
			expectEqual(t, "argument", &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: *timeAt(10)}, tc.status.TimeSpent)
		})
	}

	t.Run("adds up to the age of a TrainJob", func(t *testing.T) {
		job, ready := newJob(builders.Suspend(true)), Observed{JobSet: makeJobSet(builders.ReadyStatus("train"))}
		// Sub-second rounding errors must not accumulate.
		now := func(second int) time.Time { return builders.Time(second).Add(900 * time.Millisecond) }
		job.Status = *Next(job, Observed{Nodes: new(int32(2)), GPUsPerNode: new(int32(8))}, now(1))
		job.Spec.Suspend = new(false)
		job.Status = *Next(job, Observed{JobSet: makeJobSet(builders.ActiveStatus("train"))}, now(10))
		job.Status = *Next(job, ready, now(30))
		setStall := func(stall *trainer.Stall, second int) {
			next := job.Status
			next.Stall = stall
			next.TimeSpent = NextTimeSpent(job, &next, now(second))
			job.Status = next
		}
		setStall(&trainer.Stall{Since: *timeAt(100)}, 130)
		setStall(nil, 140)
		ready.Nodes = new(int32(4))
		job.Status = *Next(job, ready, now(150))
		job.Status = *Next(job, Observed{Failure: errDeadline}, now(200))
		expectEqual(t, "timeSpent", &trainer.TimeSpent{
			SuspendedSeconds: 10,
			PendingSeconds:   20,
			RunningSeconds:   130,
			StalledSeconds:   40,
			GPUSeconds:       120*16 + 50*32,
			LastUpdateTime:   *timeAt(200),
		}, TimeSpent(&job.Status, now(1000)))
	})

	t.Run("is not set for an external runtime", func(t *testing.T) {
		next := Next(newJob(builders.ExternalRuntime("example.com", "Slurm", "big")), Observed{}, builders.Time(5))
		expectEqual(t, "timeSpent", nil, TimeSpent(next, builders.Time(10)))
	})
}
