package model

import (
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/podstatus"
)

// checkLiveness checks the liveness invariants for every TrainJob after recoveryPeriod. After this check,
// the controller must send no requests other than watches.
func (c *checker) checkLiveness() {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()

	c.expectIdle = true
	for _, o := range c.server.listLocked(trainJobs) {
		job := c.server.trainJob(o)
		if isManagedExternally(job) {
			continue // checkWrite allows no writes for this TrainJob.
		}

		js := c.server.jobSet(c.getChild(jobSets, job))
		if c.deletionWaitsForLostPod(job) {
			c.count(limitDeletionWaits)
			continue
		}
		if c.completedWithDeletedJobSet(job, js) {
			c.count(limitDeletedJobSet)
			continue
		}

		c.checkJobsStatus(job, js)
		if getOutcome(job) != "" {
			c.checkFinishedJob(job, js)
		} else {
			c.checkUnfinishedJob(job, js)
		}
	}
}

// deletionWaitsForLostPod reports whether a TrainJob is being deleted in the foreground, and one of its pods is lost.
func (c *checker) deletionWaitsForLostPod(job *trainer.TrainJob) bool {
	hasLostPod := func(a *attempt) bool { return slices.ContainsFunc(c.listUnfinishedPods(a), isLost) }
	isInForeground := slices.Contains(job.Finalizers, metav1.FinalizerDeleteDependents)

	return isInForeground && slices.ContainsFunc(c.histories[job.UID].allAttempts, hasLostPod)
}

// completedWithDeletedJobSet reports whether a TrainJob is Complete because an earlier JobSet of its current attempt has finished.
// js is the replacement of that JobSet, or nil.
func (c *checker) completedWithDeletedJobSet(job *trainer.TrainJob, js *jobset.JobSet) bool {
	if js == nil || job.Status.State != trainer.TrainJobComplete || c.attempts[js.UID].isFinished() {
		return false
	}

	return slices.ContainsFunc(c.histories[job.UID].allAttempts, func(a *attempt) bool {
		return a.number == getAttemptNumber(js) && a.isFinished()
	})
}

// checkJobsStatus checks that status.jobsStatus matches the JobSet status and the training pods, and that it counts no
// unfinished Job once the JobSet is deleted and its pods are terminal, gone or lost.
func (c *checker) checkJobsStatus(job *trainer.TrainJob, js *jobset.JobSet) {
	var statuses []jobset.ReplicatedJobStatus
	if js != nil {
		statuses = js.Status.ReplicatedJobsStatus
	}

	for _, name := range append(c.stages(), c.companions()...) {
		got := trainer.JobStatus{Name: name}
		if i := slices.IndexFunc(job.Status.JobsStatus, func(s trainer.JobStatus) bool { return s.Name == name }); i >= 0 {
			got = job.Status.JobsStatus[i]
		}

		s := getJobCounts(statuses, name)
		want := trainer.JobStatus{Name: name, Ready: s.Ready, Active: s.Active, Suspended: s.Suspended, Succeeded: s.Succeeded, Failed: s.Failed}
		hasPods := slices.ContainsFunc(c.server.listLocked(pods), func(pod *object) bool {
			return pod.GetLabels()[jobset.JobSetNameKey] == job.Name && getJobName(pod) == name && isActive(c.server.pod(pod))
		})
		switch {
		case len(statuses) == 0 && hasPods:
			want.Active = got.Active
		case name == trainerJob && s.Name != "":
			want = c.correctTrainingCounts(js, want)
		case len(statuses) == 0 || s.Name != "":
		case neverFinishes(name):
			want.Succeeded = got.Succeeded // It has not succeeded, but no pod needs its quota.
		default:
			want.Succeeded = 1 // The JobSet omits a finished step.
		}

		// A finished TrainJob keeps the Jobs that have succeeded, which include its finished steps.
		if job.Status.CompletionTime != nil {
			// JobSet can still restart after the deadline has suspended it. checkSucceededJobs limits the count.
			if len(statuses) == 0 {
				want.Succeeded = got.Succeeded
			} else if js.Status.Restarts > 0 {
				want.Succeeded = max(want.Succeeded, got.Succeeded)
			}
			if steps := job.Status.FinishedSteps; steps != nil && slices.Contains(steps.ReplicatedJobs, name) {
				want.Succeeded = 1
			}
		}

		failedWithJob := job.Status.State == trainer.TrainJobFailed && s.Failed > 0
		if getEffectiveLimits(job).BackoffLimit != nil && !failedWithJob {
			want.Failed = got.Failed // harness.StatusViolation compares it with the state, at each write.
		}

		if got != want {
			c.addViolationf("TrainJob %s has jobsStatus %+v, want %+v", job.Name, got, want)
		}
	}
}

