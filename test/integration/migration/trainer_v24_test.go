package migration

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// createOptimizationJobs adds the kind that Trainer v2.4 has, with an object in each state.
func (f fixture) createOptimizationJobs(t *testing.T, shell harness.Shell) {
	t.Helper()
	shell.Write(t, "optimization-crd.yaml", schemalessCRD("OptimizationJob", "Namespaced"))
	shell.Run(t, "kubectl create -f optimization-crd.yaml")
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "crd", "optimizationjobs.trainer.kubeflow.org"); err != nil {
			t.Errorf("failed to delete the CRD: %v: %s", err, out)
		}
	})

	var objects string
	for name, status := range map[string]string{
		"new":      `{}`,
		"running":  `{conditions: [{type: Created, status: "True"}, {type: Failed, status: "False"}]}`,
		"complete": `{conditions: [{type: Created, status: "True"}, {type: Complete, status: "True"}]}`,
		"failed":   `{conditions: [{type: Failed, status: "True"}]}`,
	} {
		const format = "---\napiVersion: trainer.kubeflow.org/v1alpha1\nkind: OptimizationJob\nmetadata: {name: %s}\nstatus: %s\n"
		objects += fmt.Sprintf(format, name, status)
	}
	shell.Write(t, "optimization.yaml", objects)
	harness.Eventually(t, harness.Timeout, func() string { // A new CRD takes effect asynchronously.
		if out, err := shell.Try(t, "kubectl apply -f optimization.yaml -n "+f.namespace); err != nil {
			return out
		}
		return ""
	})
}

func (f fixture) expectUnfinishedOptimizationJobs(t *testing.T, output string) {
	t.Helper()
	want := fmt.Sprintf("OptimizationJob %s/new is unfinished\nOptimizationJob %[1]s/running is unfinished\n", f.namespace)
	if diff := cmp.Diff(want, output); diff != "" {
		t.Errorf("unexpected output (-want +got):\n%s", diff)
	}
}

// expectFourCRDsSaved checks that the backup has all CRDs with their protection, and the OptimizationJobs.
func expectFourCRDsSaved(t *testing.T, shell harness.Shell) {
	t.Helper()
	for _, annotation := range []string{"resource-policy: keep", "sync-options: Prune=false,Delete=false", "fluxcd.io/prune: disabled"} {
		if got := shell.Run(t, "grep -c '"+annotation+"' trainer-crds.yaml"); got != "4\n" {
			t.Errorf("got %q CRDs with the annotation %s in the backup, want 4", got, annotation)
		}
	}
	shell.Run(t, `grep -q '"kind": "OptimizationJob"' trainer-objects.json`)
}

// createMishandledByTrainer creates suspended TrainJobs that the rollback must list, and one that it must not.
func (f fixture) createMishandledByTrainer(t *testing.T) {
	t.Helper()
	sliced := builders.TorchSpec()
	sliced.Template.Spec.ReplicatedJobs[0].Replicas = 2
	env.NewNamedRuntime(t, f.namespace, "torch-slices", sliced)
	sliced.MLPolicy.MLPolicySource = trainer.MLPolicySource{JAX: &trainer.JAXMLPolicySource{}}
	env.NewNamedRuntime(t, f.namespace, "jax-slices", sliced)

	claimed := builders.TorchSpec()
	claimed.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ResourceClaims = []corev1.PodResourceClaim{
		{Name: "gpus", ResourceClaimTemplateName: new("eight")},
	}
	env.NewNamedRuntime(t, f.namespace, "claimed", claimed)

	const envPatch = `runtimePatches: [{manager: example.com/me, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [
		{name: node, template: {spec: {template: {spec: {containers: [{name: node, env: [{name: A, value: b}]}]}}}}}]}}}}]`
	shell := env.NewShell(t)
	for name, spec := range map[string]string{
		"a": `runtimeRef: {kind: TrainingRuntime, name: torch-slices}, trainer: {command: [torchrun]}`,
		"b": `runtimeRef: {name: torch}, trainer: {resourceClaimsPerNode: [{name: gpus, resourceClaimTemplateName: eight}]}`,
		"c": `runtimeRef: {kind: TrainingRuntime, name: claimed}, trainer: {resourcesPerNode: {claims: [{name: gpus}]}}`,
		"d": `runtimeRef: {name: torch}, ` + envPatch,
		"e": `runtimeRef: {kind: TrainingRuntime, name: jax-slices}`,
	} {
		const format = "apiVersion: trainer.kubeflow.org/v1alpha1\nkind: TrainJob\nmetadata: {name: %s}\nspec: {suspend: true, %s}"
		shell.Write(t, "job.yaml", fmt.Sprintf(format, name, spec))
		shell.Run(t, "kubectl create -f job.yaml -n "+f.namespace)
		f.expectSnapshot(t, name, false)
	}
}

func (f fixture) expectMishandledByTrainer(t *testing.T, output string) {
	t.Helper()
	var got []string
	for _, match := range regexp.MustCompile(`(?m)^`+f.namespace+`/(.*)$`).FindAllStringSubmatch(output, -1) {
		got = append(got, match[1])
	}

	want := []string{
		"a has several replicas", "b uses resource claims", "c sets resourcesPerNode.claims", "c uses resource claims",
		"d patches the environment",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected TrainJobs that Trainer would mishandle (-want +got):\n%s\noutput:\n%s", diff, output)
	}
}
