package validation

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// readManifests returns the YAML documents in a subdirectory of artifacts.
func readManifests(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", "artifacts", dir, "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("failed to find manifests in %s: %v", dir, err)
	}
	all := map[string][]byte{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, document := range bytes.Split(data, []byte("\n---\n")) {
			all[filepath.Base(file)+string(rune('a'+i))] = document
		}
	}
	return all
}

func getKind(t *testing.T, document []byte) string {
	t.Helper()
	var meta struct{ Kind string }
	if err := yaml.Unmarshal(document, &meta); err != nil {
		t.Fatal(err)
	}
	return meta.Kind
}

// readmeExample returns the first YAML block of the README.
func readmeExample(t *testing.T) []byte {
	t.Helper()
	readme, err := os.ReadFile(filepath.Join("..", "..", "README.md"))
	_, block, found := bytes.Cut(readme, []byte("```yaml\n"))
	if err != nil || !found {
		t.Fatalf("failed to find the README's example: %v", err)
	}
	block, _, _ = bytes.Cut(block, []byte("```"))

	return block
}

func TestDefaultManifests(t *testing.T) {
	runtimes := map[string]*runtimesnapshot.Runtime{}
	for name, document := range readManifests(t, "runtimes") {
		if getKind(t, document) != trainer.ClusterTrainingRuntimeKind {
			continue
		}
		var runtime trainer.ClusterTrainingRuntime
		if err := yaml.UnmarshalStrict(document, &runtime); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		expectValid(t, name, ValidateRuntime(&runtime.ObjectMeta, &runtime.Spec))
		runtimes[runtime.Name] = runtimesnapshot.FromClusterTrainingRuntime(&runtime)
	}
	jobs := 0
	examples := readManifests(t, "examples")
	examples["README.md"] = readmeExample(t)
	for name, document := range readManifests(t, "examples/pipeline") {
		var runtime trainer.TrainingRuntime
		if getKind(t, document) == trainer.TrainJobKind {
			examples["pipeline/"+name] = document
		} else if err := yaml.Unmarshal(document, &runtime); err == nil {
			runtimes[runtime.Name] = runtimesnapshot.FromTrainingRuntime(&runtime)
		}
	}

	// Without the webhook, any finding would become a Warning event.
	for name, document := range examples {
		if getKind(t, document) != trainer.TrainJobKind {
			continue
		}
		job := &trainer.TrainJob{}
		if err := yaml.UnmarshalStrict(document, job); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		expectValid(t, name, ValidateCreate(job, runtimes[job.Spec.RuntimeRef.Name]))
		jobs++
	}
	if len(runtimes) < 5 || jobs < 10 {
		t.Errorf("got %d runtimes and %d TrainJobs, want at least 5 and 10", len(runtimes), jobs)
	}
}

func TestExampleRuntimes(t *testing.T) {
	for name, document := range readManifests(t, "examples/runtimes") {
		var runtime trainer.TrainingRuntime
		if err := yaml.UnmarshalStrict(document, &runtime); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		expectValid(t, name, ValidateRuntime(&runtime.ObjectMeta, &runtime.Spec))
	}
}

// TestMPIGangExample checks that the example differs from the bundled runtime only as its guide says.
func TestMPIGangExample(t *testing.T) {
	load := func(dir, file string) *trainer.TrainingRuntimeSpec {
		var runtime trainer.TrainingRuntime
		if err := yaml.UnmarshalStrict(readManifests(t, dir)[file+"a"], &runtime); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		return &runtime.Spec
	}

	want := load("runtimes", "deepspeed-distributed.yaml")
	withVolcano(want)
	expectWarning(t, reviewRuntime("mpi", *want), "does not start together with its workers")

	launcher := getReplicatedJob(want, "launcher")
	launcher.DependsOn = nil
	launcher.Template.Spec.BackoffLimit = new(int32(6))
	if diff := cmp.Diff(want, load("examples/runtimes", "mpi-gang.yaml")); diff != "" {
		t.Errorf("mpi-gang.yaml differs from deepspeed-distributed.yaml (-want +got):\n%s", diff)
	}
}