// correctTrainingCounts returns the counts of the trainer job, given those of the JobSet. They differ even in a steady state, because
// JobSet stops updating its status if a lost pod keeps the name of one of its Jobs.
func (c *checker) correctTrainingCounts(js *jobset.JobSet, counts trainer.JobStatus) trainer.JobStatus {
	isRunning := !*js.Spec.Suspend && js.DeletionTimestamp == nil && terminalCondition(js) == nil
	if !isRunning || counts.Succeeded+counts.Failed > 0 {
		return counts
	}

	job := c.server.objects[jobKey(js.Name, trainerJob)]
	isCurrent := getOwnerUID(job) == js.UID && job.GetLabels()[labelRestartAttempt] == fmt.Sprint(js.Status.Restarts)
	if !isCurrent && js.Status.Restarts > 0 {
		counts.Ready = 0 // The JobSet has counted the pods from before its restart.
	}
	if !isCurrent || counts.Ready > 0 {
		return counts
	}

	var working int32
	for _, o := range c.server.listLocked(pods) {
		pod := c.server.pod(o)
		succeeded := pod.Status.Phase == corev1.PodSucceeded && !c.isEvidentlyInterrupted(pod)
		isWorking := isReady(pod) || succeeded
		if isWorking && getOwnerUID(o) == job.GetUID() && pod.DeletionTimestamp == nil {
			working++
		}
	}
	if working < getParallelism(js) {
		return counts
	}

	c.count("steady state: jobsStatus is ahead of JobSet")

	return trainer.JobStatus{Name: trainerJob, Ready: 1, Active: 1}
}

func (c *checker) checkFinishedJob(job *trainer.TrainJob, js *jobset.JobSet) {
	if getEffectiveLimits(job).TTLSecondsAfterFinished != nil {
		c.addViolationf("TrainJob %s was not deleted after its TTL expired", job.Name)
	}
	if isLimitExceeded(job) && js != nil && terminalCondition(js) == nil {
		if stopped := ownsClaims(js) && *js.Spec.Suspend; stopped {
			c.count("suspended to keep its claims")
		} else {
			c.addViolationf("TrainJob %s exceeded a limit, but its JobSet was not stopped", job.Name)
		}
	}

	for _, o := range c.server.listLocked(pods) {
		pod := c.server.pod(o)
		if c.getOwningTrainJob(pod) == job && pod.DeletionTimestamp == nil && neverFinishes(getJobName(pod)) && isReady(pod) {
			c.addViolationf("pod %s of finished TrainJob %s is still running", pod.Name, job.Name)
		}
	}

	// After a restart, the controller needs the snapshot to know which gang scheduling API was used. If the snapshot was
	// deleted, the PodGroup may remain until the TrainJob is deleted.
	h := c.histories[job.UID]
	knowsAPI := h.removedSnapshots == 0 || h.podGroupCreatedByProcess
	if knowsAPI && c.getChild(podGroups, job) != nil {
		c.addViolationf("the PodGroup of finished TrainJob %s was not deleted", job.Name)
	}
}

