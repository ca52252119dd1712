package history

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// AnnotationStopped marks a recorded pod that was observed to be terminating before it exited.
const AnnotationStopped = "history.trainer.kubeflow.org/stopped"

// MayBeRunning reports whether the record of a pod lacks its end.
func MayBeRunning(pod *corev1.Pod) bool {
	wasRemoved := ptr.Deref(pod.DeletionGracePeriodSeconds, -1) == 0
	return !podinfo.HasTerminated(pod) && !wasRemoved && !timeline.HasVanished(pod)
}

// causedFailure reports whether the controller reported the pod as the cause of a failure in any attempt.
func (r *Record) causedFailure(pod *corev1.Pod) bool {
	isCause := func(f *trainer.Failure) bool { return f != nil && f.PodName == pod.Name }
	if isCause(r.TrainJob.Status.LastFailure) {
		return true
	}
	return slices.ContainsFunc(r.Transitions, func(t Transition) bool { return isCause(t.Failure) })
}
