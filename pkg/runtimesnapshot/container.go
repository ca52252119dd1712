package runtimesnapshot

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/trainjob/controller/pkg/trainjob"
)

// TrainingContainer returns the runtime's training container, which is empty if it has none, or if r is nil.
func (r *Runtime) TrainingContainer() corev1.Container {
	if r == nil {
		return corev1.Container{}
	}

	spec := &r.Spec.Template.Spec
	rjob := trainjob.TrainerJob(spec)
	if rjob == nil {
		return corev1.Container{}
	}

	return ptr.Deref(trainjob.FindNodeContainer(spec, rjob.Name), corev1.Container{})
}
