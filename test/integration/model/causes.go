package model

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// orderTolerance is how far apart two events must be for their order to be certain, given clock skew and rounding.
	orderTolerance = 6 * time.Second
	// elasticRecoveryTime is how long a disruption explains the own errors of an elastic TrainJob at least.
	elasticRecoveryTime = 2 * time.Minute
)

// blamesCode reports whether a root cause is an error of the training code.
func blamesCode(cause *trainer.Failure) bool {
	return cause.Category == trainer.CategoryError || cause.Category == trainer.CategoryStall
}

// checkCause compares the root cause of an ended attempt with its real faults. The controller may choose only if it cannot
// know a fault, or the order of two faults.
func (c *checker) checkCause(a *attempt, cause *trainer.Failure) {
	codeErrors := filter(a.faults, (*podFault).isCodeError)
	if len(codeErrors) == 0 {
		c.checkCorrectProgram(a, cause)
		return
	}

	mayBeToBlame := func(err *podFault) bool {
		return !slices.ContainsFunc(a.faults, func(event *podFault) bool { return c.mustExplain(a, event, err) })
	}
	if !slices.ContainsFunc(codeErrors, mayBeToBlame) {
		c.count("error excused")
		if blamesCode(cause) {
			c.addViolationf("an error that a disruption explains was counted: %s", toJSON(cause))
		}
	}

	isToBlame := func(err *podFault) bool {
		peerWasMissing := a.followsRunning && cause.Reason == trainer.FailurePodNotStarted && slices.Contains(err.pendingPods, cause.Pod)
		if peerWasMissing && !c.isOwnError(err) {
			return false
		}

		return !err.replaced && !slices.ContainsFunc(a.faults, func(event *podFault) bool { return c.mayExplain(a, event, err) })
	}
	scaledDown := cause.Reason == trainer.FailureScaledDown && a.history.everScaled
	if slices.ContainsFunc(codeErrors, isToBlame) && !blamesCode(cause) && !scaledDown {
		c.addViolationf("a failure of the training code was not counted: %s", toJSON(cause))
	}
}

// checkMisleadingCause checks that a healthy pod whose error looks like its own is the root cause only if nothing distinguishes
// it from the pod that has crashed. Timestamps have a resolution of one second.
func (c *checker) checkMisleadingCause(a *attempt, cause *trainer.Failure) {
	if !blamesCode(cause) || !a.history.misleadingPods.Has(cause.Pod) {
		return
	}

	c.count("misleading pod blamed")
	for _, f := range a.faults {
		current := !f.replaced && f.training == a.training
		distinguishable := f.is(podOOMKilled) || f.at.Before(cause.Time.Time)
		if f.is(crashes...) && current && distinguishable {
			c.addViolationf("healthy pod %s is blamed for the crash of pod %s", cause.Pod, f.pod.Name)
		}
	}
}

// checkCorrectProgram checks that training code without an error is never blamed for a cause that the controller has observed.
// Only such blame and the limits in checkCounted use up retries, so nothing else can fail a correct program.
func (c *checker) checkCorrectProgram(a *attempt, cause *trainer.Failure) {
	isExcuse := func(f *podFault) bool {
		switch {
		case f.replaced:
			return false
		case f.is(nodeFaults...):
			return !a.allPodsHave(f.kind) // A fault that every pod has points to the TrainJob rather than to a node.
		case f.is(podUnscheduled):
			return a.followsRunning && f.training == a.training && c.isObservable(f)
		}

		return f.isDisruption() && c.isObservable(f)
	}

	switch {
	case !blamesCode(cause):
		c.count("correct program excused: " + string(cause.Category))
	case slices.ContainsFunc(a.faults, isExcuse):
		c.addViolationf("a disruption or node fault was counted against a correct program: %s", toJSON(cause))
	default:
		c.count("correct program blamed without an observed excuse")
	}
}

// mustExplain reports whether the controller has to excuse an error because of an event.
func (c *checker) mustExplain(a *attempt, event, err *podFault) bool {
	current := !event.replaced && event.training == a.training && !a.history.everScaled
	if !current || !event.isDisruption() || !c.isObservable(event) {
		return false
	}

	lead := err.at.Sub(event.at)
	switch {
	case c.elastic && lead > elasticRecoveryTime, c.elastic && err.is(hangs...):
		return false // Training has continued without the pod.
	case event.isNodeDown():
		return true
	case c.isOwnError(err), event.is(podDeleted): // A later deletion looks like that of the failing Job.
		return lead > time.Second
	}

	return true
}

// mayExplain reports whether the controller is allowed to excuse an error because of an event.
func (c *checker) mayExplain(a *attempt, event, err *podFault) bool {
	switch {
	case event.isCodeError():
		return false
	case event.isNodeDown(), event.is(nodeFaults...), !c.isOwnError(err):
		return true
	case err.training != a.training:
		return true // A resume has stopped the training that had the error.
	}

	return event.isDisruption() && event.at.Sub(err.at) < orderTolerance
}

// isOwnError reports whether an error is known not to be the consequence of a missing peer.
func (c *checker) isOwnError(f *podFault) bool {
	reported := f.is(podCrashed) && c.workerHook
	return reported || f.is(podOOMKilled)
}

// allPodsHave reports whether each of several indexes has had a type of fault.
func (a *attempt) allPodsHave(kind string) bool {
	indexes := sets.New[int]()
	for _, f := range a.faults {
		if f.is(kind) {
			indexes.Insert(getIndex(f.pod))
		}
	}

	job := a.history.job

	return indexes.Len() > 1 && indexes.Len() >= int(ptr.Deref(job.Status.Resources.NumNodes, getNumNodes(job)))
}

func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}
