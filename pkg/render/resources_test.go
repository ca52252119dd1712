package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestMergeResources(t *testing.T) {
	of := func(name, quantity string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceName(name): resource.MustParse(quantity)}
	}
	for name, c := range map[string]struct {
		base, over, want corev1.ResourceRequirements
	}{
		"device request adds a limit": {
			over: corev1.ResourceRequirements{Requests: of("nvidia.com/gpu", "2")},
			want: corev1.ResourceRequirements{Requests: of("nvidia.com/gpu", "2"), Limits: of("nvidia.com/gpu", "2")}},
		"device request replaces the limit": {
			base: corev1.ResourceRequirements{Requests: of("nvidia.com/gpu", "2"), Limits: of("nvidia.com/gpu", "2")},
			over: corev1.ResourceRequirements{Requests: of("nvidia.com/gpu", "1")},
			want: corev1.ResourceRequirements{Requests: of("nvidia.com/gpu", "1"), Limits: of("nvidia.com/gpu", "1")}},
		"huge pages request adds a limit": {
			over: corev1.ResourceRequirements{Requests: of("hugepages-2Mi", "4Mi")},
			want: corev1.ResourceRequirements{Requests: of("hugepages-2Mi", "4Mi"), Limits: of("hugepages-2Mi", "4Mi")}},
		"new limit replaces the request": {
			base: corev1.ResourceRequirements{Requests: of("cpu", "1")},
			over: corev1.ResourceRequirements{Limits: of("cpu", "8")},
			want: corev1.ResourceRequirements{Requests: of("cpu", "8"), Limits: of("cpu", "8")}},
		"new limit with an explicit request": {
			base: corev1.ResourceRequirements{Requests: of("cpu", "1")},
			over: corev1.ResourceRequirements{Requests: of("cpu", "2"), Limits: of("cpu", "8")},
			want: corev1.ResourceRequirements{Requests: of("cpu", "2"), Limits: of("cpu", "8")}},
		"unrelated limit preserves the request": {
			base: corev1.ResourceRequirements{Requests: of("cpu", "1")},
			over: corev1.ResourceRequirements{Limits: of("memory", "64Gi")},
			want: corev1.ResourceRequirements{Requests: of("cpu", "1"), Limits: of("memory", "64Gi")}},
		"native resource needs no limit": {
			over: corev1.ResourceRequirements{Requests: of("kubernetes.io/a", "2")},
			want: corev1.ResourceRequirements{Requests: of("kubernetes.io/a", "2")}},
		"native request below the limit": {
			base: corev1.ResourceRequirements{Limits: of("x.kubernetes.io/a", "2")},
			over: corev1.ResourceRequirements{Requests: of("x.kubernetes.io/a", "1")},
			want: corev1.ResourceRequirements{Requests: of("x.kubernetes.io/a", "1"), Limits: of("x.kubernetes.io/a", "2")}},
		"native request above the limit": {
			base: corev1.ResourceRequirements{Limits: of("x.kubernetes.io/a", "2")},
			over: corev1.ResourceRequirements{Requests: of("x.kubernetes.io/a", "3")},
			want: corev1.ResourceRequirements{Requests: of("x.kubernetes.io/a", "3"), Limits: of("x.kubernetes.io/a", "3")}},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.base
			mergeResources(&got, &c.over)
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
