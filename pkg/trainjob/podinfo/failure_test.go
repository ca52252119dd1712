package podinfo

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestGetPodFailure(t *testing.T) {
	stamp := func(second int) string { return builders.Time(second).Format(`"2006-01-02T15:04:05Z"`) }
	terminated := func(code, second int, more string) string {
		return fmt.Sprintf(`{terminated: {exitCode: %d, finishedAt: %s, %s}}`, code, stamp(second), more)
	}
	exited := func(code, second int, more string) string {
		return `containerStatuses: [{name: node, state: ` + terminated(code, second, more) + `}]`
	}
	disrupted := func(reason, more string) string {
		const format = `conditions: [{type: DisruptionTarget, status: "True", reason: %s, message: why, lastTransitionTime: %s}, %s]`
		return fmt.Sprintf(format, reason, stamp(10), more)
	}
	failure := func(reason, message string, second int) *trainer.Failure {
		return &trainer.Failure{Reason: reason, Message: message, Time: metav1.NewTime(builders.Time(second))}
	}
	exit := func(container string, code int32, f *trainer.Failure) *trainer.Failure {
		f.Container, f.ExitCode = container, &code
		return f
	}
	const (
		never    = `restartPolicy: Never`
		nodeLost = `{type: Ready, status: "False"}, {type: ContainersReady, status: "True"}`
		gated    = `{type: Ready, status: "False", reason: ReadinessGatesNotReady}, {type: ContainersReady, status: "True"}`
		gloo     = "RuntimeError: [../third_party/gloo/gloo/transport/tcp/pair.cc:534] Connection closed by peer"
	)
	var (
		deletedAt10 = `deletionTimestamp: ` + stamp(40) + `, deletionGracePeriodSeconds: 30`
		removedAt13 = `deletionTimestamp: ` + stamp(13) + `, deletionGracePeriodSeconds: 0`
		restarted   = `containerStatuses: [{name: node, state: {running: {}}, lastState: ` + terminated(1, 5, "") + `}]`
		longLog     = strings.Repeat("€", 1000)
	)
	for name, tc := range map[string]struct {
		metadata, spec, status string
		preflight              *Report
		want                   *trainer.Failure
	}{
		"running":   {status: `phase: Running`},
		"succeeded": {status: `phase: Succeeded, ` + exited(0, 5, "")},
		"crashed": {
			status: `phase: Failed, ` + exited(1, 5, `reason: Error, message: "ValueError: x\n"`),
			want:   exit("node", 1, failure("Error", "ValueError: x", 5)),
		},
		"container restarted in place": {status: restarted, want: exit("node", 1, failure("Error", "", 5))},
		"invalid reason":               {status: exited(1, 5, `reason: "not a reason"`), want: exit("node", 1, failure("Error", "", 5))},
		"long message is truncated to a valid UTF-8 suffix": {
			status: exited(1, 5, `message: `+longLog+`end`),
			want:   exit("node", 1, failure("Error", strings.Repeat("€", 681)+"end", 5)),
		},
		"reports the container that failed first": {
			status: `containerStatuses: [{name: a, state: ` + terminated(1, 6, "") + `}, {name: b, state: ` + terminated(2, 5, "") + `}]`,
			want:   exit("b", 2, failure("Error", "", 5)),
		},
		"out of memory with a limit": {
			spec:   `containers: [{name: node, resources: {limits: {memory: 2Gi}}}, {name: other, resources: {limits: {memory: 1Gi}}}]`,
			status: exited(137, 5, `reason: OOMKilled`),
			want:   exit("node", 137, failure("OOMKilled", "the container's memory limit is 2Gi", 5)),
		},
		"out of memory without a limit": {
			status: exited(137, 5, `reason: OOMKilled`),
			want:   exit("node", 137, failure("OOMKilled", "the node or the pod ran out of memory", 5)),
		},
		"peer disconnected": {status: exited(1, 5, `message: "`+gloo+`"`), want: exit("node", 1, failure("PeerFailed", gloo, 5))},

		"init container that is being retried": {status: `phase: Pending, initContainerStatuses: [{name: init, state: ` + terminated(1, 5, "") + `}]`},
		"init container in a crash loop": {
			status: `initContainerStatuses: [{name: init, state: {waiting: {reason: CrashLoopBackOff}}, lastState: ` + terminated(1, 5, "") + `}]`,
			want:   exit("init", 1, failure("Error", "", 5)),
		},
		"preflight check": {
			status:    `phase: Failed, initContainerStatuses: [{name: preflight, state: ` + terminated(21, 5, "") + `}]`,
			preflight: &Report{Reason: "BadGPU", Message: "ECC errors"},
			want:      exit("preflight", 21, failure("BadGPU", "ECC errors", 5)),
		},
		"killed sidecar": {
			spec:   `initContainers: [{name: proxy, restartPolicy: Always}]`,
			status: `phase: Failed, initContainerStatuses: [{name: proxy, state: ` + terminated(137, 4, "") + `}], ` + exited(1, 5, ""),
			want:   exit("node", 1, failure("Error", "", 5)),
		},

		"DisruptionTarget set without deletion": {status: disrupted("EvictionByEvictionAPI", "")},
		"evicted and terminating": {
			metadata: deletedAt10,
			status:   disrupted("EvictionByEvictionAPI", ""),
			want:     failure("Evicted", "why", 10),
		},
		"evicted and exited with code 0": {
			metadata: removedAt13,
			status:   `phase: Succeeded, ` + disrupted("EvictionByEvictionAPI", "") + `, ` + exited(0, 12, ""),
			want:     exit("node", 0, failure("Evicted", "why", 10)),
		},
		"evicted after it succeeded": {
			metadata: deletedAt10,
			status:   `phase: Succeeded, ` + disrupted("EvictionByEvictionAPI", "") + `, ` + exited(0, 9, ""),
		},
		"evicted after it crashed": {
			metadata: removedAt13,
			spec:     never,
			status:   disrupted("EvictionByEvictionAPI", "") + `, ` + exited(1, 9, ""),
			want:     exit("node", 1, failure("Error", "", 9)),
		},
		"evicted after a restart in place": {
			metadata: deletedAt10,
			status:   disrupted("EvictionByEvictionAPI", "") + `, ` + restarted,
			want:     failure("Evicted", "why", 10),
		},
		"evicted by the kubelet": {status: disrupted("TerminationByKubelet", ""), want: failure("Evicted", "why", 10)},
		"preempted":              {metadata: deletedAt10, status: disrupted("PreemptionByScheduler", ""), want: failure("Preempted", "why", 10)},
		"rejected by the kubelet": {
			status: `phase: Failed, reason: UnexpectedAdmissionError, message: no GPU, startTime: ` + stamp(3),
			want:   failure("UnexpectedAdmissionError", "no GPU", 3),
		},

		"node not ready, pod not deleted": {status: `conditions: [` + nodeLost + `]`},
		"evicted from a lost node": {
			metadata: deletedAt10, status: disrupted("DeletionByTaintManager", nodeLost), want: failure("NodeLost", messageNodeLost, 10),
		},
		"deleted on a lost node": {metadata: deletedAt10, status: `conditions: [` + nodeLost + `]`, want: failure("NodeLost", messageNodeLost, 10)},
		"node removed":           {metadata: deletedAt10, status: disrupted("DeletionByPodGC", ""), want: failure("NodeLost", messageNodeLost, 10)},
		"drained with a failing readiness gate": {
			metadata: deletedAt10,
			status:   disrupted("EvictionByEvictionAPI", gated),
			want:     failure("Evicted", "why", 10),
		},

		"deleted and exited on SIGTERM": {
			metadata: deletedAt10, spec: never, status: exited(143, 12, ""), want: exit("node", 143, failure("Deleted", "", 10)),
		},
		"deleted and removed afterwards": {metadata: removedAt13, spec: never, status: exited(143, 12, ""), want: failure("Deleted", "", 13)},
		"deleted after it crashed":       {metadata: deletedAt10, spec: never, status: exited(1, 9, ""), want: exit("node", 1, failure("Error", "", 9))},
	} {
		t.Run(name, func(t *testing.T) {
			got := getPodFailure(parse[corev1.Pod](t, `{metadata: {`+tc.metadata+`}, spec: {`+tc.spec+`}, status: {`+tc.status+`}}`), tc.preflight)
			expectEqual(t, "failure", tc.want, got)
		})
	}
}

