package recovery_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/pending"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/podstatus"
)

// initializing makes a pod wait for the init container "check".
func initializing(pod *corev1.Pod) {
	pod.Spec.InitContainers = []corev1.Container{{Name: "check"}}
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
	podstatus.Initialize(pod, timeAt(5))
}

func TestInitializingPeer(t *testing.T) {
	const (
		note    = `was still waiting for its init container "check"`
		counted = "Restart Error/PeerFailed p0 counted"
	)
	// The Job deletes pod 1, which is gone when the attempt ends.
	waitedInVain := func(exit option) []option {
		return with(neverReady, withoutRetries, pod("p1", initializing), exit, recorded(900),
			pod("p1", deleted(901)), recorded(901), removed("p1"), failedAt(902))
	}
	createdLater := func(pod *corev1.Pod) { pod.CreationTimestamp = timeAt(901) }
	checkFails := func(pod *corev1.Pod) {
		initializing(pod)
		podstatus.Exit(pod, "check", corev1.ContainerStateTerminated{ExitCode: 1, FinishedAt: timeAt(900)}, timeAt(900))
		podstatus.Finish(pod, timeAt(900))
	}

	for name, tc := range map[string]struct {
		opts      []option
		log       string
		want      string
		wantNotes int
	}{
		"a rendezvous timeout": {opts: waitedInVain(pod("p0", timedOut)), want: counted, wantNotes: 1},
		"only the watch has seen the peer": {
			opts: with(neverReady, withoutRetries, pod("p1", initializing), pod("p0", timedOut), pod("p1", deleted(901)), failedAt(902)),
			want: counted, wantNotes: 1,
		},
		"only the log shows the timeout": {
			opts: waitedInVain(pod("p0", exited(1, 900), ranSince(5))),
			log:  "torch.distributed.DistStoreError: Timed out after 901 seconds waiting for clients. 1/2 clients joined.\n",
			want: counted, wantNotes: 1,
		},
		"no backoffLimit": {
			opts: append(with(handsOff), waitedInVain(pod("p0", exited(1, 900), ranSince(5)))...),
			want: "None Error/Error p0", wantNotes: 1,
		},
		"an exception":                 {opts: waitedInVain(pod("p0", raised(900, 900), ranSince(5))), want: "Restart Error/Error p0 counted"},
		"an error at once":             {opts: waitedInVain(pod("p0", exited(1, 900), ranSince(899))), want: "Restart Error/Error p0 counted"},
		"both pods run the same check": {opts: waitedInVain(pod("p0", checkFails)), want: "Restart Error/Error p0 counted"},
		"the pod's own replacement": {
			opts: with(neverReady, pod("p0", timedOut), pod("p0b", createdLater, initializing)),
			want: "None Error/PeerFailed p0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(tc.opts...)
			in := w.input(905)
			if tc.log != "" {
				in.LogErrors = append(in.LogErrors, recovery.FindLogError(w.job.Status.LastFailure, tc.log, nil))
			}
			d := recovery.Decide(in)

			expect(t, "decision", tc.want, describe(w, d))
			for _, text := range []string{d.LastFailure.Message, trainjob.DescribeFailure(d.LastFailure)} {
				expect(t, "number of notes in "+text, tc.wantNotes, strings.Count(text, note))
			}
		})
	}
}

func TestPeerWithoutItsVolume(t *testing.T) {
	const (
		waited      = "The pod was still waiting for its container to be created"
		multiAttach = `Multi-Attach error for volume "pvc-1" Volume is already used by pod(s) p0`
	)
	creating := func(pod *corev1.Pod) {
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "node", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}},
		}}
	}

	for name, tc := range map[string]struct {
		event *podinfo.Event
		want  string
	}{
		"the status shows an error": {
			event: &podinfo.Event{Reason: "FailedAttachVolume", Message: multiAttach, Time: builders.Time(6)},
			want:  waited + ": " + multiAttach + " (pod 1, node node-p1)",
		},
		"the status shows only a slow start": {want: waited + " (pod 1, node node-p1)"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(neverReady, withoutRetries, pod("p1", creating))
			in := w.input(800)
			in.Children.Events = map[types.UID]*podinfo.Event{w.pods[1].UID: tc.event}
			w.job.Status.BlockedBy, _ = pending.Blocker(w.job, w.jobSet, in.Children, in.Now)
			expect(t, "blocked pod", "p1", w.job.Status.BlockedBy.Name)

			for _, change := range with(pod("p0", timedOut), synced(900), pod("p1", deleted(901)), synced(901), failedAt(902), synced(903)) {
				change(w)
			}
			expect(t, "recorded cause", tc.want, w.job.Status.Attempts[0].Message)
		})
	}
}