// checkUnfinishedJob checks that a TrainJob is not stuck. If the TrainJob is blocked, its status must report the reason.
func (c *checker) checkUnfinishedJob(job *trainer.TrainJob, js *jobset.JobSet) {
	status := &job.Status
	if getEffectiveLimits(job).ActiveDeadlineSeconds != nil {
		c.addViolationf("TrainJob %s is still %s/%s past its deadline", job.Name, status.State, status.Reason)
	}

	blockers := c.checkSnapshot(job, js)
	conflicts := func(k key) bool {
		return c.server.objects[k] != nil && getOwnerUID(c.server.objects[k]) != job.UID
	}
	supportingObjectConflicts := conflicts(key{resource: podGroups, name: job.Name}) || conflicts(caBundleKey(job.Name))
	if supportingObjectConflicts || conflicts(key{resource: jobSets, name: job.Name}) {
		blockers = append(blockers, trainer.ReasonJobSetConflict)
	}

	claim := c.server.objects[claimKey(job.Name)]
	isUnusable := conflicts(claimKey(job.Name)) || getLiveUID(claim) == ""
	if claim != nil && isUnusable && js == nil {
		blockers = append(blockers, trainer.ReasonVolumeClaimConflict)
		// Claims are not watched, and each retry can read the snapshot, and list the Jobs and pods.
		c.retrying.Insert(job.Name, claim.GetName(), snapshotKey(job.Name).name, "")
	}

	started := js != nil && !*js.Spec.Suspend
	switch {
	case js != nil && terminalCondition(js) != nil:
		c.addViolationf("TrainJob %s is still %s after its JobSet finished", job.Name, status.State)
	case js != nil && c.hasSucceeded(c.attempts[js.UID]):
		c.addViolationf("TrainJob %s is still %s after its training succeeded", job.Name, status.State)
	case *job.Spec.Suspend:
		// A JobSet that is being deleted starts no pods, and can wait for a lost one.
		isRunning := started && js.DeletionTimestamp == nil
		if status.State != trainer.TrainJobSuspended || isRunning {
			c.addViolationf("suspended TrainJob %s is %s/%s, or its JobSet is running", job.Name, status.State, status.Reason)
		}
	case started:
		c.checkStartedJob(job, js)
	case js != nil && c.restartWaitsForLostPod(js):
		c.count(limitJobSetWaits)
	case js != nil && c.isJobNameTaken(js) && status.State == trainer.TrainJobPending:
		// JobSet fails before it reports the suspension, for which a resume waits.
		c.count(limitEarlierJob)
	case status.State != trainer.TrainJobPending || !slices.Contains(blockers, status.Reason):
		c.addViolationf("TrainJob %s has no running JobSet and is %s/%s, want Pending with one of %v",
			job.Name, status.State, status.Reason, blockers)
	case supportingObjectConflicts:
		// Their creation is retried with backoff, and each retry first reads the snapshot and the claim.
		c.retrying.Insert(job.Name, snapshotKey(job.Name).name, caBundleKey(job.Name).name, claimKey(job.Name).name)
	}
}

// restartWaitsForLostPod reports whether JobSet cannot finish a restart of its own, because a lost pod keeps one of the old Jobs.
func (c *checker) restartWaitsForLostPod(js *jobset.JobSet) bool {
	return slices.ContainsFunc(c.listUnfinishedPods(c.attempts[js.UID]), func(pod *corev1.Pod) bool {
		return isLost(pod) && pod.Labels[labelRestartAttempt] != fmt.Sprint(js.Status.Restarts)
	})
}

// isJobNameTaken reports whether a Job of an earlier JobSet is being deleted, and has a name that
// js needs. Only a lost pod makes that last. JobSet reports the conflict in an Event, which the
// model does not have.
func (c *checker) isJobNameTaken(js *jobset.JobSet) bool {
	return c.attempts[js.UID].anyRun(func(run *jobRun) bool {
		other := c.server.objects[jobKey(js.Name, run.name)]
		return other != nil && other.GetDeletionTimestamp() != nil && getOwnerUID(other) != js.UID
	})
}

// checkSnapshot checks that a TrainJob has a snapshot if it can. Otherwise, it returns the valid Pending reasons.
func (c *checker) checkSnapshot(job *trainer.TrainJob, js *jobset.JobSet) []string {
	var blockers []string
	switch snapshot := c.server.objects[snapshotKey(job.Name)]; {
	case getOwnerUID(snapshot) == job.UID:
		if job.Status.RuntimeSnapshot == nil || job.Status.RuntimeSnapshot.UID != snapshot.GetUID() {
			c.addViolationf("TrainJob %s does not reference its snapshot in status.runtimeSnapshot", job.Name)
		}
	case snapshot == nil && c.server.objects[runtimeKey] != nil:
		c.addViolationf("TrainJob %s has no snapshot", job.Name)
	case js != nil:
		blockers = append(blockers, trainer.ReasonSnapshotInvalid) // Resuming with new patches requires the snapshot.
	case snapshot != nil:
		blockers = append(blockers, trainer.ReasonSnapshotConflict)
	default:
		blockers = append(blockers, trainer.ReasonWaitingForRuntime)
		if job.Status.FirstRunningTime != nil {
			c.count("runtime, snapshot and JobSet deleted")
		}
	}

	return blockers
}

