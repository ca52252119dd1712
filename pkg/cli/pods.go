package cli

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// getJobAndPods reads a TrainJob and the pods of its latest attempt.
func (c *cluster) getJobAndPods(ctx context.Context, name string) (*inspect.Objects, error) {
	job, err := c.get(ctx, name)
	if err != nil {
		return nil, err
	}

	pods, err := c.listPods(ctx, listOptionsForJobSet(name))
	if err != nil {
		return nil, err
	}

	objects := &inspect.Objects{Job: job, Pods: pods}
	_ = c.readRuntime(ctx, objects) // Only needed to compute indexes for MPI pods created by Kubeflow Trainer.
	removeStaleObjects(objects)

	return objects, nil
}

// isTrainingPod reports whether a pod has the training container.
func isTrainingPod(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == trainer.ContainerNode })
}

func getContainerStatus(pod *corev1.Pod, container string) corev1.ContainerStatus {
	for _, status := range podinfo.ContainerStatuses(pod) {
		if status.Name == container {
			return status
		}
	}

	return corev1.ContainerStatus{}
}

func hasStarted(pod *corev1.Pod, container string) bool {
	status := getContainerStatus(pod, container)
	return status.State.Running != nil || status.State.Terminated != nil || status.LastTerminationState.Terminated != nil
}

// hasExited reports whether a container has terminated and does not restart.
func hasExited(pod *corev1.Pod, container string) bool {
	terminated := getContainerStatus(pod, container).State.Terminated
	if terminated == nil {
		return false
	}

	return terminated.ExitCode == 0 || pod.Spec.RestartPolicy == corev1.RestartPolicyNever || pod.Status.Phase == corev1.PodFailed
}

func withResource(list corev1.ResourceList, name corev1.ResourceName, quantity resource.Quantity) corev1.ResourceList {
	if list == nil {
		list = corev1.ResourceList{}
	}

	list[name] = quantity

	return list
}

// parseResource parses the quantity of a flag such as --memory.
func parseResource(flag, value, example string) (resource.Quantity, error) {
	quantity, err := resource.ParseQuantity(value)
	lacksUnit := flag == "memory" && quantity.Value() < 1<<20
	if err != nil || quantity.Sign() < 0 || lacksUnit {
		return quantity, fmt.Errorf("invalid --%s value %q: must be a quantity such as %s", flag, value, example)
	}

	return quantity, nil
}
