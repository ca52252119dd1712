package collector

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

func jobWithSecrets() *trainer.TrainJob {
	job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{
		Command: []string{"bash", "-c", "train(**{'hf_token': 'hunter2'})"},
		Args:    []string{"--password", "hunter2", "--epochs", "3", "--api-key=hunter2"},
		Env: []corev1.EnvVar{
			{Name: "HF_TOKEN", Value: "hunter2"}, {Name: "EPOCHS", Value: "3"},
			{Name: "DB_PASSWORD", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{Key: "password"}}},
		},
	}))
	job.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "hunter2", "example.com/api-key": "hunter2"}
	job.Annotations[trainer.AnnotationRunCommand] = "train.py --password hunter2"
	return job
}

func TestTrimSecretMasking(t *testing.T) {
	f := newFixture(t)
	job := f.trim(jobWithSecrets()).(*trainer.TrainJob)
	written, err := yaml.Marshal(job)
	if err != nil {
		t.Fatal(err)
	}
	text := string(written)
	if strings.Contains(text, "hunter2") {
		t.Errorf("expected all secrets in the trimmed TrainJob to be masked, got:\n%s", text)
	}
	if job.Spec.Trainer.Env[1].Value != "3" || job.Spec.Trainer.Env[2].ValueFrom.SecretKeyRef.Key != "password" || job.Spec.Trainer.Args[3] != "3" {
		t.Errorf("expected non-secret values to be preserved, got:\n%s", text)
	}
	if f.trim(job) != any(job) {
		t.Error("expected trim() to be idempotent")
	}
}

func TestMaskCommandLine(t *testing.T) {
	job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{
		Command: []string{"train", "--db-password=k7&Vq9x T2", "--hf_token"},
		Args:    []string{"$Vq9x", "--token_mixer=conv", "--token_dtype", "uint16"},
	}))
	want := &trainer.Trainer{
		Command: []string{"train", "--db-password=(masked)", "--hf_token"},
		Args:    []string{"(masked)", "--token_mixer=conv", "--token_dtype", "uint16"},
	}
	if diff := cmp.Diff(want, newFixture(t).trim(job).(*trainer.TrainJob).Spec.Trainer); diff != "" {
		t.Errorf("unexpected trainer (-want +got):\n%s", diff)
	}

	snapshot := "spec: {node: {command: [train, --hf_token], args: [Vq9x]}, flags: [--token, Vq9x], args: [[--token, Vq9x]], " +
		"labels: {a: token=Vq9x}, name: token=Vq9x}"
	if got := (masker{}).maskYAML(snapshot); got == "" || strings.Contains(got, "Vq9x") {
		t.Errorf("expected a snapshot without the secret, got:\n%s", got)
	}
}

// snapshotWithCommand returns the snapshot of a runtime whose training container has the given command and arguments.
func snapshotWithCommand(t *testing.T, job *trainer.TrainJob, command, args []string) *corev1.ConfigMap {
	t.Helper()
	spec := builders.TorchSpec()
	container := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
	container.Command = command
	container.Args = args

	cm, err := runtimesnapshot.Encode(job, runtimesnapshot.FromClusterTrainingRuntime(builders.ClusterTrainingRuntime("torch", spec)))
	if err != nil {
		t.Fatal(err)
	}

	return cm
}

