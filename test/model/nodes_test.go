package model

import (
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Random runs do not have these events: a lost node never returns there, and only a drain removes a terminated pod.

var (
	hookedJob = settings{restartedBy: actorController, workerHook: true}

	failedWithError = result{state: trainer.TrainJobFailed, reason: trainer.FailureError, counted: 1}
)

func TestLostPodReturns(t *testing.T) {
	for name, onReturn := range map[string]func(*script, *rank){
		"it is ready again":      func(_ *script, pod *rank) { pod.updateStatus(setRunning) },
		"it exits with code 0":   func(s *script, pod *rank) { s.exit(pod, 0) },
		"it raises an exception": func(s *script, pod *rank) { s.inject(pod, podCrashed) },
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, hookedJob, restartedOnce, func(s *script) {
				s.startTrainJob(1)
				lost := s.pod(0)
				s.loseNode(lost)

				time.Sleep(longestRestart)
				onReturn(s, lost)
			})
		})
	}
}

func TestExceptionCountsAfterNodeRecovers(t *testing.T) {
	runScript(t, hookedJob, failedWithError, func(s *script) {
		s.startTrainJob(2)
		peer := s.pod(1)
		peer.markNodeNotReady()
		s.settle()
		peer.updateStatus(setRunning)
		s.settle()

		s.inject(s.pod(0), podCrashed)
		s.exit(peer, 143)
	})
}

func TestExceptionOutlivesItsPodAndTheController(t *testing.T) {
	runScript(t, hookedJob, failedWithError, func(s *script) {
		s.startTrainJob(2)
		crashed := s.pod(0)
		peer := s.pod(1)
		s.inject(crashed, podCrashed)
		s.crashController()

		crashed.drain()
		s.exit(peer, 143)
		s.startController()
	})
}

func TestEvictionOutlivesItsPodAndTheController(t *testing.T) {
	settings := hookedJob
	settings.obscurePeerErrors = true

	runScript(t, settings, restartedOnce, func(s *script) {
		s.startTrainJob(2)
		evicted := s.pod(0)
		peer := s.pod(1)
		s.inject(evicted, podEvicted)
		s.crashController()

		s.exit(evicted, 143)
		peer.raisePeerError(s.ctx)
		s.startController()
	})
}
