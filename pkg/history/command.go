package history

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/util/redact"
)

// RuntimeContainer returns the training container in the runtime snapshot. The container is empty if
// the snapshot is missing, or is of an external runtime.
func (r *Record) RuntimeContainer() corev1.Container {
	runtime, err := runtimesnapshot.Decode(&corev1.ConfigMap{Data: map[string]string{runtimesnapshot.DataKey: r.Snapshot}})
	if err != nil {
		return corev1.Container{}
	}

	return runtime.TrainingContainer()
}

// MaskArguments masks the TrainJob's arguments as a continuation of the runtime's command, which can end
// with a flag such as --hf_token. The collector cannot, because it sees a TrainJob before its snapshot.
func (r *Record) MaskArguments() {
	settings := r.TrainJob.Spec.Trainer
	if settings == nil || settings.Command != nil || len(settings.Args) == 0 {
		return
	}

	command := r.RuntimeContainer().Command
	settings.Args = redact.MaskArguments(slices.Concat(command, settings.Args))[len(command):]
}
