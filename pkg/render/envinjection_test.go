package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// preflightRuntime returns a runtime with a trainer job and an evaluator. Each has init containers, a native
// sidecar and a regular sidecar.
func preflightRuntime(targets ...trainer.EnvInjectionTarget) Runtime {
	return torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		jobs := &spec.Template.Spec.ReplicatedJobs
		*jobs = append(*jobs, replicatedJob("evaluator", "", "main"))
		for i := range *jobs {
			pod := getPodSpec(&(*jobs)[i])
			pod.InitContainers = []corev1.Container{
				{Name: "z-check", Env: []corev1.EnvVar{
					{Name: "PET_NNODES", Value: "7"},
					{Name: "WAIT", Value: "$(PET_MASTER_ADDR)"},
					{Name: "PET_NNODES", Value: "8"},
				}},
				{Name: "agent", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)},
				{Name: "a-check"},
			}
			pod.Containers = append(pod.Containers, corev1.Container{Name: "proxy"})
		}
		if len(targets) > 0 {
			spec.MLPolicy.Torch.EnvInjection = &trainer.EnvInjection{Targets: targets}
		}
	})
}

var petEnvVars = []string{"PET_NNODES", "PET_NPROC_PER_NODE", "PET_NODE_RANK", "PET_MASTER_ADDR", "PET_MASTER_PORT"}

// petEnvNames returns the names of the PET_ environment variables, keyed by "replicatedJob/container".
func petEnvNames(objects *Objects) map[string][]string {
	found := map[string][]string{}
	for i := range objects.JobSet.Spec.ReplicatedJobs {
		rjob := &objects.JobSet.Spec.ReplicatedJobs[i]
		for _, container := range allContainers(getPodSpec(rjob)) {
			for _, env := range container.Env {
				if env.Name != "WAIT" {
					found[rjob.Name+"/"+container.Name] = append(found[rjob.Name+"/"+container.Name], env.Name)
				}
			}
		}
	}
	return found
}

func TestEnvInjectionTargets(t *testing.T) {
	type target = trainer.EnvInjectionTarget
	untouched := []string{"PET_NNODES", "PET_NNODES"} // The runtime defines these variables in the z-check container.
	cases := map[string]struct {
		targets []target
		job     *trainer.TrainJob
		want    map[string][]string
	}{
		"no targets": {nil, trainJob(), map[string][]string{
			"node/node": petEnvVars, "node/z-check": untouched, "evaluator/z-check": untouched}},
		"init containers and a native sidecar": {[]target{{JobName: "node", ContainerNames: []string{"z-check", "agent"}}}, trainJob(), map[string][]string{
			"node/node": petEnvVars, "node/z-check": petEnvVars, "node/agent": petEnvVars, "evaluator/z-check": untouched}},
		"containers in two replicated jobs": {[]target{
			{JobName: "node", ContainerNames: []string{"proxy"}},
			{JobName: "evaluator", ContainerNames: []string{"main"}},
		}, trainJob(), map[string][]string{
			"node/node": petEnvVars, "node/proxy": petEnvVars, "evaluator/main": petEnvVars, "node/z-check": untouched, "evaluator/z-check": untouched}},
		"duplicate targets": {[]target{
			{JobName: "node", ContainerNames: []string{"a-check", "a-check"}},
			{JobName: "node", ContainerNames: []string{"a-check"}},
		}, trainJob(), map[string][]string{
			"node/node": petEnvVars, "node/a-check": petEnvVars, "node/z-check": untouched, "evaluator/z-check": untouched}},
		"torchtune targets get the full environment": {[]target{{JobName: "node", ContainerNames: []string{"a-check", "node"}}},
			trainJob(withTrainer(trainer.Trainer{Command: []string{"tune", "run"}, NumNodes: new(int32(1))})), map[string][]string{
				"node/node": petEnvVars[:3], "node/a-check": petEnvVars, "node/z-check": untouched, "evaluator/z-check": untouched}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			runtime := preflightRuntime(tc.targets...)
			runtime.Name = "torchtune-llama3.2-1b"
			if diff := cmp.Diff(tc.want, petEnvNames(mustRender(t, tc.job, runtime))); diff != "" {
				t.Errorf("unexpected env (-want +got):\n%s", diff)
			}
		})
	}
}

func TestEnvInjectionPrecedence(t *testing.T) {
	runtime := preflightRuntime(trainer.EnvInjectionTarget{JobName: "node", ContainerNames: []string{"z-check"}})
	pod := trainerPod(t, mustRender(t, trainJob(), runtime))
	check := findContainer(pod, "z-check").Env
	want := append(append([]corev1.EnvVar{}, findContainer(pod, "node").Env...), corev1.EnvVar{Name: "WAIT", Value: "$(PET_MASTER_ADDR)"})
	if diff := cmp.Diff(want, check); diff != "" {
		t.Errorf("unexpected env in container z-check (-want +got):\n%s", diff)
	}
}

func TestEnvInjectionWithPatchedInitContainers(t *testing.T) {
	runtime := preflightRuntime(trainer.EnvInjectionTarget{JobName: "node", ContainerNames: []string{"a-check", "z-check"}})
	job := trainJob(withPodSpecPatch(trainer.PodSpecPatch{InitContainers: []trainer.ContainerPatch{
		{Name: "a-check", Env: []corev1.EnvVar{{Name: "PET_NNODES", Value: "9"}, {Name: "MORE", Value: "1"}}}, {Name: "agent"}}}))
	var got []string
	pod := trainerPod(t, mustRender(t, job, runtime))
	for _, container := range pod.InitContainers {
		got = append(got, container.Name)
	}
	if diff := cmp.Diff([]string{"z-check", "agent", "a-check"}, got); diff != "" {
		t.Errorf("unexpected init containers (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff("2", getEnvValue(findContainer(pod, "a-check"), "PET_NNODES")); diff != "" {
		t.Errorf("unexpected PET_NNODES (-want +got):\n%s", diff)
	}
}

func TestEnvInjectionUnknownTargets(t *testing.T) {
	cases := map[string]trainer.EnvInjectionTarget{
		"targets[0].jobName: Not found: \"gone\"":           {JobName: "gone", ContainerNames: []string{"z-check"}},
		"targets[0].containerNames[1]: Not found: \"gone\"": {JobName: "node", ContainerNames: []string{"z-check", "gone"}},
	}
	for want, target := range cases {
		t.Run(want, func(t *testing.T) {
			objects, err := Render(trainJob(), preflightRuntime(target))
			if objects != nil || err == nil {
				t.Fatalf("got objects %v and error %v, want only an error", objects, err)
			}
			const prefix = "failed to render from ClusterTrainingRuntime torch: spec.mlPolicy.torch.envInjection."
			if got := err.Error(); len(got) < len(prefix+want) || got[:len(prefix+want)] != prefix+want {
				t.Errorf("got error %q, want prefix %q", got, prefix+want)
			}
		})
	}
}
