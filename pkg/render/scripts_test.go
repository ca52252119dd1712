package render

import (
	"slices"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/teeguard"
)

func TestProtectScripts(t *testing.T) {
	const piped = "python train.py | tee log"

	for name, overrides := range map[string]trainer.Trainer{
		"a script in the command":   {Command: []string{"bash", "-c", piped}},
		"a script in the arguments": {Command: []string{"bash", "-c"}, Args: []string{piped, "bash", "first"}},
	} {
		t.Run(name, func(t *testing.T) {
			job := trainJob(func(spec *trainer.TrainJobSpec) { spec.Trainer = overrides.DeepCopy() })
			node := trainerPod(t, mustRender(t, job, torchRuntime())).Containers[0]

			want := teeguard.Add(slices.Concat(overrides.Command, overrides.Args))
			got := slices.Concat(node.Command, node.Args)
			if !teeguard.IsAdded(got) || !slices.Equal(got, want) || len(node.Args) != len(overrides.Args) {
				t.Errorf("got the command %q and the arguments %q, want %q", node.Command, node.Args, want)
			}
			if teeguard.IsAdded(slices.Concat(job.Spec.Trainer.Command, job.Spec.Trainer.Args)) {
				t.Error("the TrainJob was modified")
			}
		})
	}

	t.Run("a step of the runtime", func(t *testing.T) {
		runtime := runtimeWithInitializers()
		runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Command = []string{"bash", "-c", piped}

		got := mustRender(t, trainJob(), runtime).JobSet.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Command
		if !teeguard.IsAdded(got) {
			t.Errorf("got the command %q, want the guard", got)
		}
	})

	t.Run("a function from the SDK", func(t *testing.T) {
		job := trainJob(func(spec *trainer.TrainJobSpec) {
			spec.Trainer = &trainer.Trainer{Command: []string{"bash", "-c", sdkFunctionStart + "# `lr" + sdkFunctionEnd}}
		})
		if got := trainerPod(t, mustRender(t, job, torchRuntime())).Containers[0].Command[2]; !strings.Contains(got, "# \\`lr") {
			t.Errorf("got the script %q, want an escaped backtick", got)
		}
	})
}
