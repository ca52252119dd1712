package gang

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"
)

// PodRequests returns a pod's effective requests, as computed by kube-scheduler. Like the API server, it
// first defaults missing requests to the corresponding limits.
func PodRequests(spec *corev1.PodSpec) corev1.ResourceList {
	pod := &corev1.Pod{Spec: *spec.DeepCopy()}
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			r := &containers[i].Resources
			r.Requests = withDefaults(r.Requests, r.Limits)
		}
	}

	if podLevel := pod.Spec.Resources; podLevel != nil {
		containers := resource.AggregateContainerRequests(pod, resource.PodResourcesOptions{})
		limits := corev1.ResourceList{}
		for name, limit := range podLevel.Limits {
			if _, requested := containers[name]; !requested {
				limits[name] = limit
			}
		}
		podLevel.Requests = withDefaults(podLevel.Requests, limits)
	}

	return resource.PodRequests(pod, resource.PodResourcesOptions{})
}

// withDefaults returns the union of two lists, preferring the values in list.
func withDefaults(list, defaults corev1.ResourceList) corev1.ResourceList {
	all := corev1.ResourceList{}
	for _, quantities := range []corev1.ResourceList{defaults, list} {
		maps.Copy(all, quantities)
	}
	return all
}
