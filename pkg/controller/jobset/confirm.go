package jobset

import (
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

// This file confirms the decisions that cannot be undone, because stale caches may have caused them.

// needsConfirmation reports whether a status must not be written on the basis of cached objects,
// because of its decision, or because it completes a TrainJob whose training may have been
// interrupted.
func needsConfirmation(o *observation, next *trainer.TrainJobStatus, observed jobstatus.Observed) bool {
	if decisionNeedsConfirmation(observed.JobSet, &observed.Decision) {
		return true
	}

	if !completes(o, next) || observed.JobSet == nil {
		return false
	}

	return jobstatus.PodCacheIsStale(o.job, next, observed) || !hasSeenEverySuccess(observed, o.children.Jobs)
}

// decisionNeedsConfirmation reports whether a decision cannot be undone, and stale caches may have
// caused it. js may be nil.
func decisionNeedsConfirmation(js *jobset.JobSet, decision *recovery.Decision) bool {
	if decision.Action != recovery.ActionNone || len(decision.FinishedSteps) > 0 {
		return true
	}
	// What remains to confirm are new facts with a backoffLimit. They are never cleared, and decide
	// whether the attempt counts.
	if addsFacts := decision.Recovery != nil; !addsFacts || !trainjob.UsesRecovery(js) {
		return false
	}

	// In a pipeline, what a pod's failure means depends on the other Jobs: one may have finished,
	// or have failed first.
	for _, role := range trainjob.Roles(js) {
		if role != trainjob.RoleTraining {
			return true
		}
	}

	return decision.RestsOnlyOnDeletion || decision.LacksJob
}

// confirmAttempt repeats observeAttempt with objects from the API server, because the status write
// would not conflict if the cached ones were stale. It returns the live observation, or a Stale error
// if that does not confirm the decision.
func (c *Controller) confirmAttempt(ctx context.Context, o *observation, observed *jobstatus.Observed) (*observation, error) {
	js, err := c.getJobSet(ctx, o.job)
	if err != nil {
		return nil, err
	}
	if js == nil || js.UID != o.jobSet.UID {
		return nil, controller.ErrStale
	}

	live, err := c.withLiveChildren(ctx, o, js)
	if err != nil {
		return nil, err
	}
	c.observeAttempt(live, observed)

	// The live objects show that the attempt continues. Wait for the caches to catch up.
	if !decisionNeedsConfirmation(js, &observed.Decision) && trainjob.JobSetFinishedCondition(js) == nil {
		return nil, controller.ErrStale
	}

	return live, nil
}

func completes(o *observation, next *trainer.TrainJobStatus) bool {
	return next.State == trainer.TrainJobComplete && !trainjob.IsFinished(o.job)
}

// awaitsRemovedPod reports whether a Job counts the success of a pod that is gone, and the pod watch
// may have yet to show how that pod ended. observed holds the live objects.
//
// A drained pod exits with code 0 and disappears, and its JobSet completes, all while the watch is
// behind. The watch is in order, so it has probably delivered that exit once it shows the other pods
// as they are now.
func awaitsRemovedPod(o *observation, observed jobstatus.Observed, live podinfo.Children) bool {
	return !hasSeenEverySuccess(observed, live.Jobs) && !maps.Equal(podVersions(o.children.Pods), podVersions(live.Pods))
}

func podVersions(pods []*podinfo.Pod) map[types.UID]string {
	versions := make(map[types.UID]string, len(pods))
	for _, pod := range pods {
		versions[pod.UID] = pod.ResourceVersion
	}

	return versions
}

// hasSeenEverySuccess reports whether the success of every pod that the Jobs count has been
// observed. The Job controller also counts a pod that exited with code 0 because it was stopped.
// With a backoffLimit, the result depends on the Jobs too, so none that the JobSet counts may be missing.
func hasSeenEverySuccess(observed jobstatus.Observed, jobs []*podinfo.Job) bool {
	for _, status := range observed.JobSet.Status.ReplicatedJobsStatus {
		var succeededJobs, countedPods int32
		for _, job := range jobs {
			if job.ReplicatedJob == status.Name && job.SuccessCriteriaMet {
				succeededJobs++
				countedPods += job.Succeeded
			}
		}

		lacksJob := trainjob.UsesRecovery(observed.JobSet) && succeededJobs < status.Succeeded
		if lacksJob || observed.Pods.Succeeded[status.Name] < countedPods {
			return false
		}
	}

	return true
}

// warnOfSlowPodWatch records one event if a completion keeps waiting for the pod watch.
func (c *Controller) warnOfSlowPodWatch(o *observation) {
	wait := o.state.podWatch
	_, warn := wait.advance(o.now)
	c.state.Update(o.job, func(s *jobState) { s.podWatch = wait })
	if warn {
		c.recorder.Eventf(o.job, corev1.EventTypeWarning, trainjob.EventPodWatchDelayed,
			"The Jobs have succeeded, but one of their pods is gone, and may have been interrupted. "+
				"Waiting for the controller's pod watch, which is over a minute behind. "+
				"Ask your administrator to check the API server and the TrainJob controller's log.")
	}
}

// confirmPreviousAttemptStopped returns a Stale error unless the API server shows that the previous
// attempt can neither run nor create a pod. The cache may lack a pod that a Job created just before
// it was deleted.
func (c *Controller) confirmPreviousAttemptStopped(ctx context.Context, o *observation) error {
	children, err := controller.GetLiveChildren(ctx, c.kubeClient, c.caches, o.job, nil)
	if err != nil {
		return err
	}

	live := *o
	live.children = children
	if next, _ := decideCreate(&live); next != actionCreate {
		return controller.ErrStale
	}

	return nil
}

// confirmNothingToAdopt uses a live read to check that a TrainJob migrated from Kubeflow Trainer
// has no JobSet. The Kubeflow Trainer controller may have created a JobSet just before it stopped.
func (c *Controller) confirmNothingToAdopt(ctx context.Context, o *observation) error {
	if !trainjob.HasForeignStatus(o.job) || trainjob.UsesExternalRuntime(o.job) || o.conflict != nil {
		return nil
	}

	return c.confirmNoJobSet(ctx, o.job)
}

// confirmNoJobSet returns a Stale error if the API server has a JobSet with a TrainJob's name.
func (c *Controller) confirmNoJobSet(ctx context.Context, job *trainer.TrainJob) error {
	js, err := c.getJobSet(ctx, job)
	if js != nil {
		return controller.ErrStale
	}

	return err
}
