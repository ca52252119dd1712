package validation

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/trainjob"
)

// validateTorchtuneDataset rejects a new TrainJob that downloads a dataset, but would train on
// torchtune's sample data. Rendering accepts it, so that a TrainJob that exists can resume.
func (r *Review) validateTorchtuneDataset(job *trainer.TrainJob, objects *render.Objects) {
	node := trainjob.FindNodeContainer(&objects.JobSet.Spec, objects.TrainerJob)
	if node == nil || job.Spec.Initializer == nil || job.Spec.Initializer.Dataset == nil {
		return
	}
	ignoresDataset := func(mutation framework.ContainerMutation) bool {
		return framework.IgnoresDownloadedDataset(node, &mutation)
	}
	if !slices.ContainsFunc(objects.Injected, ignoresDataset) {
		return
	}

	const detail = "torchtune would ignore spec.initializer.dataset and use its sample dataset; set dataset, dataset.source and " +
		"dataset.data_dir, as in dataset=torchtune.datasets.instruct_dataset, dataset.source=json and dataset.data_dir=/workspace/dataset " +
		"(with the SDK, pass a TorchTuneInstructDataset with a source)"

	// MultiKueue creates a new copy each time that it resumes a TrainJob, which the manager cluster has accepted.
	if job.Labels[trainer.LabelMultiKueueOrigin] != "" {
		r.warn(trainerPath.Child("args"), detail)
		return
	}
	r.Errors = append(r.Errors, field.Required(trainerPath.Child("args"), detail))
}
