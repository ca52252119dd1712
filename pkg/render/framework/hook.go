package framework

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/workerhook"
)

const (
	hookVolume = "trainjob-hook"

	// envPythonExec is the program that torchrun starts for each worker.
	envPythonExec       = "PYTHON_EXEC"
	envProgressDeadline = "TRAINJOB_PROGRESS_DEADLINE_SECONDS"
	envTerminationLog   = "TRAINJOB_TERMINATION_LOG"
)

// workerHookEnabled reports whether the runtime enables the worker hook, and the training container
// neither turns it off nor starts its workers with its own program.
func workerHookEnabled(in Input) (bool, field.ErrorList) {
	if in.Policy.Torch.WorkerHook != trainer.WorkerHookEnabled || nodeEnv(in, envPythonExec) != nil {
		return false, nil
	}

	env := nodeEnv(in, trainer.EnvWorkerHook)
	if env == nil {
		return true, nil
	}

	switch value := trainer.WorkerHookMode(env.Value); value {
	case trainer.WorkerHookEnabled, trainer.WorkerHookDisabled:
		return value == trainer.WorkerHookEnabled, nil
	}

	return false, field.ErrorList{field.NotSupported(field.NewPath("spec", "trainer", "env").Key(env.Name), env.Value,
		[]trainer.WorkerHookMode{trainer.WorkerHookEnabled, trainer.WorkerHookDisabled})}
}

// addWorkerHook mounts the worker hook in the training container, and makes torchrun start its
// workers through it.
func addWorkerHook(in Input, node *ContainerMutation, out *Output) {
	node.Mounts = append(node.Mounts, corev1.VolumeMount{Name: hookVolume, MountPath: workerhook.MountPath, ReadOnly: true})

	executable := workerhook.Executable
	if HasGPUs(&in.Node.Resources) {
		executable = workerhook.ExecutableWithoutShell // Hardened images have no shell, and GPU nodes do not emulate the image.
	}
	node.Env = append(node.Env, corev1.EnvVar{Name: envPythonExec, Value: executable})

	if deadline := in.ProgressDeadlineSeconds; deadline != nil {
		node.Env = append(node.Env, corev1.EnvVar{Name: envProgressDeadline, Value: strconv.Itoa(int(*deadline))})
	}
	if path := in.Node.TerminationMessagePath; path != "" && path != corev1.TerminationMessagePathDefault {
		node.Env = append(node.Env, corev1.EnvVar{Name: envTerminationLog, Value: path})
	}

	volume := corev1.Volume{Name: hookVolume}
	volume.ConfigMap = &corev1.ConfigMapVolumeSource{
		LocalObjectReference: corev1.LocalObjectReference{Name: workerhook.ConfigMapName()},
		DefaultMode:          new(int32(0o555)),
	}
	out.Pods = append(out.Pods, PodMutation{ReplicatedJob: in.TrainerJob.Name, Volumes: []corev1.Volume{volume}})
	out.WorkerHook = true
}
