package model

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// story is a sequence of events in the life of a pipeline with two training pods, after which everything succeeds.
type story struct {
	settings settings
	events   func(*script)
	restarts int32
	counted  int32
	// runs is the number of attempts in which a replicated job starts.
	runs map[string]int
}

var (
	fullPipeline = settings{
		restartedBy:    actorController,
		handlesSIGTERM: true,
		pipeline:       pipeline{initializers: 2, hasUpload: true},
	}
	pipelineWithPartners = settings{
		restartedBy: actorController,
		pipeline:    pipeline{initializers: 1, sharded: true, hasServer: true, hasEvaluator: true, hasUpload: true},
	}
	retryingPipeline = settings{
		restartedBy: actorController,
		pipeline:    pipeline{initializers: 3, hasUpload: true, hasSideJob: true, hasSidecar: true, stepRetries: 2},
	}
)

// oneFaultInEachStage interrupts training in a way that its Job counts as a success.
var oneFaultInEachStage = story{
	settings: fullPipeline,
	events: func(s *script) {
		s.inject(s.advanceTo(datasetJob), podCrashed)
		s.inject(s.advanceTo(trainerJob), nodeShutDown)
		s.inject(s.advanceTo(uploadJob), podEvicted)
	},
	restarts: 3,
	counted:  1,
	runs:     map[string]int{datasetJob: 2, tokenizerJob: 1, trainerJob: 2},
}

var stories = map[string]story{
	"each stage has a fault": oneFaultInEachStage,
	"a new snapshot repeats the download": {
		settings: fullPipeline,
		events: func(s *script) {
			pod := s.advanceTo(trainerJob)
			s.takeNewSnapshot()
			s.inject(pod, podCrashed)
		},
		restarts: 1,
		counted:  1,
		runs:     map[string]int{datasetJob: 2, tokenizerJob: 2, trainerJob: 2},
	},
	"finished training survives a new snapshot": {
		settings: fullPipeline,
		events: func(s *script) {
			pod := s.advanceTo(uploadJob)
			s.takeNewSnapshot()
			s.inject(pod, podCrashed)
		},
		restarts: 1,
		counted:  1,
		runs:     map[string]int{datasetJob: 1, tokenizerJob: 1, trainerJob: 1, uploadJob: 2},
	},
	"a step is interrupted when it runs again after its input": {
		settings: fullPipeline,
		events: func(s *script) {
			pod := s.advanceTo(trainerJob)
			s.takeNewSnapshot()
			s.inject(pod, podCrashed)
			s.inject(s.advanceTo(tokenizerJob), nodeShutDown)
		},
		restarts: 2,
		counted:  1,
		runs:     map[string]int{datasetJob: 2, tokenizerJob: 3},
	},
	"the claim is deleted during the upload, and training is interrupted when it runs again": {
		settings: fullPipeline,
		events: func(s *script) {
			s.advanceTo(uploadJob)
			s.patch(actorUser, scriptedJob, harness.SuspendPatch)
			s.awaitState(trainer.TrainJobSuspended)
			s.delete(actorUser, claimKey(scriptedJob.name), deleteBackground)
			s.patch(actorUser, scriptedJob, harness.ResumePatch)
			s.inject(s.advanceTo(trainerJob), nodeShutDown)
		},
		restarts: 1,
		runs:     map[string]int{datasetJob: 2, tokenizerJob: 2, trainerJob: 3},
	},
	"the Jobs of the steps retry by themselves": {
		settings: retryingPipeline,
		events: func(s *script) {
			s.inject(s.advanceTo(datasetJob), podCrashed)
			s.inject(s.advanceTo(datasetJob), podEvicted)
			s.inject(s.advanceTo(uploadJob), gpuFailed)
		},
		runs: map[string]int{datasetJob: 1, trainerJob: 1, uploadJob: 1},
	},
	"a lost pod keeps a step from completing": {
		settings: retryingPipeline,
		events:   func(s *script) { s.loseNode(s.advanceTo(datasetJob)) },
		restarts: 1,
		runs:     map[string]int{datasetJob: 1, modelJob: 1, trainerJob: 1},
	},
	"a crash counts despite the eviction of a side job": {
		settings: retryingPipeline,
		events: func(s *script) {
			pod := s.advanceTo(trainerJob)
			s.inject(s.podOf(sideJob), podEvicted)
			s.inject(pod, podCrashed)
		},
		restarts: 1,
		counted:  1,
		runs:     map[string]int{datasetJob: 1, trainerJob: 2, sideJob: 2},
	},
	"a finished shard and a finished rank are removed, and the upload fails after the evaluator has succeeded": {
		settings: pipelineWithPartners,
		events: func(s *script) {
			for _, name := range []string{datasetJob, trainerJob} {
				pod := s.advanceTo(name)
				s.exit(pod, 0)
				pod.drain()
				s.settle()
			}
			s.exit(s.advanceTo(evaluatorJob), 0)
			s.inject(s.advanceTo(uploadJob), podCrashed)
		},
		restarts: 1,
		counted:  1,
		runs:     map[string]int{datasetJob: 1, serverJob: 1, trainerJob: 1, evaluatorJob: 1, uploadJob: 2},
	},
	"the controller sees training fail before it sees the Job of a removed download succeed": {
		settings: fullPipeline,
		events: func(s *script) {
			download := s.advanceTo(datasetJob)
			defer s.stallWatch(jobs)()
			s.exit(download, 0)
			download.drain()
			s.inject(s.advanceTo(trainerJob), podEvicted)
			s.settle()
		},
		restarts: 1,
		runs:     map[string]int{datasetJob: 1, trainerJob: 2},
	},
	"the controller sees training stop before it sees a stopped download succeed": {
		settings: retryingPipeline,
		events: func(s *script) {
			s.inject(s.advanceTo(tokenizerJob), nodeShutDown)
			s.settle()
			resumePods, resumeJobs := s.stallWatch(pods), s.stallWatch(jobs)
			pod := s.advanceTo(trainerJob)
			s.inject(pod, nodeShutDown)
			resumePods()
			s.settle()
			resumeJobs()
			s.awaitNextAttempt(pod)
			s.wantCause(pod.pod)
		},
		restarts: 1,
		runs:     map[string]int{datasetJob: 1, trainerJob: 2},
	},
	"a sidecar fails before a broken GPU is reported": {
		settings: retryingPipeline,
		events:   func(s *script) { s.inject(s.advanceTo(trainerJob), gpuFailed) },
		restarts: 1,
		runs:     map[string]int{datasetJob: 1, trainerJob: 2},
	},
}

