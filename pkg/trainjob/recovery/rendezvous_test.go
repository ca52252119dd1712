package recovery_test

import (
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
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

func TestWaitingPodTakesTheNodeOfItsPeer(t *testing.T) {
	startedAt := func(second int) []option {
		return with(secondAttempt, pod("p0", timedOut), recorded(901), jobFailing(902),
			pod("p1", deleted(902), exited(143, 903), ranSince(second)), removed("p1"), recorded(903), failedAt(902))
	}
	runCases(t, map[string]testCase{
		"it ran all along":  {now: 904, opts: startedAt(5), want: "Restart Error/PeerFailed p0 counted"},
		"it starts at once": {now: 904, opts: startedAt(900), want: "Restart SuspectedDisruption/PodNotStarted p1"},
		"it only started a little later than a pod that crashes": {
			now: 80,
			opts: with(secondAttempt, pod("p0", exited(1, 75), ranSince(5)), jobFailing(76),
				pod("p1", deleted(76), exited(143, 77), ranSince(47)), failedAt(76)),
			want: "Restart Error/Error p0 counted",
		},
		"its clock is behind": {now: 904, opts: startedAt(895), want: "Restart SuspectedDisruption/PodNotStarted p1"},
	})
}

func TestFreedNodeIsNotBlamed(t *testing.T) {
	boundAt := func(second int) func(*corev1.Pod) {
		return func(pod *corev1.Pod) {
			pod.Spec.NodeName = "node-p0"
			pod.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
				{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: timeAt(second)},
			}}
		}
	}

	for second, want := range map[int]string{
		5:   "The pod was still waiting for its container to be created (pod 1, node node-p0)",
		900: "The pod was still waiting for a node (pod 1)",
	} {
		w := newWorld(neverReady, withoutRetries, pod("p1", boundAt(second)), pod("p0", timedOut), synced(900),
			pod("p1", deleted(901)), synced(901), failedAt(902), synced(903))
		expect(t, "recorded cause", want, w.job.Status.Attempts[0].Message)
	}
}

func TestReplacementIsNoMissingPeer(t *testing.T) {
	const counted = "Restart Error/Error p0 counted"
	crash := func(name string) option { return pod(name, exited(1, 95), ranSince(5)) }
	withoutIndexes := func(w *world) {
		for _, pod := range slices.Concat(w.pods, w.watched) {
			pod.Annotations = nil
		}
	}
	// The controller sees the pods before their Job fails.
	endsAfter := func(opts ...option) []option {
		return slices.Concat(with(secondAttempt), opts, with(recorded(105), failedAt(200)))
	}

	runCases(t, map[string]testCase{
		"both pods are replaced": {
			now:  205,
			opts: endsAfter(crash("p0"), crash("p1"), pod("p0b", unscheduled), pod("p1b", unscheduled)),
			want: counted,
		},
		"the failing Job deletes a replacement that has just started": {
			now:  205,
			opts: endsAfter(crash("p0"), crash("p1"), pod("p1b", deleted(104), exited(143, 105), ranSince(103))),
			want: counted,
		},
		"another index has never started": {
			now:  205,
			opts: endsAfter(crash("p0"), pod("p0b", unscheduled), pod("p1", unscheduled)),
			want: "Restart SuspectedDisruption/PodNotStarted p1",
		},
		"the Job has no indexes": {
			now:  205,
			opts: endsAfter(crash("p0"), pod("p0b", unscheduled), withoutIndexes),
			want: counted,
		},
		"the Job has no indexes, and replaces no pods": {
			now:  205,
			opts: endsAfter(withoutRetries, crash("p0"), pod("p1", unscheduled), withoutIndexes),
			want: "Restart SuspectedDisruption/PodNotStarted p1",
		},
		"only a side job has not started": {
			now:  205,
			opts: endsAfter(addSideJob, podOf("board", "board", unscheduled), crash("p0")),
			want: counted,
		},
		"only a side job cannot create its pod": {
			now:  205,
			opts: endsAfter(addSideJob, removed("board"), editJob("board", func(job *batchv1.Job) { job.Status.Active = 0 }), crash("p0")),
			want: counted,
		},
		"the other pod crashes at once": {
			now:  205,
			opts: endsAfter(withoutRetries, crash("p0"), pod("p1", exited(1, 96), ranSince(96))),
			want: counted,
		},
		"a pod that crashes at once is replaced": {
			now:  205,
			opts: endsAfter(crash("p0"), pod("p1", exited(1, 96), ranSince(96)), pod("p1b", unscheduled)),
			want: counted,
		},
		"a pod that has hung is replaced": {
			now:  205,
			opts: endsAfter(pod("p0", reported(`"kind": "Hang", "podIndex": 0`, 95, 95), ranSince(5)), pod("p0b", unscheduled)),
			want: "Restart Stall/NoProgress p0 counted",
		},
		"the replacement of a pod that never ran has not started": {
			now: 205,
			opts: endsAfter(crash("p0"), pod("p1b", unscheduled), pod("p1", func(pod *corev1.Pod) {
				pod.Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "DeadlineExceeded"}
			})),
			want: "Restart SuspectedDisruption/PodNotStarted p1b",
		},
		"a pod that the failing Job stops has not timed out": {
			now:  205,
			opts: endsAfter(pod("p0", exited(1, 95), ranSince(90)), pod("p1", deleted(96), exited(143, 97), ranSince(5)), pod("p2", unscheduled)),
			want: counted,
		},
		"a user deletes the Job": {
			now:  205,
			opts: with(secondAttempt, crash("p0"), pod("p0b", unscheduled, deleted(96)), failedAt(96), func(w *world) { w.jobs = nil }),
			want: "Restart Error/Error p0", rule: "Deleted",
		},
		"the Job of a failed MPI launcher is gone": {
			now: 205, opts: endsAfter(mpi, crash("p0"), pod("l", exited(1, 96)), func(w *world) { w.jobs = w.jobs[:1] }), want: counted,
		},
	})
}

func TestPodCannotBeCreated(t *testing.T) {
	const waits = "Restart SuspectedDisruption/PodNotStarted"
	atToleranceLimit := withRecoveryStatus(trainer.RecoveryStatus{ToleratedFailures: 16})
	failedPods := func(n int32) option {
		return editJob("node", func(job *batchv1.Job) { job.Status = batchv1.JobStatus{Failed: n} })
	}
	alone := func(opts ...option) []option { return append(opts, removed("p1"), unwatched, failedAt(901)) }

	runCases(t, map[string]testCase{
		"the TrainJob has trained before": {
			now: 905, opts: alone(secondAttempt, atToleranceLimit, failedPods(1), pod("p0", timedOut)), want: waits, rule: "PodNotStarted",
		},
		"the TrainJob has never been Running": {
			now: 905, opts: alone(neverReady, failedPods(1), pod("p0", timedOut)), want: waits, rule: "SuspectedDisruption",
		},
		"an exception still counts": {
			now: 905, opts: alone(secondAttempt, failedPods(1), pod("p0", raised(900, 900), ranSince(5))), want: "Restart Error/Error p0 counted",
		},
		"the pod is missing only because the failing Job has deleted it": {
			now: 905, opts: alone(secondAttempt, failedPods(2), pod("p0", timedOut)), want: "Restart Error/PeerFailed p0 counted",
		},
		"the Job has not counted the pod yet": {
			now: 905, opts: with(secondAttempt, failedPods(1), pod("p0", timedOut)), want: "None Error/PeerFailed p0",
		},
	})
}
