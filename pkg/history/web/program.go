package web

import (
	"cmp"
	"slices"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/util/shell"
)

// program describes what a TrainJob runs. A field is empty if the record does not have it.
type program struct {
	Image   string
	Command string
}

// hasSpec reports whether a record has the TrainJob's spec. It does not if the TrainJob was too large,
// or is known only from events. The API server defaults runtimeRef.kind, so every whole spec has it.
func hasSpec(record *history.Record) bool { return record.TrainJob.Spec.RuntimeRef.Kind != nil }

// getProgram returns the image and the command as the user or the runtime specified them, without
// the wrappers that rendering adds.
func getProgram(record *history.Record) program {
	if !hasSpec(record) {
		return program{} // The spec may have overridden the runtime.
	}

	runtime, _ := record.DecodeSnapshot() // A missing or external runtime has an empty container.
	container := runtime.TrainingContainer()
	overrides := ptr.Deref(record.TrainJob.Spec.Trainer, trainer.Trainer{})
	if overrides.Command != nil {
		container.Command = overrides.Command
	}
	if overrides.Args != nil {
		container.Args = overrides.Args
	}

	return program{
		Image: cmp.Or(ptr.Deref(overrides.Image, ""), container.Image),
		// With "kubectl trainjob run", the container runs a launcher, and an annotation has the user's command.
		Command: cmp.Or(inspect.GetSource(record.TrainJob).Command, shell.Quote(slices.Concat(container.Command, container.Args))),
	}
}
