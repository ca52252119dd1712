package recovery_test

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
)

// initExit fails the init container nccl-check, which follows a native sidecar that the kubelet has
// then killed.
func initExit(code int32, reason, message string) builders.PodOption {
	return func(pod *corev1.Pod) {
		pod.Spec.InitContainers = []corev1.Container{
			{Name: "proxy", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)},
			{Name: "nccl-check"},
		}
		killed := &corev1.ContainerStateTerminated{ExitCode: 137, FinishedAt: timeAt(5)}
		exit := &corev1.ContainerStateTerminated{ExitCode: code, Reason: reason, Message: message, FinishedAt: timeAt(5)}
		pod.Status = corev1.PodStatus{Phase: corev1.PodFailed, InitContainerStatuses: []corev1.ContainerStatus{
			{Name: "proxy", State: corev1.ContainerState{Terminated: killed}},
			{Name: "nccl-check", State: corev1.ContainerState{Terminated: exit}},
		}}
	}
}

func declared(pod *corev1.Pod) {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, trainer.AnnotationPreflightChecks, "nccl-check")
}

func reportExit(fields string) builders.PodOption {
	const format = `{"apiVersion":%q,"kind":%q,"outcome":"Reschedule","reason":"LinkDown","message":"mlx5_0 is down",%s}`
	return initExit(report.ExitReschedule, "Error", fmt.Sprintf(format, report.APIVersion, report.Kind, fields))
}

func checkFailed(opts ...option) []option {
	return append(with(neverReady), append(opts, failedAt(6))...)
}

func TestCustomCheckActions(t *testing.T) {
	stop := initExit(report.ExitStop, "Error", "too old")
	reschedule := initExit(report.ExitReschedule, "Error", "no route")
	rescheduled := withRecoveryStatus(trainer.RecoveryStatus{PreflightRescheduled: true})

	runCases(t, map[string]testCase{
		"30 stops": {
			now: 9, opts: checkFailed(pod("p1", declared, stop)), want: "Fail PreflightFailed Preflight/PreflightFailed p1", rule: "PreflightStopped",
		},
		"30 restarts a TrainJob that has been Running": {
			now: 9, opts: with(secondAttempt, pod("p1", declared, stop), failedAt(6)), want: "Restart Preflight/PreflightFailed p1",
		},
		"21 reschedules": {
			now: 9, opts: checkFailed(pod("p1", declared, reschedule)), want: "Restart Preflight/PreflightFailed p1", rule: "PreflightRescheduled",
		},
		"21 does not reschedule twice": {
			now: 9, opts: checkFailed(rescheduled, pod("p1", declared, reschedule)), want: "Fail PreflightFailed Preflight/PreflightFailed p1",
		},
		"an undeclared container has no actions": {now: 9, opts: checkFailed(pod("p1", stop)), want: "Restart Error/Error p1 counted"},
		"a script that exits with 30 when the Job stops it has no result": {
			now:  9,
			opts: checkFailed(pod("p1", declared, reschedule), pod("p0", declared, deleted(5), stop), removed("p0")),
			want: "Restart Preflight/PreflightFailed p1",
		},
		"a report of the same fault on every node": {
			now:  9,
			opts: checkFailed(pod("p0", declared, reportExit(`"scope":"Node"`)), pod("p1", declared, reportExit(`"scope":"Node"`))),
			want: "Restart Preflight/LinkDown p0", rule: "PreflightRescheduled",
		},
		"the status remembers that 21 has rescheduled": {
			now:  9,
			opts: append(checkFailed(pod("p1", declared, reschedule)), func(w *world) { w.job.Status.Recovery = w.decide(9).Recovery }),
			want: "Fail PreflightFailed Preflight/PreflightFailed p1",
		},
		"only a report about a peer can blame one": {
			now:  9,
			opts: checkFailed(pod("p0", declared, reportExit(`"scope":"Job","faultyIndexes":[1]`)), pod("p1", deleted(6))),
			want: "Restart Preflight/LinkDown p0",
		},
		"a fault on every node that requests no action": {
			now:  9,
			opts: checkFailed(pod("p0", preflightExit(20, "Node")), pod("p1", preflightExit(20, "Node"))),
			want: "Restart Error/CheckFailed p0 counted",
		},
		"a report whose reason is Deleted is no deletion": {
			now:  9,
			opts: checkFailed(pod("p1", declared, reportExit(`"scope":"Node","reason":"Deleted"`))),
			want: "Restart NodeFault/Deleted p1",
		},
	})
}