func (st story) want() result {
	want := completed
	want.restarts = st.restarts
	want.counted = st.counted

	return want
}

// play runs the story from the creation of the TrainJob to its end.
func (st story) play(s *script) {
	s.backoffLimit = st.counted
	s.startTrainJob(2)
	st.events(s)
	s.advanceTo("")

	for name, want := range st.runs {
		s.wantRuns(name, want)
	}
}

func TestPipeline(t *testing.T) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) { runScript(t, story.settings, story.want(), story.play) })
	}
}

// A crash neither repeats recorded training nor completes an untrained TrainJob. A short run samples the writes of one story.
func TestCrashAtEachWrite(t *testing.T) {
	seed := harness.Seed(t)
	stride := harness.ShortOrLong(8, 1)
	selected := harness.ShortOrLong(map[string]story{"each stage has a fault": oneFaultInEachStage}, stories)

	for name, story := range selected {
		// The last run is the one in which the story ends before that write.
		for write, crashed := stride, true; crashed; write += stride {
			crashed = false
			t.Run(fmt.Sprintf("%s/write %d", name, write), func(t *testing.T) {
				runScriptOnce(t, seed, story.settings, story.want(), func(s *script) {
					random := forkRand(s.random)
					s.wg.Go(func() { crashed = s.crashAtWrite(write, random) })
					story.play(s)
				})
			})
		}
	}
}

// crashAtWrite crashes the controller when its nth write from now has taken effect, and runs the next process until the script
// ends. In between, the next steps start and finish without a controller. It returns false if there is no such write.
func (s *script) crashAtWrite(n int, random *rand.Rand) bool {
	const downtime = 30 * time.Second

	if !s.awaitWrites(s.ctx, n) {
		return false
	}

	s.stopController()
	s.recordCrash()
	time.Sleep(downtime)
	s.runProcess(s.ctx, random)

	return true
}
