package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestMergeResources(t *testing.T) {
	resourceList := func(name, quantity string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceName(name): resource.MustParse(quantity)}
	}
	for name, c := range map[string]struct {
		base, overrides, want corev1.ResourceRequirements
	}{
		"device request adds a limit": {
			overrides: corev1.ResourceRequirements{Requests: resourceList("nvidia.com/gpu", "2")},
			want:      corev1.ResourceRequirements{Requests: resourceList("nvidia.com/gpu", "2"), Limits: resourceList("nvidia.com/gpu", "2")}},
		"device request replaces the limit": {
			base:      corev1.ResourceRequirements{Requests: resourceList("nvidia.com/gpu", "2"), Limits: resourceList("nvidia.com/gpu", "2")},
			overrides: corev1.ResourceRequirements{Requests: resourceList("nvidia.com/gpu", "1")},
			want:      corev1.ResourceRequirements{Requests: resourceList("nvidia.com/gpu", "1"), Limits: resourceList("nvidia.com/gpu", "1")}},
		"huge pages request adds a limit": {
			overrides: corev1.ResourceRequirements{Requests: resourceList("hugepages-2Mi", "4Mi")},
			want:      corev1.ResourceRequirements{Requests: resourceList("hugepages-2Mi", "4Mi"), Limits: resourceList("hugepages-2Mi", "4Mi")}},
		"new limit preserves the request": {
			base:      corev1.ResourceRequirements{Requests: resourceList("cpu", "1")},
			overrides: corev1.ResourceRequirements{Limits: resourceList("cpu", "8")},
			want:      corev1.ResourceRequirements{Requests: resourceList("cpu", "1"), Limits: resourceList("cpu", "8")}},
		"new limit with an explicit request": {
			base:      corev1.ResourceRequirements{Requests: resourceList("cpu", "1")},
			overrides: corev1.ResourceRequirements{Requests: resourceList("cpu", "2"), Limits: resourceList("cpu", "8")},
			want:      corev1.ResourceRequirements{Requests: resourceList("cpu", "2"), Limits: resourceList("cpu", "8")}},
		"unrelated limit preserves the request": {
			base:      corev1.ResourceRequirements{Requests: resourceList("cpu", "1")},
			overrides: corev1.ResourceRequirements{Limits: resourceList("memory", "64Gi")},
			want:      corev1.ResourceRequirements{Requests: resourceList("cpu", "1"), Limits: resourceList("memory", "64Gi")}},
		"native resource needs no limit": {
			overrides: corev1.ResourceRequirements{Requests: resourceList("kubernetes.io/a", "2")},
			want:      corev1.ResourceRequirements{Requests: resourceList("kubernetes.io/a", "2")}},
		"native request below the limit": {
			base:      corev1.ResourceRequirements{Limits: resourceList("x.kubernetes.io/a", "2")},
			overrides: corev1.ResourceRequirements{Requests: resourceList("x.kubernetes.io/a", "1")},
			want:      corev1.ResourceRequirements{Requests: resourceList("x.kubernetes.io/a", "1"), Limits: resourceList("x.kubernetes.io/a", "2")}},
		"native request above the limit": {
			base:      corev1.ResourceRequirements{Limits: resourceList("x.kubernetes.io/a", "2")},
			overrides: corev1.ResourceRequirements{Requests: resourceList("x.kubernetes.io/a", "3")},
			want:      corev1.ResourceRequirements{Requests: resourceList("x.kubernetes.io/a", "3"), Limits: resourceList("x.kubernetes.io/a", "3")}},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.base
			mergeResources(&got, &c.overrides)
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("unexpected resources (-want +got):\n%s", diff)
			}
		})
	}
}
