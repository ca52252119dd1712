package model

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/podstatus"
)

func failedWith(reason string) result { return result{state: trainer.TrainJobFailed, reason: reason} }

// stopWithCodeZero injects a fault, and makes the pod exit with code 0 before its Job sees a deletion.
func (s *script) stopWithCodeZero(pod *rank, fault string) {
	if pod.injectFault(s.ctx, fault, pod.newReporter()) {
		pod.exit(s.ctx, 0)
	}
	s.settle()
}

func TestFalseSuccessWithoutBackoffLimit(t *testing.T) {
	for name, tc := range map[string]struct {
		earlierFault string
		fault        string
		// laterFault happens to another pod, in a later incident.
		laterFault string
		reason     string
	}{
		"a node shutdown":              {fault: nodeShutDown, reason: trainer.FailureNodeShutdown},
		"a storage eviction":           {fault: storageExceeded, reason: trainer.FailureEvicted},
		"a hidden crash":               {fault: crashHidden, reason: trainer.FailureError},
		"a deletion":                   {fault: podDeleted, reason: trainer.FailureDeleted},
		"an eviction after a crash":    {earlierFault: podCrashed, fault: podEvicted, reason: trainer.FailureEvicted},
		"an eviction after a deletion": {earlierFault: podDeleted, fault: podEvicted, reason: trainer.FailureEvicted},
		"a deletion after a crash":     {earlierFault: podCrashed, fault: podDeleted, reason: trainer.FailureDeleted},
		"a second deletion":            {earlierFault: podDeleted, fault: podDeleted, reason: trainer.FailureDeleted},
		"a second eviction":            {earlierFault: podEvicted, fault: podEvicted, reason: trainer.FailureEvicted},
		"a deletion before a crash":    {fault: podDeleted, laterFault: podCrashed, reason: trainer.FailureDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, settings{podRetries: 1, handlesSIGTERM: true}, failedWith(tc.reason), func(s *script) {
				s.startTrainJob(2)
				if tc.earlierFault != "" {
					s.inject(s.pod(0), tc.earlierFault)
					s.stopDeletedPods()
					s.settle()
				}

				pod := s.pod(0)
				s.stopWithCodeZero(pod, tc.fault)
				if tc.laterFault != "" {
					time.Sleep(incidentWindow)
					s.inject(s.pod(1), tc.laterFault)
				}
				if got := s.result().reason; got != trainer.ReasonPodInterrupted {
					t.Errorf("Got reason %s while pod 1 runs, want %s", got, trainer.ReasonPodInterrupted)
				}

				// Only the status remembers the pod.
				s.delete(actorAdmin, pod.key, deleteBackground)
				s.crashController()
				s.startController()
				s.exit(s.pod(1), 0)
				s.wantCause(pod.pod)
			})
		})
	}
}

