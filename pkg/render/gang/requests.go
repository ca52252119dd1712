package gang

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"
)

// podRequests is what a scheduler sets aside for a pod, by the library that kube-scheduler
// counts with. That one expects a pod that the API server has taken, so what the API server
// fills in is filled in before: a limit stands for a request that is missing.
func podRequests(spec *corev1.PodSpec) corev1.ResourceList {
	pod := &corev1.Pod{Spec: *spec.DeepCopy()}
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			r := &containers[i].Resources
			r.Requests = withDefaults(r.Requests, r.Limits)
		}
	}
	if whole := pod.Spec.Resources; whole != nil {
		containers := resource.AggregateContainerRequests(pod, resource.PodResourcesOptions{})
		limits := corev1.ResourceList{}
		for name, limit := range whole.Limits {
			if _, requested := containers[name]; !requested {
				limits[name] = limit
			}
		}
		whole.Requests = withDefaults(whole.Requests, limits)
	}
	return resource.PodRequests(pod, resource.PodResourcesOptions{})
}

// withDefaults adds what only the defaults have.
func withDefaults(list, defaults corev1.ResourceList) corev1.ResourceList {
	all := corev1.ResourceList{}
	for _, quantities := range []corev1.ResourceList{defaults, list} {
		for name, quantity := range quantities {
			all[name] = quantity
		}
	}
	return all
}
