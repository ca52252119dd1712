package lifecycle

import (
	"fmt"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/builders"
	ct "github.com/trainjob/controller/test/controllertest"
)

// reportDelay is the MaxReportDelay used in these tests.
const reportDelay = 25 * time.Second

func timeAt(second int) metav1.Time { return metav1.NewTime(builders.Time(second)) }

// trainingJob returns a TrainJob with a progress deadline of 60 seconds that has been Running since t=10s.
func trainingJob(opts ...builders.TrainJobOption) *trainer.TrainJob {
	return builders.TrainJob("a", slices.Insert(opts, 0, func(job *trainer.TrainJob) {
		builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10))(job)
		job.Spec.ProgressDeadlineSeconds = new(int32(60))
		job.Status.Attempt = &trainer.Attempt{ReadyTime: timeAt(10)}
		job.Status.TimeSpent = &trainer.TimeSpent{LastUpdateTime: timeAt(10)}
	})...)
}

func withLastProgressTime(second int) builders.TrainJobOption {
	return func(job *trainer.TrainJob) { job.Status.LastProgressTime = new(timeAt(second)) }
}

func withPendingState(second int) builders.TrainJobOption {
	return builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Time(second))
}

// withTwoRanks configures a JobSet with a replicated job named "node" that runs two trainer pods.
func withTwoRanks(js *jobset.JobSet) {
	js.Spec.ReplicatedJobs = builders.PlainSpec().Template.Spec.ReplicatedJobs
	js.Spec.ReplicatedJobs[0].Template.Spec.Parallelism = new(int32(2))
}

func withPodNotReady(pod *corev1.Pod) { pod.Status.Conditions = nil }

func withLostNode(pod *corev1.Pod) {
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionFalse},
		{Type: corev1.ContainersReady, Status: corev1.ConditionTrue},
	}
}

func withJobFailure(job *batchv1.Job) {
	job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue, LastTransitionTime: timeAt(100)}}
}

// inputOption modifies the result of newInput.
type inputOption = func(*testInput)

// testInput holds the arguments of newStallInput and evaluateStall.
type testInput struct {
	job      *trainer.TrainJob
	jobSet   *jobset.JobSet
	children podinfo.Children
	server   ProgressServerState
}

// newInput returns the input for trainingJob, with one Job and no pods.
func newInput(now int, opts ...inputOption) (stallInput, ProgressServerState) {
	in := testInput{job: trainingJob(), server: ProgressServerState{AvailableSince: builders.Epoch, MaxReportDelay: reportDelay}}
	in.jobSet = builders.JobSet(in.job, withTwoRanks)
	withJob()(&in)
	for _, opt := range opts {
		opt(&in)
	}
	return newStallInput(in.job, in.jobSet, in.children, builders.Time(now)), in.server
}

func withTrainJob(opt builders.TrainJobOption) inputOption {
	return func(in *testInput) { opt(in.job) }
}

func withJob(opts ...func(*batchv1.Job)) inputOption {
	return func(in *testInput) {
		in.children.Jobs = []*podinfo.Job{podinfo.FromJob(builders.Job(in.jobSet, "node", opts...))}
	}
}

func withPod(name string, opts ...builders.PodOption) inputOption {
	return func(in *testInput) {
		in.children.Pods = append(in.children.Pods, podinfo.FromPod(builders.Pod(in.jobSet, name, opts...)))
	}
}

func withStall(stall trainer.Stall) inputOption {
	return func(in *testInput) { in.job.Status.Stall = &stall }
}

func withFailure(failure trainer.Failure) inputOption {
	return func(in *testInput) { in.job.Status.LastFailure = &failure }
}

func withRestart(in *testInput) { in.jobSet.Status.Restarts++ }