func TestCommandLineSpansTrainJobAndRuntime(t *testing.T) {
	const value = "k7&hunter2"
	args := []string{value, "--lr", "1"}

	for flag, isSecret := range map[string]bool{"--hf_token": true, "--dataset": false} {
		command := []string{"train", flag}
		for _, tc := range []struct{ job, runtime trainer.Trainer }{
			{job: trainer.Trainer{Args: args}, runtime: trainer.Trainer{Command: command}},
			{job: trainer.Trainer{Command: command}, runtime: trainer.Trainer{Command: []string{"other"}, Args: args}},
		} {
			for _, order := range []string{"job snapshot status", "job status snapshot", "snapshot job status"} {
				t.Run(fmt.Sprintf("%s in the TrainJob: %t, %s", flag, tc.job.Command != nil, order), func(t *testing.T) {
					f := newFixture(t)
					job := builders.TrainJob("a", builders.Trainer(tc.job))
					cm := snapshotWithCommand(t, job, tc.runtime.Command, tc.runtime.Args)
					isStored := func() bool {
						text, err := yaml.Marshal(f.flushAndGetRecord(job.UID))
						return err != nil || strings.Contains(string(text), "hunter2")
					}

					for step := range strings.FieldsSeq(order) {
						switch step {
						case "job":
							f.observe(job, watch.Added, f.clock.Now())
						case "status":
							f.observe(withSnapshotStatus(job, cm), watch.Modified, f.clock.Now())
						case "snapshot":
							f.onSnapshot(f.applyTransform(cm), watch.Added)
							continue // There may be no record yet.
						}
						if isStored() && isSecret {
							t.Errorf("the secret is stored after the step %q", step)
						}
					}
					if got := isStored(); got == isSecret || f.flushAndGetRecord(job.UID).Snapshot == "" {
						t.Errorf("the value is stored: %t, want %t, and a snapshot", got, !isSecret)
					}

					// A foreground deletion removes the snapshot first.
					f.onSnapshot(f.applyTransform(cm), watch.Deleted)
					f.observe(withSnapshotStatus(job, cm), watch.Deleted, f.clock.Now())
					if got := isStored(); got == isSecret {
						t.Errorf("after the deletion, the value is stored: %t, want %t", got, !isSecret)
					}
				})
			}
		}
	}
}

// A TrainJob has no snapshot in a MultiKueue manager cluster, if its runtime does not exist, or if it
// finished under Kubeflow Trainer.
func TestFirstArgumentWithoutSnapshot(t *testing.T) {
	for arg, wantStored := range map[string]bool{
		"train.py":             true,
		"/workspace/run-2.sh":  true,
		"./configs/llama.yaml": true,
		"-m":                   true,
		"--lr=1":               true,
		"hunter2":              false,
		"k7&hunter2.py":        false,
		"-hunter2":             false,
	} {
		f := newFixture(t)
		job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{Args: []string{arg}}))
		f.observe(job, watch.Added, f.clock.Now())
		if got := f.flushAndGetRecord(job.UID).TrainJob.Spec.Trainer.Args[0]; (got == arg) != wantStored {
			t.Errorf("%q is stored as %q, want it unchanged: %t", arg, got, wantStored)
		}
	}
}

func TestNamesAreNotMasked(t *testing.T) {
	token := "sk-" + strings.Repeat("a3", 16)
	for _, name := range []string{"sk-bert-finetune-lr-0001", "xlmr-sk-finetune-lr-3e-5-seed-42", token} {
		job := builders.TrainJob(name)
		job.UID = "uid"
		job.Namespace = name
		job.Spec.RuntimeRef.Name = name
		job.Labels = map[string]string{"exp": "sk-learn-baseline-comparison", "token": "bpe", "part": "a." + token, "leak": token}
		job.Status.LastFailure = &trainer.Failure{PodName: name + "-node-0-0-x7k2p", Message: "pod sk-bert-finetune-lr-0001-node-0-0 failed"}

		want := job.DeepCopy()
		want.Labels["leak"] = "(masked)"
		if diff := cmp.Diff(want, newFixture(t).trim(job)); diff != "" {
			t.Errorf("unexpected TrainJob (-want +got):\n%s", diff)
		}
	}
}

func TestMaskTrainJobWithUnparsableTime(t *testing.T) {
	job := jobWithSecrets()
	late := metav1.Date(10000, time.January, 1, 0, 0, 0, 0, time.UTC)
	job.Spec.RuntimePatches = []trainer.RuntimePatch{{Manager: "example.com/late", Time: &late}}

	got := newFixture(t).trim(job).(*trainer.TrainJob).Spec.RuntimePatches
	if diff := cmp.Diff([]trainer.RuntimePatch{{Manager: "example.com/late"}}, got); diff != "" {
		t.Errorf("unexpected patches (-want +got):\n%s", diff)
	}
}