func TestSummarizeFailures(t *testing.T) {
	job := builders.TrainJob("a")
	js := builders.JobSet(job, func(js *jobset.JobSet) { js.Spec = builders.MPISpec().Template.Spec })
	pod := func(name, replicatedJob, reason string, second int) *Pod {
		p := FromPod(builders.Pod(js, name, func(pod *corev1.Pod) {
			pod.Annotations = map[string]string{batchv1.JobCompletionIndexAnnotation: "3"}
			pod.Labels[jobset.ReplicatedJobNameKey] = replicatedJob
		}))
		p.Failure = &trainer.Failure{Reason: reason, Time: metav1.NewTime(builders.Time(second))}
		return p
	}
	launcher := FromJob(builders.Job(js, "launcher", func(job *batchv1.Job) {
		job.Status.Conditions = []batchv1.JobCondition{
			{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(builders.Time(10))},
			{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(builders.Time(20))},
		}
	}))
	summary, _ := Summarize(job, js, Children{
		Jobs: []*Job{launcher},
		Pods: []*Pod{
			pod("crashed", "node", trainer.FailureError, 30),
			pod("deleted-by-its-job", "launcher", trainer.FailureDeleted, 10),
			pod("deleted-without-effect", "node", trainer.FailureDeleted, 5),
		},
		DeletedPods: []*Pod{pod("by-a-user", "launcher", trainer.FailureDeleted, 9)},
	}, builders.Time(60))
	expectEqual(t, "failures", []*trainer.Failure{
		{Reason: "Deleted", ReplicatedJob: "launcher", Pod: "by-a-user", Node: "node-by-a-user", Time: metav1.NewTime(builders.Time(9))},
		{Reason: "Error", ReplicatedJob: "node", Rank: new(int32(3)), Pod: "crashed", Node: "node-crashed", Time: metav1.NewTime(builders.Time(30))},
	}, summary.Failures)
}
