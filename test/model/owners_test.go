package model

import (
	"testing"
)

// An orphan deletion removes the owner of a JobSet without changing its generation.
func TestOrphanedJobSetIsNotUpdated(t *testing.T) {
	runScript(t, elasticJob, result{}, func(s *script) {
		s.startTrainJob(1)

		defer s.stallWatch(jobSets)()
		s.patch(actorGC, key{resource: jobSets, name: scriptedJob.name}, `{"metadata":{"ownerReferences":null}}`)
		s.patch(actorUser, scriptedJob, `{"spec":{"trainer":{"numNodes":2}}}`)
		s.settle()
		s.delete(actorUser, scriptedJob, deleteBackground)
	})
}

// JobSet deletes the Job of a server when training fails, and with it the only pod that shows the node fault.
func TestUnobservedNodeFaultOfServer(t *testing.T) {
	want := restartedOnce
	want.counted = 1

	runScript(t, settings{restartedBy: actorController, pipeline: pipeline{hasServer: true, stepRetries: 1}}, want, func(s *script) {
		s.backoffLimit = 1
		s.startTrainJob(1)
		client := s.advanceTo(trainerJob)
		s.settle()

		s.crashController()
		s.inject(s.podOf(serverJob), gpuFailed)
		client.raisePeerError(s.ctx)
		s.settle()
		s.settle()
		s.stopDeletedPods()

		s.startController()
		s.awaitNextAttempt(client)
	})
}

// A restart deletes the Jobs of any earlier JobSet, because it needs their names and the garbage collector can be far behind.
func TestRestartDeletesJobsOfRemovedJobSet(t *testing.T) {
	want := restartedOnce
	want.counted = 1

	t.Run("a user deletes the new JobSet at once", func(t *testing.T) {
		runScript(t, settings{restartedBy: actorController}, want, func(s *script) {
			s.backoffLimit = 1
			s.startTrainJob(1)

			// The controller crashes before the status shows that the next attempt has started.
			pod := s.pod(0)
			pod.injectFault(s.ctx, podCrashed, pod.newReporter())
			s.awaitJobSetOfAttempt(2)
			s.crashController()
			s.settle()
			s.inject(s.pod(0), podCrashed)

			s.garbageCollectorStalled.Store(true)
			s.delete(actorUser, key{resource: jobSets, name: scriptedJob.name}, deleteBackground)
			s.startController()
			s.settle()
			s.wantCovered(deletedJobOfRemovedJobSet)
			s.garbageCollectorStalled.Store(false)
		})
	})

	t.Run("a deleted TrainJob had the same name", func(t *testing.T) {
		settings := settings{restartedBy: actorController, pipeline: pipeline{hasUpload: true}}

		runScript(t, settings, want, func(s *script) {
			s.backoffLimit = 1
			s.startTrainJob(1)
			s.advanceTo("")

			// The garbage collector removes everything but the Job of the upload.
			s.garbageCollectorStalled.Store(true)
			for _, k := range []key{
				scriptedJob, snapshotKey(scriptedJob.name), claimKey(scriptedJob.name), jobKey(scriptedJob.name, trainerJob),
				{resource: jobSets, name: scriptedJob.name}, {resource: services, name: scriptedJob.name},
			} {
				s.delete(actorUser, k, deleteBackground)
			}
			s.patch(actorUser, claimKey(scriptedJob.name), `{"metadata":{"finalizers":null}}`)

			s.startTrainJob(1)
			s.crash()
			s.wantCovered(deletedJobOfRemovedJobSet)
			s.garbageCollectorStalled.Store(false)
		})
	})
}

// awaitJobSetOfAttempt returns as soon as the JobSet of an attempt has been created.
func (s *script) awaitJobSetOfAttempt(number int32) {
	for {
		changed := s.server.nextChange("")
		if js := s.server.jobSet(s.server.get(key{resource: jobSets, name: scriptedJob.name})); js != nil && getAttemptNumber(js) == number {
			return
		}
		<-changed
	}
}
