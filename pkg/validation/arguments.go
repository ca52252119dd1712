package validation

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/util/shell"
)

// validateArgumentLengths rejects each argument that keeps a rendered container from starting.
// overrides is nil unless spec.trainer applies to the container.
func validateArgumentLengths(c *corev1.Container, path *field.Path, overrides *trainer.Trainer) field.ErrorList {
	if overrides == nil {
		overrides = &trainer.Trainer{}
	}

	var errs field.ErrorList
	check := func(name string, rendered, fromTrainJob []string) {
		for _, arg := range rendered {
			length := shell.ArgumentBytes(arg)
			if length <= shell.MaxArgumentBytes {
				continue
			}

			// Rendering does not change such an argument, but it can put others before it.
			argPath := path.Child(name)
			if i := slices.Index(fromTrainJob, arg); i >= 0 {
				argPath = trainerPath.Child(name).Index(i)
			}
			errs = append(errs, field.Invalid(argPath, field.OmitValueType{}, fmt.Sprintf(
				"an argument of %d bytes exceeds Linux's limit of %d, so the container cannot start: "+
					"move the code or data to the image, a volume or a ConfigMap", length, shell.MaxArgumentBytes)))
		}
	}
	check("command", c.Command, overrides.Command)
	check("args", c.Args, overrides.Args)

	return errs
}

// warnAboutUnprotectedFunction warns about a function from the SDK that rendering leaves to the shell.
// node is the rendered training container.
func (r *Review) warnAboutUnprotectedFunction(job *trainer.TrainJob, node *corev1.Container) {
	original := &corev1.Container{Command: getTrainer(job).Command, Env: node.Env, EnvFrom: node.EnvFrom}
	if !render.CanProtectSDKFunction(original) {
		r.warn(trainerPath.Child("command"), "escaping the function would exceed Linux's limit of %d bytes for an argument, so the shell "+
			"interprets its backslashes, backticks and dollar signs; move code or data to the image or a volume", shell.MaxArgumentBytes)
	}
}
