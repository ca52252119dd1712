package launch

import (
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// GetSettings returns the settings of a TrainJob's wrapper, and reports whether the run command has
// created the TrainJob.
func GetSettings(job *trainer.TrainJob) (Settings, bool) {
	return parseWrapper(ptr.Deref(job.Spec.Trainer, trainer.Trainer{}).Command)
}
