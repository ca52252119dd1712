package pending

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// describeOldJob returns a reason and a message if a Job of a deleted JobSet has a name that js
// needs. Otherwise, both are empty.
//
// JobSet deletes its Jobs in the foreground when it restarts or finishes. A pod on a dead node then
// keeps its Job, even after the TrainJob has been deleted. See
// https://kubernetes.io/docs/concepts/architecture/garbage-collection/#foreground-deletion.
func describeOldJob(js *jobset.JobSet, children podinfo.Children, now time.Time) (reason, message string) {
	replicas := trainjob.Replicas(js)

	for _, job := range children.OldJobs {
		if job.JobIndex >= replicas[job.ReplicatedJob] {
			continue
		}

		cause := fmt.Sprintf("An earlier Job %q is still being deleted, and the TrainJob continues once it is gone.", job.Name)
		pods := slices.DeleteFunc(slices.Clone(children.OldPods), func(pod *podinfo.Pod) bool { return pod.JobUID != job.UID })
		if advice := LostPodAdvice(pods, now); advice != "" {
			return trainer.ReasonPodStuckTerminating, cause + " " + advice + "."
		}

		return trainer.ReasonJobSetConflict,
			cause + " If it remains, check its finalizers and those of its pods, or use another TrainJob name."
	}

	return "", ""
}

// LostPodAdvice names one of the given pods that is lost, and the command that removes it. It is
// for pods that keep an object whose name a TrainJob needs. The result has no final period, and is
// empty if no pod is lost.
func LostPodAdvice(pods []*podinfo.Pod, now time.Time) string {
	pod := firstLostPod(pods, now)
	if pod == nil {
		return ""
	}

	return fmt.Sprintf("Pod %q on node %q has not terminated. If the node is powered off, force-delete the pod: "+
		"kubectl delete pod -n %s %s --force (or else, use another TrainJob name)", pod.Name, pod.Node, pod.Namespace, pod.Name)
}

// firstLostPod returns the first lost pod by name, or nil.
func firstLostPod(pods []*podinfo.Pod, now time.Time) *podinfo.Pod {
	lost := slices.DeleteFunc(slices.Clone(pods), func(pod *podinfo.Pod) bool { return !pod.IsLost(now) })
	if len(lost) == 0 {
		return nil
	}

	return slices.MinFunc(lost, func(a, b *podinfo.Pod) int { return cmp.Compare(a.Name, b.Name) })
}
