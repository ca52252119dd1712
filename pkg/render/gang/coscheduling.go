package gang

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// coschedulingLabel assigns a pod to a PodGroup.
const coschedulingLabel = "scheduling.x-k8s.io/pod-group"

var coschedulingKind = schema.GroupVersionKind{Group: "scheduling.x-k8s.io", Version: "v1alpha1", Kind: "PodGroup"}

// coscheduling is the coscheduling plugin of the Kubernetes scheduler-plugins project.
var coscheduling = scheduler{
	path:     policyPath.Child("coscheduling"),
	selected: func(runtime *trainer.TrainingRuntimeSpec) bool { return getPodGroupPolicy(runtime).Coscheduling != nil },
	kinds:    []schema.GroupVersionKind{coschedulingKind},
	build: func(in Input) ([]*unstructured.Unstructured, field.ErrorList) {
		timeout := ptr.Deref(getPodGroupPolicy(in.Runtime).Coscheduling.ScheduleTimeoutSeconds, 60)
		spec := map[string]any{"scheduleTimeoutSeconds": int64(timeout)}
		// Without minResources, the scheduler preempts other pods even for a gang that can never fit.
		setMinResources(in, spec)

		return buildPodGroup(in, coschedulingKind, spec, func(pod *metav1.ObjectMeta) {
			metav1.SetMetaDataLabel(pod, coschedulingLabel, in.JobSet.Name)
		}), nil
	},
	installHint: "install the scheduler-plugins CRDs",
}
