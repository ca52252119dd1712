package model

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// Two steps on faulty nodes are not all the pods of a TrainJob with one node.
func TestNodeFaultsInParallelSteps(t *testing.T) {
	settings := settings{restartedBy: actorController, pipeline: pipeline{initializers: 3}}
	want := completed
	want.restarts = 1

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(1)
		for _, pod := range s.listRunningPods() {
			pod.injectFault(s.ctx, gpuFailed, pod.newReporter())
		}
		s.settle()
		s.advanceTo("")
	})
}

// JobSet counts the Job that has succeeded as ready. The attempt continues, so the status must show what the other step waits for.
func TestLostPodBesideUnschedulableStep(t *testing.T) {
	want := result{state: trainer.TrainJobPending, reason: corev1.PodReasonUnschedulable}

	runScript(t, retryingPipeline, want, func(s *script) {
		s.startTrainJob(1)
		s.loseNode(s.podOf(datasetJob))

		s.delete(actorUser, claimKey(scriptedJob.name), deleteBackground)
		s.inject(s.podOf(modelJob), podCrashed)

		replacement := s.podOf(datasetJob)
		s.exit(replacement, 0)
		replacement.drain()
	})
}

// The tokenizer finishes while the deleted pod of a parallel step is terminating.
func TestStepFinishesInFailedAttempt(t *testing.T) {
	settings := settings{restartedBy: actorController, pipeline: pipeline{initializers: 3}}
	want := completed
	want.restarts = 1

	for name, tc := range map[string]struct {
		removesInput  bool
		tokenizerRuns int
	}{
		"it is kept if all pods remain":                     {tokenizerRuns: 1},
		"it is repeated if the pod of its input is removed": {removesInput: true, tokenizerRuns: 2},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, settings, want, func(s *script) {
				s.startTrainJob(1)
				download := s.podOf(datasetJob)
				s.exit(download, 0)
				s.settle()

				s.inject(s.podOf(modelJob), podDeleted)
				if tc.removesInput {
					download.drain()
					s.settle()
				}
				s.exit(s.podOf(tokenizerJob), 0)

				s.advanceTo("")
				s.wantRuns(datasetJob, 1)
				s.wantRuns(tokenizerJob, tc.tokenizerRuns)
			})
		})
	}
}

// The tokenizer finishes between the live read and the status update that records the eviction.
// The next sync cannot tell that from a later success. See limitLateStep.
func TestStepFinishesWhileStopIsRecorded(t *testing.T) {
	settings := settings{restartedBy: actorController, pipeline: pipeline{initializers: 3}}
	want := completed
	want.restarts = 1

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(1)
		download := s.podOf(datasetJob)
		s.exit(download, 0)
		download.drain()
		s.settle()

		// If the JobSet's counts arrived before the eviction, an earlier update would be the one that is held back.
		resumeWrites, resumeJobSets := s.stallStatusWrites(), s.stallWatch(jobSets)
		s.inject(s.podOf(modelJob), podEvicted)
		resumeJobSets()
		s.exit(s.podOf(tokenizerJob), 0)
		resumeWrites()
		s.settle()

		s.advanceTo("")
		s.wantRuns(datasetJob, 1)
		s.wantRuns(tokenizerJob, 2)
	})
}

// The download was retried, but its first pod exited with code 0, which fails the attempt. The
// controller sees that exit before it has recorded training. See limitLateStep.
func TestInterruptedDownloadIsSeenAfterTraining(t *testing.T) {
	settings := settings{
		restartedBy:    actorController,
		handlesSIGTERM: true,
		pipeline:       pipeline{initializers: 1, hasUpload: true, stepRetries: 1},
	}
	want := completed
	want.restarts = 1

	runScript(t, settings, want, func(s *script) {
		resumePods := s.stallWatch(pods)
		s.startTrainJob(1)
		stopped := s.podOf(datasetJob)
		s.inject(stopped, podEvicted)
		s.exit(stopped, 0)
		s.advanceTo(trainerJob)
		s.settle()

		resumeJobs := s.stallWatch(jobs)
		s.exit(s.pod(0), 0)
		resumePods()
		s.settle()
		resumeJobs()

		s.advanceTo("")
		s.wantRuns(datasetJob, 1)
		s.wantRuns(trainerJob, 2)
	})
}

// The download exits with code 0 before the suspension reaches its Job, which counts a success. This is not one of the stories,
// because the pod is gone at once, so that no later controller process could observe its deletion.
func TestDownloadIsDeletedAtSuspension(t *testing.T) {
	want := completed
	want.restarts = 1

	runScript(t, fullPipeline, want, func(s *script) {
		s.startTrainJob(2)
		pod := s.advanceTo(datasetJob)
		resumePods, resumeJobs := s.stallWatch(pods), s.stallWatch(jobs)
		s.patch(actorUser, scriptedJob, harness.SuspendPatch)
		s.stopWithCodeZero(pod, podDeleted)
		resumePods()
		s.settle()
		resumeJobs()

		s.awaitState(trainer.TrainJobSuspended)
		s.patch(actorUser, scriptedJob, harness.ResumePatch)
		s.awaitNextAttempt(pod)
		s.wantCause(pod.pod)

		s.advanceTo("")
		s.wantRuns(datasetJob, 2)
		s.wantRuns(trainerJob, 1)
	})
}

// The deadline suspends a JobSet that owns claims. The TrainJob keeps its download, although JobSet recreates that Job.
func TestJobSetRestartsAfterDeadline(t *testing.T) {
	runScript(t, settings{restartedBy: actorJobSet, pipeline: pipeline{initializers: 1}}, expired, func(s *script) {
		s.deadlineSeconds = new(int64(40))
		s.startTrainJob(2)
		pod := s.advanceTo(trainerJob)
		s.settle()
		s.inject(pod, podCrashed)
		s.awaitState(trainer.TrainJobFailed)
		s.settle()
		s.wantCovered("restarted by JobSet")
	})
}
