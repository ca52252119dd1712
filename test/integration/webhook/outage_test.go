package webhook

import (
	"bytes"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// runtimeWithHeldPods returns a runtime whose training pods run until the test releases them.
func runtimeWithHeldPods() trainer.TrainingRuntimeSpec {
	spec := builders.TorchSpec()
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, cluster.HoldAnnotation, cluster.HoldRunning)
	return spec
}

// Tests that stop the webhook server cannot run in parallel.
func TestWebhookUnavailable(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithHeldPods())
	env.NewTrainJob(t, namespace, "running")
	env.NewTrainJob(t, namespace, "queued", builders.Suspend(true), harness.WithQueueName)
	env.WaitForState(t, namespace, "running", trainer.TrainJobRunning, "", harness.Timeout)
	env.WaitForState(t, namespace, "queued", trainer.TrainJobSuspended, "", harness.Timeout)
	stopWebhookServer(t)

	for _, name := range []string{"running", "queued"} {
		env.PatchTrainJob(t, namespace, name, `{"metadata":{"labels":{"team":"vision"},"annotations":{"a":"b"},"finalizers":["example.com/hold"]}}`)
		status := []byte(`{"status":{"trainerStatus":{"progressPercentage":50,"lastUpdatedTime":"2026-01-01T00:00:00Z"}}}`)
		if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name,
			types.MergePatchType, status, metav1.PatchOptions{}, "status"); err != nil {
			t.Errorf("failed to patch the status of %s: %v", name, err)
		}
		out, err := env.TryKubectl(t.Context(), "patch", "tj", name, "-n", namespace, "--type=merge",
			"-p", `{"spec":{"suspend":true,"runtimePatches":[{"manager":"a.example/b"}]}}`)
		if err == nil || !strings.Contains(out, "trainjob.trainer.kubeflow.org") || !strings.Contains(out, "failed calling webhook") {
			t.Errorf("got error %v and output %s for a spec update, want an error that mentions the webhook", err, out)
		}
		env.DeleteTrainJob(t, namespace, name)
		env.PatchTrainJob(t, namespace, name, `{"metadata":{"finalizers":null}}`)
		env.WaitForDeleted(t, namespace, name)
	}
	runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace)
	if _, err := runtimes.Patch(t.Context(), harness.RuntimeName, types.MergePatchType,
		[]byte(`{"metadata":{"labels":{"a":"b"}}}`), metav1.PatchOptions{}); err != nil {
		t.Errorf("failed to label the runtime: %v", err)
	}
	if err := runtimes.Delete(t.Context(), harness.RuntimeName, metav1.DeleteOptions{}); err != nil {
		t.Errorf("failed to delete the runtime: %v", err)
	}
}

// Kubernetes 1.34 accepts the number as an integer, so only the webhook rejects it there.
func TestSpecChangeDuringDeletion(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithHeldPods())
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true), func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(1)) })

	objects := map[string]string{
		"trainjob/a":                             `{"spec":{"backoffLimit":1.0000000001}}`,
		"trainingruntime/" + harness.RuntimeName: `{"spec":{"runPolicy":{"backoffLimit":1.0000000001}}}`,
	}
	for object, patch := range objects {
		env.Kubectl(t, "patch", object, "-n", namespace, "--type=merge", "-p", `{"metadata":{"finalizers":["example.com/hold"]}}`)
		env.Kubectl(t, "delete", object, "-n", namespace, "--wait=false")

		out, err := env.TryKubectl(t.Context(), "patch", object, "-n", namespace, "--type=merge", "-p", patch)
		if err == nil || !strings.Contains(out, "backoffLimit") {
			t.Errorf("%s: got error %v and output %s, want a rejection that names the field", object, err, out)
		}
	}

	neighbor := env.Namespace(t)
	env.NewRuntime(t, neighbor, builders.TorchSpec())
	env.NewTrainJob(t, neighbor, "a")
	env.WaitForState(t, neighbor, "a", trainer.TrainJobComplete, "", harness.Timeout)

	stopWebhookServer(t)
	for object := range objects {
		env.Kubectl(t, "patch", object, "-n", namespace, "--type=merge", "-p", `{"metadata":{"finalizers":null}}`)
		if out := env.Kubectl(t, "get", object, "-n", namespace, "--ignore-not-found"); out != "" {
			t.Errorf("%s still exists: %s", object, out)
		}
	}
}

