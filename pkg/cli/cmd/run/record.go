package run

import (
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// The launcher's settings are one argument, which Linux limits to 128 KiB. Escaping can make a value
// several times as long.
const (
	maxRecordedValueBytes = 512
	maxRecordedEnvBytes   = 12 << 10
)

// describeRun adds to the settings of a TrainJob's launcher how the model is made, for the record in
// its directory. If runtime is nil, the settings keep their size.
func describeRun(job *trainer.TrainJob, runtime *runtimesnapshot.Runtime) {
	settings, _ := launch.GetSettings(job)
	if settings.Workdir == nil {
		return
	}

	settings.Namespace = job.Namespace
	settings.Env = publicEnv(job.Spec.Trainer.Env)
	settings.Labels = map[string]string{}
	for key, value := range job.Labels {
		if !strings.HasPrefix(key, trainer.GroupName+"/") { // The plugin has added these.
			settings.Labels[key] = maskLocalCredentials(redact.MaskLabel(value))
		}
	}

	if runtime != nil {
		// Admission reports a TrainJob that cannot be rendered.
		if objects, template, err := cluster.RenderTrainingPod(job, runtime); err == nil {
			settings.Nodes = objects.Nodes
			settings.Elastic = objects.Elastic != nil
			settings.GPUs = objects.GPUsPerNode
			settings.Processes = processesPerPod(runtime, objects, trainjob.FindContainer(template.Spec.Containers, trainer.ContainerNode))
		}
	}

	job.Spec.Trainer.Command = settings.Wrapper()
}

// publicEnv returns the masked values that are in the TrainJob itself. It does not expand a reference
// such as $(NAME), which can stand for a value of the Secret.
func publicEnv(variables []corev1.EnvVar) map[string]string {
	public := map[string]string{}
	size := 0
	for _, env := range variables {
		if env.ValueFrom != nil {
			continue
		}

		value, _ := unescape(env.Value)
		if redact.IsSecret(env.Name, value) {
			value = redact.MaskedValue
		}
		value = textutil.Truncate(redact.Sanitize(maskLocalCredentials(value)), maxRecordedValueBytes)

		if added := len(env.Name) + len(value); size+added <= maxRecordedEnvBytes {
			size += added
			public[env.Name] = value
		}
	}

	return public
}

// processesPerPod returns how many processes the runtime's launcher starts in a training container, or
// zero if it starts one for each GPU and their number is unknown.
func processesPerPod(runtime *runtimesnapshot.Runtime, objects *render.Objects, node *corev1.Container) int {
	if framework.NameOf(runtime.Spec.MLPolicy) != framework.Torch {
		return 1
	}

	processes := int(objects.GPUsPerNode) // for "auto"
	for _, env := range node.Env {
		if n, err := strconv.Atoi(env.Value); err == nil && env.Name == "PET_NPROC_PER_NODE" {
			processes = n
		}
	}

	return processes
}