func TestFalseSuccessWithLatePodWatch(t *testing.T) {
	failed := failedWith(trainer.FailureEvicted)

	for name, tc := range map[string]struct {
		settings settings
		fault    string
		// neverCached is true if the watch falls behind before the pod is created.
		neverCached bool
		want        result
	}{
		"the pod is gone":                       {fault: podEvicted, want: failed},
		"the pod is gone, with a backoffLimit":  {settings: waitingJob, fault: podEvicted, want: restartedOnce},
		"the pod remains, but was never cached": {fault: crashHidden, neverCached: true, want: failedWith(trainer.FailureError)},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, tc.settings, tc.want, func(s *script) {
				if tc.neverCached {
					s.stallWatch(pods)
				}
				s.startTrainJob(1)
				defer s.stallWatch(pods)()
				s.stopWithCodeZero(s.pod(0), tc.fault)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestFalseSuccessIsCounted(t *testing.T) {
	want := restartedOnce
	want.counted = 1

	for _, fault := range []string{crashHidden, storageExceeded} {
		t.Run(fault, func(t *testing.T) {
			runScript(t, settings{restartedBy: actorController, handlesSIGTERM: true}, want, func(s *script) {
				s.backoffLimit = 1
				s.startTrainJob(2)
				pod := s.pod(1)
				s.inject(pod, fault)
				s.awaitNextAttempt(pod)
				s.wantCause(pod.pod)
			})
		})
	}
}

func TestFalseSuccessDuringDeletion(t *testing.T) {
	runScript(t, settings{restartedBy: actorController}, result{}, func(s *script) {
		s.backoffLimit = 1
		s.startTrainJob(1)
		s.patch(actorUser, scriptedJob, `{"metadata":{"finalizers":["example.com/keep"]}}`)
		s.delete(actorUser, scriptedJob, deleteBackground)
		s.settle()
		s.stopWithCodeZero(s.pod(0), crashHidden)
		if got, want := s.result(), failedWith(trainer.FailureError); got != want {
			t.Errorf("Got %+v before the removal, want %+v", got, want)
		}
		s.patch(actorUser, scriptedJob, `{"metadata":{"finalizers":null}}`)
	})
}

func TestHiddenCrashBesideDeadNode(t *testing.T) {
	runScript(t, settings{restartedBy: actorController}, restartedOnce, func(s *script) {
		s.startTrainJob(2)
		peer := s.pod(0)
		s.inject(s.pod(1), crashHidden)
		time.Sleep(50 * time.Second) // Kubernetes has not noticed the node yet.
		s.loseNode(peer)
		s.awaitNextAttempt(peer)
	})
}

func TestRemovedReplacementOfInterruptedPod(t *testing.T) {
	for _, name := range []string{datasetJob, trainerJob} {
		t.Run(name, func(t *testing.T) {
			settings := settings{handlesSIGTERM: true, podRetries: 1, pipeline: pipeline{initializers: 1, stepRetries: 1, hasUpload: true}}

			runScript(t, settings, completed, func(s *script) {
				s.startTrainJob(1)
				stopped := s.advanceTo(name)
				s.inject(stopped, podEvicted)
				s.exit(stopped, 0)

				replacement := s.advanceTo(name)
				s.exit(replacement, 0)
				replacement.drain()
				s.advanceTo("")
			})
		})
	}
}

func TestOnlySidecarIsStopped(t *testing.T) {
	stops := map[string]func(*script, *rank){
		"a node shutdown": func(_ *script, pod *rank) {
			pod.updateStatus(func(pod *corev1.Pod) {
				setTerminated(pod, corev1.ContainerStateTerminated{})
				podstatus.MarkKilled(pod, podstatus.NodeShutdown, metav1.Now())
			})
		},
		"a storage eviction": func(s *script, pod *rank) {
			pod.recordStorageEviction()
			pod.exit(s.ctx, 0)
		},
		"a drain": func(s *script, pod *rank) {
			s.addFault(&podFault{kind: podEvicted, pod: pod.pod, execution: pod.execution, afterWork: true})
			pod.drain()
			pod.exit(s.ctx, 0)
		},
	}

	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			runScript(t, settings{replacesFailedPods: true, pipeline: pipeline{hasSidecar: true}}, completed, func(s *script) {
				s.startTrainJob(1)
				pod := s.pod(0)
				pod.exitMainContainer()
				s.settle()
				stop(s, pod)
			})
		})
	}
}

func TestDeadlineAfterTraining(t *testing.T) {
	const deadline = 40

	for name, tc := range map[string]struct {
		settings settings
		// stopsAfter is how long after the deadline the sidecars stop.
		stopsAfter time.Duration
		want       result
	}{
		"a sidecar stops late":   {stopsAfter: 4 * time.Minute, want: completed},
		"a sidecar runs forever": {stopsAfter: never, want: expired},
		"with a backoffLimit":    {settings: settings{restartedBy: actorController}, stopsAfter: time.Minute, want: completed},
		"elastic training":       {settings: elasticJob, stopsAfter: time.Minute, want: completed},
	} {
		t.Run(name, func(t *testing.T) {
			tc.settings.hasSidecar = true

			runScript(t, tc.settings, tc.want, func(s *script) {
				s.deadlineSeconds = new(int64(deadline))
				s.startTrainJob(2)
				finished := []*rank{s.pod(0), s.pod(1)}
				if s.elastic {
					finished = finished[:1]
				}
				for _, pod := range finished {
					pod.exitMainContainer()
				}

				time.Sleep(deadline*time.Second + min(tc.stopsAfter, 6*time.Minute))
				for _, pod := range finished {
					s.exit(pod, 0)
				}
				s.stopDeletedPods()
			})
		})
	}

	t.Run("the Job controller is late", func(t *testing.T) {
		runScript(t, settings{}, completed, func(s *script) {
			s.deadlineSeconds = new(int64(12))
			s.startTrainJob(1)
			s.slowJobStatus.Store(true)
			s.exit(s.pod(0), 0)
		})
	})
}