func TestEvaluateStall(t *testing.T) {
	type options = []inputOption
	var (
		noProgress = withTrainJob(withLastProgressTime(100))
		pending    = withTrainJob(withPendingState(100))
		stuck      = withPod("p1", builders.MarkTerminating(builders.Time(130)))
		succeeded  = builders.Phase(corev1.PodSucceeded)
		noDeadline = func(in *testInput) { in.job.Spec.ProgressDeadlineSeconds = nil }
		noAttempt  = func(in *testInput) { in.job.Status.Attempt = nil }
		outage     = func(in *testInput) { in.server.AvailableSince = builders.Time(180) }
		failed     = func(reason string, second int) inputOption {
			return withFailure(trainer.Failure{Reason: reason, Pod: "p0", Time: timeAt(second)})
		}
	)
	for name, tc := range map[string]struct {
		now  int
		opts options
		// stall has the format "<reason> since <seconds>", followed by "!" if the deadline is exceeded. cause and
		// blocked have the format "<reason> <pod>".
		stall, message, cause, blocked string
		requeueSeconds                 int
	}{
		"progress was never reported":                 {now: 9999},
		"no progress for less than half the deadline": {now: 154, opts: options{noProgress}, requeueSeconds: 1},
		"no progress without a deadline":              {now: 9999, opts: options{noProgress, noDeadline}},
		"no progress before pods are ready":           {now: 9999, opts: options{noProgress, pending, noAttempt}},
		"progress server disabled":                    {now: 9999, opts: options{noProgress, func(in *testInput) { in.server = ProgressServerState{} }}},
		"attempt started before CA rotation": {
			now:  9999,
			opts: options{noProgress, func(in *testInput) { in.server.CACreationTime = builders.Time(11) }},
		},
		"no progress for half the deadline": {
			now: 155, opts: options{noProgress}, stall: "NoProgress since 100", requeueSeconds: 30,
			message: "Training is stalled: the training code has not reported progress since 2026-03-01T12:01:40Z",
		},
		"no progress for the full deadline": {now: 185, opts: options{noProgress}, stall: "NoProgress since 100!", cause: "NoProgress "},
		"no progress since the attempt started": {
			now:            65,
			opts:           options{withTrainJob(withLastProgressTime(1))},
			stall:          "NoProgress since 10",
			requeueSeconds: 30,
		},
		"no progress during an outage": {now: 185, opts: options{noProgress, outage}, requeueSeconds: 50},
		"an outage postpones a reported stall": {
			now: 185, opts: options{noProgress, outage, withStall(trainer.Stall{Reason: trainer.StallNoProgress, Since: timeAt(100)})},
			stall: "NoProgress since 100", requeueSeconds: 80,
		},
		"a progress report clears the stall": {
			now: 160, opts: options{withTrainJob(withLastProgressTime(160)), withStall(trainer.Stall{Reason: trainer.StallNoProgress, Since: timeAt(100)})},
			requeueSeconds: 55,
		},
		"a stall is not cleared after the deadline is exceeded": {
			now: 190,
			opts: options{
				withTrainJob(withLastProgressTime(190)),
				withStall(trainer.Stall{Reason: trainer.StallNoProgress, Since: timeAt(100), DeadlineExceeded: true}),
			},
			stall: "NoProgress since 100!",
		},
		"all ranks have succeeded": {now: 185, opts: options{noProgress, withPod("p0", succeeded), withPod("p1", succeeded)}},
		"one rank has succeeded": {
			now: 185, opts: options{noProgress, withPod("p0", succeeded), withPod("p1")}, stall: "NoProgress since 100!", cause: "NoProgress ",
		},

		"pods are still starting":                        {now: 9999, opts: options{pending, noAttempt, withPod("p0", withPodNotReady)}},
		"pods not ready for less than half the deadline": {now: 129, opts: options{pending}, requeueSeconds: 1},
		"missing pods": {
			now: 130, opts: options{pending, withPod("p0")}, stall: "PodsNotReady since 100", requeueSeconds: 30,
			message: "Training is stalled: some training pods are missing",
		},
		"pods not ready for the full deadline": {
			now: 160, opts: options{pending, withPod("p0"), withPod("p2", withPodNotReady), withPod("p1", withPodNotReady)},
			stall: "PodsNotReady since 100!", cause: "PodsNotReady p1",
			message: `Training is stalled because of pod "p1" on node "node-p1": the pod is not ready`,
		},
		"pods not ready during an outage": {now: 185, opts: options{pending, noProgress, outage}, stall: "PodsNotReady since 100!", cause: "PodsNotReady "},
		"pods not ready after progress stopped": {
			now: 185, opts: options{noProgress, withTrainJob(withPendingState(180))}, stall: "PodsNotReady since 100!", cause: "PodsNotReady ",
		},
		"pods not ready and no deadline set":   {now: 399, opts: options{pending, noDeadline}, requeueSeconds: 1},
		"stall is reported without a deadline": {now: 9999, opts: options{pending, noDeadline}, stall: "PodsNotReady since 100"},
		"a pod on a lost node takes precedence over other unready pods": {
			now: 160, opts: options{pending, withPod("p0", withPodNotReady), withPod("p1", withLostNode), withPod("p2", withPodNotReady)},
			stall: "NodeLost since 100!", cause: "NodeLost p1",
		},
		"message is stable when the pod changes": {
			now: 140,
			opts: options{
				pending,
				withPod("p0", withPodNotReady),
				withStall(trainer.Stall{Reason: trainer.StallPodsNotReady, Since: timeAt(100), Message: "p1"}),
			},
			stall: "PodsNotReady since 100", message: "p1", requeueSeconds: 20,
		},

		"a recent crash is kept as the last failure": {now: 160, opts: options{pending, failed("OOMKilled", 98)}, stall: "PodsNotReady since 100!"},
		"an old crash is not reported as the cause of the stall": {
			now: 160, opts: options{pending, failed("Error", 20)}, stall: "PodsNotReady since 100!", cause: "PodsNotReady ",
		},
		"a peer failure is not reported as the cause of the stall": {
			now: 160, opts: options{pending, failed("PeerFailed", 98)}, stall: "PodsNotReady since 100!", cause: "PodsNotReady ",
		},
		"NodeLost overrides an earlier crash as the last failure": {
			now: 160, opts: options{pending, failed("Error", 98), withPod("p1", withLostNode)}, stall: "NodeLost since 100!", cause: "NodeLost p1",
		},

		"a pod blocks the restart": {
			now: 189, opts: options{pending, noAttempt, stuck, withRestart}, stall: "PodsNotReady since 130", requeueSeconds: 1,
			message: `Training is stalled because of pod "p1" on node "node-p1": ` +
				"the pod is stuck terminating; check its node and its finalizers",
		},
		"a pod blocks the restart until the deadline is exceeded": {
			now: 190, opts: options{pending, noAttempt, stuck, withRestart}, stall: "PodsNotReady since 130", blocked: "PodsNotReady p1",
		},
		"a terminating pod blocks Job failure": {
			now: 190, opts: options{pending, stuck, withJob(withJobFailure), failed("Error", 20)},
			stall: "PodsNotReady since 100!", blocked: "PodsNotReady p1",
		},
		"terminating pod of a deleted Job": {now: 9999, opts: options{pending, noAttempt, stuck, withRestart, withJob()}},
		"terminating pod of a healthy Job": {now: 9999, opts: options{pending, noAttempt, stuck}},
	} {
		t.Run(name, func(t *testing.T) {
			in, server := newInput(tc.now, tc.opts...)
			result := evaluateStall(in, server)
			var stall string
			if s := result.stall; s != nil {
				stall = fmt.Sprintf("%s since %.0f%s", s.Reason, s.Since.Sub(builders.Epoch).Seconds(), map[bool]string{true: "!"}[s.DeadlineExceeded])
				if tc.message != "" {
					ct.Expect(t, "message", tc.message, s.Message)
				}
			}
			describe := func(f *trainer.Failure) string {
				if f == nil {
					return ""
				}
				return f.Reason + " " + f.Pod
			}
			ct.Expect(t, "stall", tc.stall, stall)
			ct.Expect(t, "cause", tc.cause, describe(result.cause))
			ct.Expect(t, "blocking pod", tc.blocked, describe(result.blocked))
			ct.Expect(t, "requeue delay", time.Duration(tc.requeueSeconds)*time.Second, result.requeueAfter)

			in.job.Status.Stall = result.stall
			ct.Expect(t, "stall after reevaluation", result.stall, evaluateStall(in, server).stall)
		})
	}
}

