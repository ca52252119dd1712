package render

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/workerhook"
)

func withEnvVar(name, value string) func(*trainer.TrainJobSpec) {
	return func(spec *trainer.TrainJobSpec) {
		spec.Trainer = &trainer.Trainer{Env: []corev1.EnvVar{{Name: name, Value: value}}}
	}
}

func TestWorkerHook(t *testing.T) {
	job := trainJob()
	runtime := loadRuntime(t, job, "torch-distributed")
	runtime.Spec.RunPolicy.ProgressDeadlineSeconds = new(int32(600))
	runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].TerminationMessagePath = "/result"
	objects := mustRender(t, job, runtime)

	env := envValues(trainerPod(t, objects).Containers[0])
	got := []string{env["PYTHON_EXEC"], env["TRAINJOB_PROGRESS_DEADLINE_SECONDS"], env["TRAINJOB_TERMINATION_LOG"]}
	if diff := cmp.Diff([]string{workerhook.Executable, "600", "/result"}, got); diff != "" {
		t.Errorf("unexpected environment variables (-want +got):\n%s", diff)
	}
	if !trainjob.HasWorkerHook(objects.JobSet) || len(objects.ConfigMaps) != 0 || WorkerHookConfigMap(objects.JobSet).Data["sitecustomize.py"] == "" {
		t.Errorf("got annotations %v and %d ConfigMaps, want the worker hook", objects.JobSet.Annotations, len(objects.ConfigMaps))
	}
}

func TestWorkerHookWithGPUs(t *testing.T) {
	job := trainJob(func(spec *trainer.TrainJobSpec) {
		gpus := corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("8")}
		spec.Trainer = &trainer.Trainer{ResourcesPerNode: &corev1.ResourceRequirements{Limits: gpus}}
	})
	pod := trainerPod(t, mustRender(t, job, loadRuntime(t, job, "torch-distributed")))
	if got := envValues(pod.Containers[0])["PYTHON_EXEC"]; got != workerhook.ExecutableWithoutShell {
		t.Errorf("got PYTHON_EXEC %q, want %q", got, workerhook.ExecutableWithoutShell)
	}
}

func TestWithoutWorkerHook(t *testing.T) {
	for name, tc := range map[string]struct {
		mode trainer.WorkerHookMode
		job  *trainer.TrainJob
	}{
		"runtime without the field":        {job: trainJob(withEnvVar(trainer.EnvWorkerHook, "Enabled"))},
		"turned off by the runtime":        {mode: trainer.WorkerHookDisabled, job: trainJob()},
		"turned off by the TrainJob":       {mode: trainer.WorkerHookEnabled, job: trainJob(withEnvVar(trainer.EnvWorkerHook, "Disabled"))},
		"TrainJob with its own executable": {mode: trainer.WorkerHookEnabled, job: trainJob(withEnvVar("PYTHON_EXEC", "/bin/pypy"))},
	} {
		t.Run(name, func(t *testing.T) {
			runtime := loadRuntime(t, tc.job, "torch-distributed")
			runtime.Spec.MLPolicy.Torch.WorkerHook = tc.mode
			runtime.Spec.Template.Annotations = map[string]string{trainer.AnnotationWorkerHook: "true"}
			manifest, err := mustRender(t, tc.job, runtime).YAML()
			if err != nil || strings.Contains(string(manifest), "-hook") {
				t.Errorf("got error %v and manifest:\n%s\nwant no worker hook", err, manifest)
			}
		})
	}
}

func TestInvalidWorkerHookMode(t *testing.T) {
	job := trainJob(withEnvVar(trainer.EnvWorkerHook, "0"))
	_, err := Render(job, loadRuntime(t, job, "torch-distributed"))
	const want = `spec.trainer.env[TRAINJOB_WORKER_HOOK]: Unsupported value: "0": supported values: "Enabled", "Disabled"`
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want it to contain %q", err, want)
	}
}
