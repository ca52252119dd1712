package jobset

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// This file decides whether the controller has seen enough of a TrainJob's pods to complete it.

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
		c.recorder.Eventf(o.job, corev1.EventTypeWarning, controller.EventPodWatchDelayed,
			"The Jobs have succeeded, but one of their pods is gone, and may have been interrupted. "+
				"Waiting for the controller's pod watch, which is over a minute behind. "+
				"Ask your administrator to check the API server and the TrainJob controller's log.")
	}
}
