package controller

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// runtimeWithSize returns a runtime spec of roughly the given size in bytes.
func runtimeWithSize(bytes int) trainer.TrainingRuntimeSpec {
	spec := builders.TorchSpec()
	container := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
	container.Command = []string{"sh", "-c", strings.Repeat("x", bytes)}
	return spec
}

// Large annotations and managedFields must not cause a runtime to exceed the snapshot size limit.
func TestLargeAnnotations(t *testing.T) {
	t.Parallel()
	env, namespace := setUpWithoutRuntime(t)
	runtime := builders.TrainingRuntime("torch", runtimeWithSize(1<<20-20<<10))
	runtime.Namespace = namespace
	runtime.Labels = map[string]string{"team": "vision"}
	runtime.Annotations = map[string]string{
		"kubectl.kubernetes.io/last-applied-configuration": strings.Repeat("x", 50<<10),
		"example.com/copy": strings.Repeat("y", 100<<10), "example.com/queue": "gpu",
	}
	if _, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Create(t.Context(), runtime, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	var snapshotted struct{ Metadata metav1.ObjectMeta }
	if err := yaml.Unmarshal([]byte(env.WaitForSnapshot(t, job).Data["runtime"]), &snapshotted); err != nil {
		t.Fatal(err)
	}
	if len(snapshotted.Metadata.Annotations) != 1 || snapshotted.Metadata.Annotations["example.com/queue"] != "gpu" {
		t.Errorf("got %d annotations in the snapshot, want only example.com/queue", len(snapshotted.Metadata.Annotations))
	}
	if snapshotted.Metadata.Labels["team"] != "vision" {
		t.Errorf("the snapshot is missing labels: %v", snapshotted.Metadata.Labels)
	}
}
