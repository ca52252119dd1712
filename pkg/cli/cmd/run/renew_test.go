package run

import (
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
)

// The launcher records the image, and reuses installed packages only with the same one.
func TestRenewWrapperUpdatesImage(t *testing.T) {
	for want, image := range map[string]*string{"runtime:2": nil, "original:1": new("original:1")} {
		job := &trainer.TrainJob{}
		job.Spec.Trainer = &trainer.Trainer{Image: image, Command: launch.Settings{Image: "original:1"}.Wrapper()}

		renewWrapper(job, "runtime:2")
		if settings, _ := launch.GetSettings(job); settings.Image != want {
			t.Errorf("got image %q, want %q", settings.Image, want)
		}
	}
}
