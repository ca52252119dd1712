package model

import (
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// JobSet deletes a side job in the foreground, so a lost pod keeps that Job and its name.
func TestLostSideJobOfPredecessor(t *testing.T) {
	want := result{state: trainer.TrainJobPending, reason: trainer.ReasonWaitingForJobSet}

	runScript(t, settings{pipeline: pipeline{hasSideJob: true}}, want, func(s *script) {
		s.startTrainJob(1)
		side := s.podOf(sideJob)
		s.exit(s.pod(0), 0)
		s.settle()
		s.loseNode(side)

		s.delete(actorUser, scriptedJob, deleteBackground)
		s.settle()
		s.startTrainJob(1)
	})
}

// JobSet cannot report a suspension while it fails to create a Job, so the TrainJob resumes only
// once the lost pod is gone.
func TestResumeBehindLostSideJobOfPredecessor(t *testing.T) {
	events := func(s *script) (lost *rank) {
		s.startTrainJob(1)
		side := s.podOf(sideJob)
		s.exit(s.pod(0), 0)
		s.settle()
		s.loseNode(side)
		time.Sleep(nodeLostAfter)

		s.delete(actorUser, scriptedJob, deleteBackground)
		s.settle()
		s.startTrainJob(1)
		s.patch(actorUser, scriptedJob, harness.SuspendPatch)
		s.settle()
		s.patch(actorUser, scriptedJob, harness.ResumePatch)
		s.settle()

		return side
	}
	settings := settings{pipeline: pipeline{hasSideJob: true}}

	t.Run("the pod remains", func(t *testing.T) {
		want := result{state: trainer.TrainJobPending, reason: trainer.ReasonWaitingForJobSet}
		runScript(t, settings, want, func(s *script) { events(s) })
	})

	t.Run("its node is deleted", func(t *testing.T) {
		runScript(t, settings, running, func(s *script) { events(s).deleteNode(s.ctx) })
	})
}

// The pod is gone before the controller sees that its Job has given up.
func TestEvictionUsesLastRetry(t *testing.T) {
	want := completed
	want.restarts = 1

	for _, name := range []string{sideJob, uploadJob} {
		t.Run(name, func(t *testing.T) {
			runScript(t, retryingPipeline, want, func(s *script) {
				s.startTrainJob(1)
				for range retryingPipeline.stepRetries {
					s.inject(s.advanceTo(name), podCrashed)
				}

				pod := s.advanceTo(name)
				resumeJobs := s.stallWatch(jobs)
				resumeJobSets := s.stallWatch(jobSets)
				pod.injectFault(s.ctx, podEvicted, pod.newReporter())
				s.exit(pod, 143)
				resumeJobs()
				resumeJobSets()

				s.advanceTo("")
				s.wantCause(pod.pod)
			})
		})
	}
}

// Without a backoffLimit, the JobSet never fails, because the Job of the side job waits for its lost pod.
func TestStallBesideFailingSideJob(t *testing.T) {
	want := result{state: trainer.TrainJobFailed, reason: trainer.FailureNodeLost}

	runScript(t, settings{reporting: true, pipeline: pipeline{hasSideJob: true}}, want, func(s *script) {
		s.startTrainJob(1)
		s.loseNode(s.podOf(sideJob))
		s.hang(s.pod(0))
	})
}

// JobSet cannot recreate the Job of the side job until its lost pod is gone.
func TestJobSetRestartsDuringSuspension(t *testing.T) {
	runScript(t, settings{restartedBy: actorJobSet, pipeline: pipeline{hasSideJob: true}}, restartedOnce, func(s *script) {
		s.startTrainJob(2)
		side := s.podOf(sideJob)
		s.inject(s.pod(0), podCrashed)
		s.patch(actorUser, scriptedJob, harness.SuspendPatch)
		s.settle()
		s.loseNode(side)
		s.stopDeletedPods()
		s.patch(actorUser, scriptedJob, harness.ResumePatch)

		time.Sleep(longestRestart)
		side.deleteNode(s.ctx)
	})
}

func TestFailedJobSetIsDeletedInForeground(t *testing.T) {
	want := restartedOnce
	want.counted = 1

	runScript(t, settings{restartedBy: actorController, pipeline: pipeline{hasSideJob: true}}, want, func(s *script) {
		s.backoffLimit = 1
		s.startTrainJob(1)
		side := s.podOf(sideJob)
		s.inject(s.pod(0), podCrashed)
		s.settle()
		s.loseNode(side)
		s.delete(actorUser, key{resource: jobSets, name: scriptedJob.name}, deleteForeground)
	})
}

// A failed JobSet deletes its unfinished Jobs, and with them the only record of the FailJob rule. See limitRetriedFailJob.
func TestServerFailsWhileFailJobRuleStopsThePods(t *testing.T) {
	settings := waitingJob
	settings.failsJob = true
	settings.pipeline = pipeline{hasServer: true, hasEvaluator: true}
	want := restartedOnce
	want.counted = 1

	runScript(t, settings, want, func(s *script) {
		s.backoffLimit = 1
		s.startTrainJob(2)
		s.settle()
		host := s.pod(0)
		peer := s.pod(1)

		s.inject(host, podCrashed)
		s.inject(s.podOf(serverJob), podCrashed)
		evaluator := host.execution.attempt.run(evaluatorJob).execution.ranks[0]
		s.exit(peer, 143)
		s.settle()
		s.exit(evaluator, 143)
	})
}
