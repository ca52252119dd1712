package run

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/test/util/builders"
)

func TestDescribeRun(t *testing.T) {
	job := builders.TrainJob("a")
	job.Labels = map[string]string{"sweep": "lr", trainer.LabelSubmitter: "alice"}
	job.Spec.Trainer = &trainer.Trainer{
		Command:          launch.Settings{Workdir: &launch.Workdir{Claim: "results", Dir: "a"}, Labels: map[string]string{"stale": "1"}}.Wrapper(),
		Env:              []corev1.EnvVar{{Name: "LR", Value: "0.3"}},
		NumNodes:         new(int32(3)),
		ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{gpuResource: resource.MustParse("4")}},
	}

	// A rerun may be unable to read the runtime.
	for _, runtime := range []*runtimesnapshot.Runtime{{Spec: builders.TorchSpec()}, nil} {
		describeRun(job, runtime)
		s, _ := launch.GetSettings(job)
		if got, want := fmt.Sprint(s.Labels, s.Env, s.Nodes, s.Processes, s.GPUs, s.Elastic), "map[sweep:lr] map[LR:0.3] 3 4 4 false"; got != want {
			t.Errorf("got the settings %q, want %q", got, want)
		}
	}
}

func TestPublicEnv(t *testing.T) {
	got := publicEnv([]corev1.EnvVar{
		{Name: "LR", Value: "0.3"},
		{Name: "PRICE", Value: launch.Escape("$5")},
		{Name: "HF_TOKEN", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{Key: "trainjob-env-2"}}},
		{Name: "OUT", Value: "out/$(LR)"},
		{Name: "DB_PASSWORD", Value: "hunter2-$(LR)"},
	})

	want := map[string]string{"LR": "0.3", "PRICE": "$5", "OUT": "out/$(LR)", "DB_PASSWORD": redact.MaskedValue}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected variables (-want +got):\n%s", diff)
	}
}

func TestPublicEnvFitsInAnArgument(t *testing.T) {
	var variables []corev1.EnvVar
	for i := range 100 {
		variables = append(variables, corev1.EnvVar{Name: fmt.Sprint("CONFIG_", i), Value: strings.Repeat("<", 10_000)})
	}

	env := publicEnv(append(variables, corev1.EnvVar{Name: "LR", Value: "0.3"}))
	if size := len(launch.Settings{Env: env}.Wrapper()[2]); size > 100<<10 || env["LR"] != "0.3" {
		t.Errorf("got %d bytes of settings and LR=%q, want less than 100 KiB with the short value", size, env["LR"])
	}
}

func TestRecordMasksCredentialsOfTheEnvironment(t *testing.T) {
	const key = "3f9a0c71d2e84b56a7c13f9a0c71d2e84b56a7c1"
	t.Setenv("WANDB_API_KEY", key)

	// A label cannot move to the Secret, and a rerun keeps the variables of the original.
	job := builders.TrainJob("a")
	job.Labels = map[string]string{"account": key}
	job.Spec.Trainer = &trainer.Trainer{
		Command: launch.Settings{Workdir: &launch.Workdir{Claim: "results", Dir: "a"}}.Wrapper(),
		Env:     []corev1.EnvVar{{Name: "LOGGER", Value: "wandb," + key}},
	}

	describeRun(job, nil)
	s, _ := launch.GetSettings(job)
	if got, want := fmt.Sprint(s.Labels, s.Env), "map[account:(masked)] map[LOGGER:wandb,(masked)]"; got != want {
		t.Errorf("got the settings %q, want %q", got, want)
	}
}