func TestNamespaceDeletionDuringOutage(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithHeldPods())
	for _, name := range []string{"running", "deleting"} {
		env.NewTrainJob(t, namespace, name)
	}
	env.NewTrainJob(t, namespace, "queued", builders.Suspend(true))
	env.NewTrainJob(t, namespace, "suspended")
	for _, name := range []string{"running", "deleting", "suspended"} {
		env.WaitForState(t, namespace, name, trainer.TrainJobRunning, "", harness.Timeout)
	}
	env.PatchTrainJob(t, namespace, "suspended", harness.SuspendPatch)
	for _, name := range []string{"queued", "suspended"} {
		env.WaitForState(t, namespace, name, trainer.TrainJobSuspended, "", harness.Timeout)
	}
	// Start a foreground deletion that a finalizer blocks.
	env.PatchTrainJob(t, namespace, "deleting", `{"metadata":{"finalizers":["example.com/hold"]}}`)
	foreground := metav1.DeletePropagationForeground
	if err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Delete(t.Context(), "deleting",
		metav1.DeleteOptions{PropagationPolicy: &foreground}); err != nil {
		t.Fatal(err)
	}
	stopWebhookServer(t)
	// The test's finalizer is at index 0, whether or not the foregroundDeletion finalizer has been removed.
	release := []byte(`[{"op":"remove","path":"/metadata/finalizers/0"}]`)
	if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), "deleting",
		types.JSONPatchType, release, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	env.DeleteNamespace(t, namespace)
}

// Updates are validated against the snapshot, so editing or deleting the runtime does not block them.
func TestUpdatesAfterRuntimeChange(t *testing.T) {
	t.Parallel()
	changes := map[string]string{
		"edited":  `[{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/name","value":"worker"}]`,
		"deleted": "",
	}
	for name, patch := range changes {
		t.Run("runtime "+name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, runtimeWithHeldPods())
			runningJob, queued := env.NewTrainJob(t, namespace, "running"), env.NewTrainJob(t, namespace, "queued", builders.Suspend(true))
			env.WaitForSnapshot(t, runningJob)
			env.WaitForSnapshot(t, queued)
			env.WaitForState(t, namespace, "running", trainer.TrainJobRunning, "", harness.Timeout)
			runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace)
			var err error
			if patch == "" {
				err = runtimes.Delete(t.Context(), harness.RuntimeName, metav1.DeleteOptions{})
			} else {
				_, err = runtimes.Patch(t.Context(), harness.RuntimeName, types.JSONPatchType, []byte(patch), metav1.PatchOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}

			env.PatchTrainJob(t, namespace, "running", harness.SuspendPatch)
			env.WaitForState(t, namespace, "running", trainer.TrainJobSuspended, trainer.ReasonSuspended, harness.Timeout)
			env.UpdateTrainJob(t, namespace, "running", func(job *trainer.TrainJob) { // The patch is validated against the snapshot.
				job.Spec.RuntimePatches = []trainer.RuntimePatch{zonePatch("one", "x")}
			})
			env.UpdateTrainJob(t, namespace, "running", func(job *trainer.TrainJob) { job.Spec.RuntimePatches = nil })
			env.PatchTrainJob(t, namespace, "running", harness.ResumePatch)
			env.WaitForState(t, namespace, "running", trainer.TrainJobRunning, "", harness.Timeout)
			env.PatchTrainJob(t, namespace, "queued", harness.ResumePatch)
			env.WaitForJobSet(t, queued, false)
			for _, name := range []string{"running", "queued"} {
				env.PatchTrainJob(t, namespace, name, `{"metadata":{"labels":{"team":"vision"},"finalizers":["example.com/hold"]}}`)
				env.DeleteTrainJob(t, namespace, name)
				env.PatchTrainJob(t, namespace, name, `{"metadata":{"finalizers":null}}`)
				env.WaitForDeleted(t, namespace, name)
			}
			env.DeleteNamespace(t, namespace)
		})
	}
}

// Deleting the Secret while the controller is stopped revokes the CA, as docs/reference/installation.md#certificates describes.
func TestRevokeCA(t *testing.T) {
	compromised, err := getCABundle(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Run("delete the Secret", func(t *testing.T) {
		stopWebhookServer(t) // The server restarts when the subtest ends.
		secrets := env.Core.CoreV1().Secrets(harness.SystemNamespace)
		if err := secrets.Delete(t.Context(), "trainjob-controller-webhook-cert", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
	})
	trusted, err := getCABundle(t.Context())
	if err != nil || bytes.Count(trusted, []byte("BEGIN CERTIFICATE")) != 1 || bytes.Contains(compromised, trusted) {
		t.Errorf("expected only a new CA in the bundle (error: %v), got:\n%s", err, trusted)
	}
}

func TestShutdownDelay(t *testing.T) {
	const delay = 6 * time.Second // Longer than the default.
	restartWebhookServer(t, "--webhook-shutdown-delay="+delay.String())

	start := time.Now()
	harness.Must(t, env.StopController())
	if took := time.Since(start); took < delay {
		t.Errorf("the controller exited %v after SIGTERM, want at least %v", took, delay)
	}
}
