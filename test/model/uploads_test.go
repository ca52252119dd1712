package model

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// A pod cannot mount a claim that is being deleted.
func TestClaimIsDeletedDuringTraining(t *testing.T) {
	settings := fullPipeline
	settings.podRetries = 1

	t.Run("the upload is blocked", func(t *testing.T) {
		runScript(t, settings, result{state: trainer.TrainJobRunning, reason: corev1.PodReasonUnschedulable}, func(s *script) {
			s.startTrainJob(1)
			s.advanceTo(trainerJob)
			s.settle()
			s.delete(actorUser, claimKey(scriptedJob.name), deleteBackground)
			s.exit(s.pod(0), 0)
		})
	})

	t.Run("the replacement of a rank is blocked", func(t *testing.T) {
		runScript(t, settings, result{state: trainer.TrainJobPending, reason: corev1.PodReasonUnschedulable}, func(s *script) {
			s.startTrainJob(2)
			pod := s.advanceTo(trainerJob)
			s.delete(actorUser, claimKey(scriptedJob.name), deleteBackground)
			s.inject(pod, podCrashed)
		})
	})
}

// The evicted upload keeps terminating, so the attempt outlasts the evaluator in both cases.
func TestEvaluatorFinishesAroundEvictionOfUpload(t *testing.T) {
	settings := settings{restartedBy: actorController, pipeline: pipeline{hasEvaluator: true, hasUpload: true}}
	want := completed
	want.restarts = 1

	for name, tc := range map[string]struct {
		finishesFirst bool
		trainingRuns  int
	}{
		"before it, and training is kept":    {finishesFirst: true, trainingRuns: 1},
		"after it, and training is repeated": {trainingRuns: 2},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, settings, want, func(s *script) {
				s.startTrainJob(1)
				evaluator := s.podOf(evaluatorJob)
				s.exit(s.pod(0), 0)
				s.settle()

				if tc.finishesFirst {
					s.exit(evaluator, 0)
				}
				s.inject(s.podOf(uploadJob), podEvicted)
				if !tc.finishesFirst {
					s.exit(evaluator, 0)
				}

				s.advanceTo("")
				s.wantRuns(trainerJob, tc.trainingRuns)
			})
		})
	}
}

// The Job has replaced a deleted rank, and training is recorded before that rank exits with code 0.
// See limitStoppedPodExitsLate.
func TestDeletedRankOutlastsTraining(t *testing.T) {
	settings := fullPipeline
	settings.podRetries = 1
	want := completed
	want.restarts = 1

	for name, tc := range map[string]struct {
		removesReplacement bool
		takesNewSnapshot   bool
		datasetRuns        int
		trainingRuns       int
	}{
		"training is kept if its pods remain":       {takesNewSnapshot: true, datasetRuns: 1, trainingRuns: 1},
		"it is repeated if one of them is removed":  {removesReplacement: true, datasetRuns: 1, trainingRuns: 2},
		"a new snapshot then repeats the steps too": {removesReplacement: true, takesNewSnapshot: true, datasetRuns: 2, trainingRuns: 2},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, settings, want, func(s *script) {
				s.startTrainJob(1)
				deleted := s.advanceTo(trainerJob)
				s.inject(deleted, podDeleted)

				isReplacement := func(r *rank) bool { return r != deleted }
				replacement := filter(s.listRunningPods(), isReplacement)[0]
				s.exit(replacement, 0)
				if tc.removesReplacement {
					replacement.drain()
				}
				if tc.takesNewSnapshot {
					s.takeNewSnapshot()
				}
				s.exit(deleted, 0)

				s.advanceTo("")
				s.wantRuns(datasetJob, tc.datasetRuns)
				s.wantRuns(trainerJob, tc.trainingRuns)
			})
		})
	}
}

// A failed JobSet deletes every Job that is not Complete, even if its pods have succeeded.
func TestServerFailsAsUploadFinishes(t *testing.T) {
	settings := settings{restartedBy: actorController, pipeline: pipeline{hasServer: true, hasUpload: true}}

	t.Run("the upload is kept if its Job completes first", func(t *testing.T) {
		runScript(t, settings, completed, func(s *script) {
			s.startTrainJob(1)
			upload := s.advanceTo(uploadJob)
			s.inject(s.podOf(serverJob), podEvicted)
			s.exit(upload, 0)
			s.advanceTo("")
		})
	})

	t.Run("it is repeated if JobSet deletes its Job first", func(t *testing.T) {
		want := completed
		want.restarts = 1

		runScript(t, settings, want, func(s *script) {
			s.startTrainJob(1)
			upload := s.advanceTo(uploadJob)
			server := s.podOf(serverJob)
			s.settle()
			s.crashController()

			// The two Jobs take turns, with two status updates each. The upload's Complete is the last.
			s.slowJobStatus.Store(true)
			server.injectFault(s.ctx, gpuFailed, server.newReporter())
			upload.exit(s.ctx, 0)
			time.Sleep(5 * slowJobStatusDelay)
			s.slowJobStatus.Store(false)

			s.startController()
			s.advanceTo("")
			s.wantRuns(trainerJob, 1)
			s.wantRuns(uploadJob, 2)
		})
	})
}

// Without a backoffLimit, status.lastFailure keeps the evicted rank, although its replacement has
// finished training.
func TestUploadIsBlockedAfterInterruptedRankWasReplaced(t *testing.T) {
	settings := settings{handlesSIGTERM: true, podRetries: 1, pipeline: pipeline{hasUpload: true}}
	want := result{state: trainer.TrainJobRunning, reason: corev1.PodReasonUnschedulable}

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(1)
		stopped := s.pod(0)
		s.inject(stopped, podEvicted)
		s.exit(stopped, 0)

		s.lacksNode.Store(true)
		s.exit(s.pod(0), 0)
	})
}

// With an evaluator, the upload does not wait for the controller.
func TestUploadIsInterruptedBeforeItsJobIsSeen(t *testing.T) {
	settings := fullPipeline
	settings.hasEvaluator = true
	want := completed
	want.restarts = 1

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(1)
		s.advanceTo(trainerJob)
		s.settle()

		resumeJobs := s.stallWatch(jobs)
		resumeJobSets := s.stallWatch(jobSets)
		pod := s.advanceTo(uploadJob)
		pod.injectFault(s.ctx, podDeleted, pod.newReporter())
		s.exit(pod, 0)
		resumeJobs()
		resumeJobSets()

		s.advanceTo("")
	})
}

// A node shuts down while no controller runs. The Job counts the rank's exit as a success, and JobSet creates the upload.
func TestUploadWaitsForLateController(t *testing.T) {
	settings := settings{restartedBy: actorController, handlesSIGTERM: true, pipeline: pipeline{hasUpload: true}}
	want := completed
	want.restarts = 1

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(1)
		s.crashController()
		s.inject(s.pod(0), nodeShutDown)
		time.Sleep(time.Minute)
		s.startController()

		s.advanceTo("")
		s.wantRuns(trainerJob, 2)
		s.wantRuns(uploadJob, 1)
	})
}
