package cli

import (
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
)

// getSettings returns the settings of a TrainJob's wrapper, and reports whether the run command has created the TrainJob.
func getSettings(job *trainer.TrainJob) (launch.Settings, bool) {
	return launch.ParseWrapper(ptr.Deref(job.Spec.Trainer, trainer.Trainer{}).Command)
}
