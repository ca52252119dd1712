package cluster

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// IsTrainingPod reports whether a pod has the training container.
func IsTrainingPod(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == trainer.ContainerNode })
}

// GetContainerStatus returns the status of a container or an init container, or the zero value.
func GetContainerStatus(pod *corev1.Pod, container string) corev1.ContainerStatus {
	for _, status := range podinfo.ContainerStatuses(pod) {
		if status.Name == container {
			return status
		}
	}

	return corev1.ContainerStatus{}
}