func TestMaskYAML(t *testing.T) {
	const plain = "spec: # a comment\n  env: [{name: A, value: b}]\n"
	if got := (masker{}).maskYAML(plain); got != plain {
		t.Errorf("expected a document without secrets to be unchanged, got:\n%s", got)
	}
	got := (masker{}).maskYAML("spec:\n  env:\n  - name: HF_TOKEN\n    value: hunter2\n  - name: N\n    value: \"3\"\n")
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "value: \"3\"") {
		t.Errorf("expected only HF_TOKEN to be masked, got:\n%s", got)
	}
	if got := (masker{}).maskYAML("a: hunter2\n\tb: :"); got != "" {
		t.Errorf("maskYAML() = %q for invalid YAML, want an empty string", got)
	}
}

func TestMetricsAreNotMasked(t *testing.T) {
	f := newFixture(t)
	job := jobWithSecrets()
	job.Status.TrainerStatus = &trainer.TrainerStatus{
		LastUpdatedTime: metav1.NewTime(builders.Time(1)),
		Metrics:         []trainer.Metric{{Name: "mean_token_accuracy", Value: "0.71"}, {Name: "secret_recall", Value: "high"}},
	}
	f.onTrainJob(f.applyTransform(job), watch.Modified)
	want := map[string]string{"mean_token_accuracy": "0.71", "secret_recall": "high"}
	if diff := cmp.Diff(want, f.flushAndGetRecord(job.UID).ProgressHistory[0].Metrics); diff != "" {
		t.Errorf("unexpected metrics (-want +got):\n%s", diff)
	}
}

func TestOmitCommands(t *testing.T) {
	f := newFixture(t)
	f.masker.omitCommands = true
	job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{
		Command: []string{"private"}, Args: []string{"private", "private"}, Env: []corev1.EnvVar{{Name: "EPOCHS", Value: "private"}},
	}))
	job.Annotations = map[string]string{trainer.AnnotationRunCommand: "train.py private"}
	job.Spec.Initializer = &trainer.Initializer{Model: &trainer.ModelInitializer{Env: []corev1.EnvVar{{Name: "A", Value: "private"}}}}
	const container = "{image: torch, args: [private], env: [{name: B, value: private}], livenessProbe: {exec: {command: [private]}}}"
	cm := makeSnapshot(job, "kind: TrainingRuntime\nspec: {containers: ["+container+"]}")
	f.onTrainJob(f.applyTransform(withSnapshotStatus(job, cm)), watch.Modified)
	f.onSnapshot(f.applyTransform(cm), watch.Modified)
	record := f.flushAndGetRecord(job.UID)
	text, err := yaml.Marshal(record)
	if err != nil || strings.Contains(string(text), "private") {
		t.Errorf("expected commands, arguments and environment variable values to be masked (error: %v), got:\n%s", err, text)
	}
	if record.TrainJob.Spec.Trainer.Env[0].Name != "EPOCHS" || !strings.Contains(record.Snapshot, "image: torch") {
		t.Errorf("expected other fields to be preserved, got:\n%s", text)
	}
	if got := f.masker.maskYAML("kind: SlurmRuntime\nspec: {script: private}"); got != "" {
		t.Errorf("maskYAML() = %q for an external runtime, want an empty string", got)
	}
}

func TestImageIsNotMasked(t *testing.T) {
	for image, want := range map[string]string{
		"token-classification:1.4.0":              "token-classification:1.4.0",
		"signature-verification:nightly":          "signature-verification:nightly",
		"me:hunter2@registry.example.com/auth:v2": "(masked)@registry.example.com/auth:v2",
	} {
		job := builders.TrainJob("a", builders.Trainer(trainer.Trainer{Image: &image}))
		if got := *newFixture(t).trim(job).(*trainer.TrainJob).Spec.Trainer.Image; got != want {
			t.Errorf("got the image %q, want %q", got, want)
		}
		if got := (masker{}).maskYAML("image: " + image + "\n"); !strings.Contains(got, want) {
			t.Errorf("got the snapshot %q, want the image %q", got, want)
		}
	}
}