// checkStartedJob checks a TrainJob whose JobSet is unsuspended and unfinished.
func (c *checker) checkStartedJob(job *trainer.TrainJob, js *jobset.JobSet) {
	status := &job.Status
	want := getNumNodes(job)
	isScaled := getParallelism(js) == want && ptr.Deref(status.Resources.NumNodes, want) == want
	if !isScaled && getTrainerJob(&js.Spec) != nil {
		c.addViolationf("TrainJob %s specifies %d nodes, but its JobSet has %d and status.resources.numNodes is %s",
			job.Name, want, getParallelism(js), toJSON(status.Resources.NumNodes))
	}

	a := c.attempts[js.UID]
	restartable := c.hasBackoffLimit(job)
	c.checkService(a, js)

	isObservable := c.isObservable
	if !restartable {
		isObservable = c.isFalseSuccessObservable
	}
	interrupted := slices.ContainsFunc(a.interruptions(), isObservable)

	lacksRank := slices.ContainsFunc(a.run(trainerJob).interruptions, isObservable)
	if lacksRank && !c.elastic && status.State == trainer.TrainJobRunning {
		c.addViolationf("TrainJob %s is Running, although a disruption has stopped one of its pods", job.Name)
	}

	mustWait := restartable && c.replacesFailedPods && slices.ContainsFunc(c.listUnfinishedPods(a), isLost)
	switch blocker := ptr.Deref(status.BlockedBy, trainer.Blocker{}).Kind; {
	case a.ended, restartable && a.isFailing():
		c.addViolationf("the failed attempt of TrainJob %s was not replaced", job.Name)
	case mustWait && status.Reason == trainer.ReasonPodStuckTerminating && !c.hasSucceeded(a):
		// The runtime has asked to wait for the lost pod.
	case len(a.interruptions()) > 0 && !restartable && status.Reason == trainer.ReasonPodInterrupted:
		// An interruption overrides the success criteria.
	case !a.succeededAt().IsZero():
		c.addViolationf("TrainJob %s is still %s after its Job met the success criteria", job.Name, status.State)
	case a.isFailing() && blocker != trainer.BlockerKindPod:
		c.addViolationf("TrainJob %s has blocker %q while its Job waits for a lost pod", job.Name, blocker)
	case a.anyRun(c.blocksDependents):
		c.checkBlockedStep(a, job)
	case interrupted && restartable, interrupted && blocker != trainer.BlockerKindPod:
		c.addViolationf("TrainJob %s was neither restarted nor reported as blocked after its training was interrupted", job.Name)
	case !restartable && c.hasFailedIndex(js):
		// As with a plain Job, the other indexes continue. The status must not look healthy.
		if status.State != trainer.TrainJobPending || status.LastFailure == nil {
			c.addViolationf("TrainJob %s is %s with lastFailure %s, although an index has failed", job.Name, status.State, toJSON(status.LastFailure))
		}
	case len(a.interruptions()) == 0:
		c.checkHealthyJob(job, js)
	}
}

// hasFailedIndex reports whether the trainer Job continues without an index that has exceeded backoffLimitPerIndex.
func (c *checker) hasFailedIndex(js *jobset.JobSet) bool {
	job := decode[batchv1.Job](c.server, c.server.objects[jobKey(js.Name, trainerJob)])
	if !c.limitsEachIndex || job == nil || job.Status.Failed <= c.podRetries {
		return false
	}

	return job.Status.Active+job.Status.Succeeded < *job.Spec.Completions
}