func TestCustomCheckExcludesNode(t *testing.T) {
	for name, opts := range map[string][]option{
		"its own":  with(pod("p1", declared, reportExit(`"scope":"Node"`))),
		"a peer's": with(pod("p0", declared, reportExit(`"scope":"Peer","faultyIndexes":[1]`)), pod("p1", deleted(6))),
	} {
		t.Run(name, func(t *testing.T) {
			d := newWorld(checkFailed(opts...)...).decide(9)
			expect(t, "nodes", []trainer.AvoidedNode{{Name: "node-p1", Reason: "LinkDown", Faulty: true, Excluded: true}}, d.Recovery.Nodes)
			expect(t, "cause", "LinkDown: mlx5_0 is down (pod 1, node node-p1, container nccl-check)", trainjob.DescribeFailure(d.LastFailure))
		})
	}
}

// A tenant can create any number of pods that have the same index, and blame it.
func TestBlameIsLinear(t *testing.T) {
	blame := reportExit(`"scope":"Peer","faultyIndexes":[0` + strings.Repeat(",0", report.MaxFaultyIndexes-1) + `]`)
	sameIndex := func(pod *corev1.Pod) { pod.Annotations[batchv1.JobCompletionIndexAnnotation] = "0" }
	allocations := func(pods int) float64 {
		var opts []option
		for i := range pods {
			opts = append(opts, pod(fmt.Sprint("p", i), declared, blame, sameIndex))
		}
		in := newWorld(checkFailed(opts...)...).input(9)

		return testing.AllocsPerRun(1, func() { recovery.Decide(in) })
	}

	if growth := allocations(40) / allocations(10); growth > 6 {
		t.Errorf("four times as many pods need %.1f times as many allocations", growth)
	}
}

func TestCustomCheckFailures(t *testing.T) {
	for name, tc := range map[string]struct {
		exit builders.PodOption
		// want is a part of the description of the cause.
		want                string
		hasAction, isFaulty bool
	}{
		"30":               {exit: initExit(30, "Error", "reading\ndriver 470 is too old\n"), want: "driver 470 is too old", hasAction: true},
		"21":               {exit: initExit(21, "Error", strings.Repeat("step\r", 400)+"no route"), want: ": no route", hasAction: true},
		"21 in silence":    {exit: initExit(21, "Error", ""), want: "exit code 21", hasAction: true},
		"20":               {exit: initExit(20, "Error", "probing\ntry again"), want: "try again"},
		"10":               {exit: initExit(10, "Error", "a slow link"), want: "a slow link"},
		"a typo":           {exit: initExit(128, "StartError", `exec: "pyton": executable file not found`), want: "pyton"},
		"an OOM kill":      {exit: initExit(137, "OOMKilled", ""), want: "OOMKilled"},
		"1 and ECC errors": {exit: initExit(1, "Error", eccError), want: eccError, isFaulty: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newWorld(checkFailed(pod("p1", declared, tc.exit))...).decide(9)
			if got := trainjob.DescribeFailure(d.LastFailure); !strings.Contains(got, tc.want) || !strings.Contains(got, "container nccl-check") {
				t.Errorf("Got cause %q, want it to contain the container and %q", got, tc.want)
			}

			expect(t, "nodes", []trainer.AvoidedNode{{Name: "node-p1", Reason: d.LastFailure.Reason, Faulty: tc.isFaulty}}, d.Recovery.Nodes)
			if !tc.hasAction {
				expect(t, "decision", newWorld(checkFailed(pod("p1", tc.exit))...).decide(9), d)
			}
		})
	}
}
