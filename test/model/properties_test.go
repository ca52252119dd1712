package model

import (
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// A short run has too few seeds to reach the limits of these properties, so each also has a script.

// longestRestart covers the wait for a lost pod, the longest backoff and the start of the next pods.
const longestRestart = 6 * time.Minute

func TestBrokenProgramFailsDespiteSlowPods(t *testing.T) {
	tests := map[string]struct {
		workerHook bool
		restarts   int32
	}{
		"an exception from the worker hook is counted at once":             {workerHook: true},
		"any other error is counted after the limit of tolerated failures": {restarts: maxTolerated},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			settings := settings{restartedBy: actorController, brokenProgram: true, slowPods: true, workerHook: test.workerHook}
			want := result{state: trainer.TrainJobFailed, reason: trainer.FailureError, restarts: test.restarts, counted: 1}

			runScript(t, settings, want, func(s *script) {
				s.startTrainJob(2)
				for range test.restarts + 1 {
					slow := s.pod(1)
					s.inject(s.pod(0), podCrashed)
					slow.recordFault(podOverdue, time.Now())
					time.Sleep(longestRestart)
					s.exit(slow, 137)
				}
			})
		})
	}
}

// The backoffLimit is 0, and each time the surviving rank raises an exception that looks like its own.
func TestCorrectProgramSurvivesUncountedCauses(t *testing.T) {
	causes := []string{podEvicted, podDeleted, nodeShutDown, gpuFailed, nodeLost}
	settings := settings{restartedBy: actorController, workerHook: true, obscurePeerErrors: true}
	want := completed
	want.restarts = int32(len(causes))

	runScript(t, settings, want, func(s *script) {
		s.startTrainJob(2)
		for _, cause := range causes {
			survivor := s.pod(0)
			victim := s.pod(1)
			s.wg.Go(func() {
				if running := victim.injectFault(s.ctx, cause, victim.newReporter()); running {
					s.settle()
					s.exit(victim, 143)
				}
			})

			time.Sleep(100 * time.Millisecond)
			survivor.raisePeerError(s.ctx)
			time.Sleep(longestRestart)
		}

		s.exit(s.pod(0), 0)
		s.exit(s.pod(1), 0)
	})
}
