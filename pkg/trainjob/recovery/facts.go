package recovery

import (
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// minRendezvousTimeout is less than the time for which any framework waits for its peers.
const minRendezvousTimeout = time.Minute

// collectFacts adds what the pods show to the facts in the status. It never clears a fact.
func collectFacts(a *attempt) trainer.AttemptFacts {
	facts := a.recordedFacts()

	for _, pod := range filter(a.versions, a.isCurrent) {
		if isConfirmedDisruption(pod.Failure) {
			facts.Disrupted = true
		}
		if failedByItself(pod) && a.isTraining(pod) {
			facts.Failed = true
		}
		if isOwnError(pod.Failure) || isOwnError(pod.ExitError) {
			facts.OwnError = true
		}
		if dooms(a, pod) {
			facts.Doomed = true
		}
	}

	// If a Job deletes its failed pods, the controller can miss the failure that preceded a deletion.
	for _, pod := range deletedFirst(a) {
		if job := a.jobOf[pod.Member]; a.isTraining(pod) && job != nil && job.KeepsFailedPods {
			facts.Deleted = true
		}
	}

	if findAwaitedPod(a) != nil {
		facts.Suspected = true
	}
	if hasTooFewElasticPods(a) {
		facts.Doomed = true
	}

	return facts
}

// addFinalFacts adds what is known only once the attempt has ended. Until then, a node can recover and a pod can still fail.
func addFinalFacts(a *attempt, facts trainer.AttemptFacts, end ending) trainer.AttemptFacts {
	for _, pod := range unfinishedPods(a) {
		if pod.NodeNotReady() {
			facts.Disrupted = true
		} else if pod.IsLost(a.Now) {
			facts.Suspected = true
		}
	}

	if end == failed && onlyDeletionExplainsFailure(a, facts) {
		facts.Deleted = true
	}

	return facts
}

// unfinishedPods returns the pods that should still be training, or that have not stopped yet.
func unfinishedPods(a *attempt) []*podinfo.Pod {
	return filter(a.pods, func(pod *podinfo.Pod) bool { return !pod.Terminated && !pod.Succeeded && !a.stoppedOnRequest(pod) })
}

// deletedFirst returns the versions of pods that were deleted before any training pod had failed by itself. A Job deletes its
// pods only after one has failed, so these deletions are someone else's. This is the only order that matters.
func deletedFirst(a *attempt) []*podinfo.Pod {
	if a.recordedFacts().Failed {
		return nil
	}

	versions := filter(a.versions, a.isCurrent)
	isFailure := func(pod *podinfo.Pod) bool { return failedByItself(pod) && a.isTraining(pod) }
	if i := slices.IndexFunc(versions, isFailure); i >= 0 {
		versions = filter(versions[:i], func(pod *podinfo.Pod) bool { return pod.InWatchOrder })
	}

	return filter(versions, func(pod *podinfo.Pod) bool {
		job := a.jobOf[pod.Member]
		withItsJob := job == nil || !job.DeletionTimestamp.IsZero()
		afterSuccess := trainingFinished(a) && !dooms(a, pod)

		return isDeletion(pod.Failure) && !withItsJob && !afterSuccess
	})
}

// onlyDeletionExplainsFailure reports whether the attempt cannot succeed, although no pod has failed by itself in a way that
// would explain it. With restartPolicy Never, such a pod would remain.
func onlyDeletionExplainsFailure(a *attempt, facts trainer.AttemptFacts) bool {
	failedPods := filter(a.versions, func(pod *podinfo.Pod) bool {
		return a.isCurrent(pod) && failedByItself(pod) && !stepSucceeded(a, pod.ReplicatedJob)
	})

	if failedJobs := a.failedJobs(); len(failedJobs) > 0 {
		hidesFailures := slices.ContainsFunc(failedJobs, func(job *podinfo.Job) bool { return !job.KeepsFailedPods })
		return !hidesFailures && !facts.Failed && len(failedPods) == 0
	}

	// A Job deletes its pods just before it reports its failure.
	isFatal := func(pod *podinfo.Pod) bool {
		job := a.jobOf[pod.Member]
		isRetried := a.elastic || job == nil || job.ReplacesStoppedPods

		return dooms(a, pod) || !isRetried
	}

	return facts.Doomed && !slices.ContainsFunc(failedPods, isFatal)
}

// dooms reports whether the attempt cannot succeed after the failure of a pod.
func dooms(a *attempt, pod *podinfo.Pod) bool {
	stopped := isDisruption(pod.Failure) || pod.IsInterrupted()

	switch {
	case a.elastic && a.isTraining(pod):
		return a.hostsRendezvous(pod) && (stopped || pod.Terminated)
	case !stopped:
		return false
	case a.needed[pod.Member]:
		// The pod may exit with code 0 unobserved, so a success of its Job would prove nothing.
		return pod.IsInterrupted() || !a.jobOf[pod.Member].ReplacesStoppedPods
	case isDeletion(pod.Failure):
		// JobSet deletes pods such as MPI workers once the launcher has succeeded.
		return a.isTraining(pod) && !successCriteriaMet(a) && !anyTrainingPodSucceeded(a)
	}

	// The ranks of an MPI worker can save a checkpoint and exit with code 0, and so does the launcher.
	return a.isTraining(pod)
}

// hasTooFewElasticPods reports whether an elastic TrainJob can no longer reach minNodes, because its Job does not replace the
// pods that exited with code 0 when the kubelet stopped them.
func hasTooFewElasticPods(a *attempt) bool {
	i := trainjob.TrainerIndex(a.JobSet)
	if !a.elastic || i < 0 || trainingFinished(a) {
		return false
	}

	interrupted := filter(a.pods, func(pod *podinfo.Pod) bool {
		return a.isTraining(pod) && pod.IsInterrupted() && pod.DeletionTimestamp == nil
	})
	remaining := trainjob.PodCount(&a.JobSet.Spec.ReplicatedJobs[i]) - int32(len(interrupted))

	return len(interrupted) > 0 && remaining < a.minNodes
}

// findAwaitedPod returns a training pod for which another one has probably waited in vain at the rendezvous, or nil.
func findAwaitedPod(a *attempt) *podinfo.Pod {
	if a.status.Training != nil {
		return nil // All pods have been ready.
	}

	isTraining := func(pod *podinfo.Pod) bool { return a.isCurrent(pod) && a.isTraining(pod) }
	timedOut := first(filter(a.versions, isTraining), func(pod *podinfo.Pod) bool {
		return failedByItself(pod) && pod.RanBeforeExit >= minRendezvousTimeout
	})
	if timedOut == nil {
		return nil
	}

	// On a full cluster, the pod starts as soon as the timeout has freed a node, and its Job then deletes it.
	startedTooLate := func(pod *podinfo.Pod) bool {
		f := pod.Failure
		return f != nil && isDeletion(f) && f.Container == timedOut.Failure.Container && pod.RanBeforeExit < minRendezvousTimeout
	}

	return first(filter(slices.Concat(a.pods, a.versions), isTraining), func(pod *podinfo.Pod) bool {
		isReplacement := pod.Index >= 0 && pod.Index == timedOut.Index
		missing := pod.NotStarted || startedTooLate(pod)

		return missing && !isReplacement
	})
}

// failedByItself reports whether a pod has failed without being disrupted: it has exited with an error, even a peer error, or was
// rejected or evicted by its kubelet. isOwnError is stricter.
func failedByItself(pod *podinfo.Pod) bool { return pod.Failure != nil && !isDisruption(pod.Failure) }

func isDisruption(f *trainer.Failure) bool { return f.Category == trainer.CategoryDisruption }

// isDeletion reports whether a pod was deleted without any indication of who deleted it.
func isDeletion(f *trainer.Failure) bool {
	return isDisruption(f) && f.Reason == trainer.FailureDeleted
}

// isConfirmedDisruption reports whether Kubernetes has marked a pod as evicted, preempted, shut down or on an unreachable node.
func isConfirmedDisruption(f *trainer.Failure) bool { return isDisruption(f) && !isDeletion(f) }

// isOwnError reports whether a pod's status shows that a missing peer cannot have caused its failure. It ignores logs, which the
// controller reads only for a few pods and may fail to read. f may be nil.
func isOwnError(f *trainer.Failure) bool {
	return f != nil && (trainjob.IsOwnError(f) || f.Reason == trainer.FailureStartError)
}