func TestGetJobsToFail(t *testing.T) {
	type options = []inputOption
	evicted := func(replicatedJob string, exitCode int32) inputOption {
		return withFailure(trainer.Failure{Reason: trainer.FailureEvicted, ReplicatedJob: replicatedJob, ExitCode: &exitCode, Time: timeAt(100)})
	}
	otherJob := func(name string) inputOption {
		return func(in *testInput) {
			in.jobSet.Spec.ReplicatedJobs = append(in.jobSet.Spec.ReplicatedJobs, builders.ReplicatedJob(name, ""))
			in.children.Jobs = append(in.children.Jobs, podinfo.FromJob(builders.Job(in.jobSet, name)))
		}
	}
	var (
		exceeded     = withStall(trainer.Stall{DeadlineExceeded: true})
		waitsForPods = withJob(func(job *batchv1.Job) { job.Spec.PodReplacementPolicy = new(batchv1.Failed) })
		lost         = withPod("p", withLostNode, builders.MarkTerminating(builders.Time(200)))
		node         = []string{"node"}
	)
	for name, tc := range map[string]struct {
		opts options
		want []string
	}{
		"healthy":                       {},
		"stalled":                       {opts: options{withStall(trainer.Stall{})}},
		"deadline exceeded":             {opts: options{exceeded}, want: node},
		"only training Jobs are failed": {opts: options{exceeded, otherJob("launcher"), otherJob("tensorboard")}, want: []string{"node", "launcher"}},
		"Job already has a deadline":    {opts: options{exceeded, withJob(func(job *batchv1.Job) { job.Spec.ActiveDeadlineSeconds = new(int64(1)) })}},
		"already failing":               {opts: options{exceeded, withJob(withJobFailure)}},
		"suspended":                     {opts: options{exceeded, withJob(func(job *batchv1.Job) { job.Spec.Suspend = new(true) })}},
		"being deleted":                 {opts: options{exceeded, withJob(func(job *batchv1.Job) { job.DeletionTimestamp = new(timeAt(1)) })}},

		"evicted with exit code 0":       {opts: options{evicted("node", 0)}, want: node},
		"evicted with another exit code": {opts: options{evicted("node", 143)}},
		"evicted in an earlier attempt":  {opts: options{evicted("node", 0), withRestart, withJob()}},
		"evicted before resume":          {opts: options{evicted("node", 0), func(in *testInput) { in.job.Status.ResumeTime = new(timeAt(150)) }}},
		"evicted initializer":            {opts: options{evicted("dataset", 0), otherJob("dataset")}, want: []string{"node", "dataset"}},

		"the Job waits for a lost pod":         {opts: options{waitsForPods, lost}, want: node},
		"the Job replaces a lost pod":          {opts: options{lost}},
		"lost pod within its grace period":     {opts: options{waitsForPods, withPod("p", withLostNode, builders.MarkTerminating(builders.Time(201)))}},
		"deleted pod exceeds its grace period": {opts: options{waitsForPods, withPod("p", builders.MarkTerminating(builders.Time(200)))}},
		"lost pod of an elastic TrainJob": {
			opts: options{waitsForPods, lost, func(in *testInput) { in.job.Status.Elastic = &trainer.ElasticStatus{} }},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			in, _ := newInput(200, tc.opts...)
			for _, job := range getJobsToFail(in) {
				got = append(got, job.ReplicatedJob)
			}
			ct.Expect(t, "Jobs", tc.want, got)
		})
	}
}