// checkBlockedStep checks a TrainJob whose attempt continues, although a lost pod keeps one of its steps from completing.
func (c *checker) checkBlockedStep(a *attempt, job *trainer.TrainJob) {
	// A restart would interrupt a step that runs in parallel.
	hasOtherStep := a.anyRun(func(run *jobRun) bool {
		isStage := slices.Contains(c.stages(), run.name)
		return isStage && run.succeededAt.IsZero() && c.server.objects[jobKey(job.Name, run.name)] != nil
	})

	switch {
	case c.hasBackoffLimit(job) && !hasOtherStep:
		c.addViolationf("TrainJob %s was not restarted, although only a lost pod keeps a step from completing", job.Name)
	case job.Status.BlockedBy == nil:
		c.addViolationf("TrainJob %s is %s without a blocker, although none of its steps can continue", job.Name, job.Status.State)
	}
}

// listUnfinishedPods returns the pods of an attempt that have not terminated.
func (c *checker) listUnfinishedPods(a *attempt) []*corev1.Pod {
	var unfinished []*corev1.Pod
	for _, o := range c.server.listLocked(pods) {
		if pod := c.server.pod(o); types.UID(pod.Labels[jobset.JobSetUIDKey]) == a.jobSet && !podstatus.IsTerminal(pod) {
			unfinished = append(unfinished, pod)
		}
	}

	return unfinished
}

// checkService checks that the host names of an attempt do not resolve to the pods of an earlier one.
func (c *checker) checkService(a *attempt, js *jobset.JobSet) {
	hasOldPod := slices.ContainsFunc(a.history.allAttempts, func(other *attempt) bool {
		return other != a && other.ended && len(c.listUnfinishedPods(other)) > 0
	})
	if !hasOldPod {
		return
	}

	service := decode[corev1.Service](c.server, c.server.objects[key{resource: services, name: js.Name}])
	if service.Spec.Selector[jobset.JobSetUIDKey] != string(js.UID) {
		c.addViolationf("the Service of TrainJob %s still selects a lost pod of an earlier attempt", js.Name)
	}
}

// checkHealthyJob checks the state and the blocker of a TrainJob whose attempt can still succeed.
func (c *checker) checkHealthyJob(job *trainer.TrainJob, js *jobset.JobSet) {
	unfinished := c.listUnfinishedPods(c.attempts[js.UID])
	if slices.ContainsFunc(unfinished, isLost) {
		c.count("steady state: lost pod")
		return
	}

	if c.isJobNameTaken(js) {
		c.count(limitEarlierJob)
		return
	}

	// A step that can run has finished by now, so the first unfinished job is the trainer job or is blocked.
	a := c.attempts[js.UID]
	unfinishedJobs := filter(c.stages(), func(name string) bool { return a.includes(name) && !a.run(name).complete })
	if len(unfinishedJobs) == 0 {
		c.addViolationf("TrainJob %s is still %s, although all of its stages are complete", job.Name, job.Status.State)
		return
	}
	current := unfinishedJobs[0]

	status := &job.Status
	blocker := ptr.Deref(status.BlockedBy, trainer.Blocker{}).Kind
	hasReadyPodZero := slices.ContainsFunc(unfinished, func(pod *corev1.Pod) bool {
		return getJobName(pod) == current && getIndex(pod) == 0 && isReady(pod)
	})
	lacksRank := !c.elastic && slices.ContainsFunc(unfinished, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == "" })
	wantState := trainer.TrainJobRunning
	wantBlocker := ""
	switch counts := getJobCounts(js.Status.ReplicatedJobsStatus, current); {
	case counts.Active == 0:
		wantState = trainer.TrainJobPending
		wantBlocker = trainer.BlockerKindJob
	case lacksRank, counts.Ready == 0 && !hasReadyPodZero: // An elastic TrainJob needs only pod 0 to be ready.
		wantState = trainer.TrainJobPending
		wantBlocker = trainer.BlockerKindPod
	case counts.Ready == 0: // It then reports what blocks the other pods.
		wantBlocker = blocker
	}
	if current != modelJob && slices.Contains(unfinishedJobs, modelJob) && blocker != "" {
		wantBlocker = blocker // Two initializers are blocked.
	}
	if current == uploadJob && status.State == trainer.TrainJobRunning {
		wantState = status.State // A TrainJob can stay Running while it waits for its upload, if it reports the blocker.
	}

	c.count("steady state: " + string(wantState))
	if status.State != wantState || blocker != wantBlocker {
		c.addViolationf("TrainJob %s is %s with blocker %q, want %s with blocker %q", job.Name, status.State, blocker, wantState, wantBlocker)
	}
}
