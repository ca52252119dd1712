package model

import (
	"maps"
	"reflect"
	"slices"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// checkJobSet checks a write to a TrainJob's JobSet.
func (c *checker) checkJobSet(h *history, write change) {
	before := c.server.jobSet(write.before)
	after := c.server.jobSet(write.after)
	if write.verb == "delete" {
		restarted := c.attempts[before.UID].ended && getAttemptNumber(before) <= h.job.Status.Restarts
		stopped := isLimitExceeded(h.job) && terminalCondition(before) == nil && !ownsClaims(before)
		if !restarted && !stopped && !c.mustReplaceClaim(before) {
			c.addViolationf("unexpected deletion of %s: the TrainJob has not restarted, exceeded a limit or lost its claim", write.key)
		}
		return
	}

	template := getPodTemplate(&after.Spec)
	if revision := template.Labels[labelRevision]; !slices.Contains(slices.Collect(maps.Values(h.snapshots)), revision) {
		c.addViolationf("%s was built from %s, which is not in any snapshot owned by the TrainJob", write.key, revision)
	}
	if rjob := getTrainerJob(&after.Spec); rjob != nil && *rjob.Template.Spec.Completions != getParallelism(after) {
		c.addViolationf("%s has parallelism %d and %d completions", write.key, getParallelism(after), *rjob.Template.Spec.Completions)
	}
	if before != nil && getParallelism(before) != getParallelism(after) {
		c.count("scaled")
	}

	switch {
	case before == nil:
		limits := specLimits(h.job, nil)
		if h.removedSnapshots == 0 {
			limits = specLimits(h.job, c.runPolicies[template.Labels[labelRevision]])
		}
		if isPastSyncWindow(getDeadline(h.job, limits)) {
			c.addViolationf("%s was created after the deadline", write.key)
		}
		c.checkPodGroup(h, after)
		c.checkNextAttempt(h, after)
	case !*before.Spec.Suspend:
		keepsClaims := isLimitExceeded(h.job) && ownsClaims(before)
		if *after.Spec.Suspend && !h.everSuspended && h.job.Status.State != trainer.TrainJobComplete && !keepsClaims {
			c.addViolationf("%s was suspended, but its TrainJob is neither suspended nor Complete", write.key)
		}
		if !reflect.DeepEqual(getPodTemplate(&before.Spec), template) {
			c.addViolationf("the pod template of %s changed while it was running", write.key)
		}
	case !*after.Spec.Suspend:
		c.checkResume(h, after)
	}
}

// ownsClaims reports whether the deletion of a JobSet would delete claims. In the model, no policy retains them.
func ownsClaims(js *jobset.JobSet) bool { return len(js.Spec.VolumeClaimPolicies) > 0 }

// mustReplaceClaim reports whether a suspended JobSet cannot resume, because its claim has been deleted.
func (c *checker) mustReplaceClaim(js *jobset.JobSet) bool {
	k := getClaimKey(&getPodTemplate(&js.Spec).Spec)
	claim := c.attempts[js.UID].claim
	isLost := claim == "" || claim != getLiveUID(c.server.objects[k])

	return *js.Spec.Suspend && k.name != "" && isLost
}

// checkResume checks that a JobSet may be unsuspended.
func (c *checker) checkResume(h *history, js *jobset.JobSet) {
	c.count("resumed")
	if isPastSyncWindow(h.suspendedAt) {
		c.addViolationf("JobSet %s was resumed while its TrainJob is suspended", js.Name)
	}
	if getParallelism(js) > getNumNodes(h.job) && isPastSyncWindow(h.scaledAt) {
		c.addViolationf("JobSet %s was resumed with %d nodes, want at most %d", js.Name, getParallelism(js), getNumNodes(h.job))
	}

	for _, pod := range c.server.listLocked(pods) {
		known := pod.GetLabels()[jobset.JobSetUIDKey] == string(js.UID) && isPastSyncWindow(c.seenPods[pod.GetUID()])
		if known && isActive(c.server.pod(pod)) {
			c.addViolationf("JobSet %s was resumed while pod %s still exists", js.Name, pod.GetName())
		}
	}

	// Without the snapshot that the JobSet was built from, the controller cannot recreate the PodGroup.
	if h.removedSnapshots == 0 {
		c.checkPodGroup(h, js)
	}
}

// checkPodGroup checks that the TrainJob owns a PodGroup when its JobSet starts running, if the pods reference a PodGroup.
func (c *checker) checkPodGroup(h *history, js *jobset.JobSet) {
	if getPodTemplate(&js.Spec).Labels[labelPodGroup] == "" {
		return
	}
	recentlyRemoved := !h.podGroupRemovedAt.IsZero() && !isPastSyncWindow(h.podGroupRemovedAt)
	if c.getChild(podGroups, h.job) == nil && !recentlyRemoved && getOutcome(h.job) == "" {
		c.addViolationf("JobSet %s is running without a PodGroup owned by its TrainJob", js.Name)
	}
}
