package controller

import (
	"context"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestSnapshotFormat(t *testing.T) {
	t.Parallel()
	env, namespace := setUpEnv(t)
	spec := builders.TorchSpec()
	clusterRuntime := builders.ClusterTrainingRuntime(namespace, spec)
	clusterRuntime.Annotations = map[string]string{
		"kubectl.kubernetes.io/last-applied-configuration": `{"a":"copy of all"}`, "note": "kept",
	}
	clusterRuntimes := env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes()
	if _, err := clusterRuntimes.Create(t.Context(), clusterRuntime, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = clusterRuntimes.Delete(context.Background(), namespace, metav1.DeleteOptions{}) })

	for kind, name := range map[string]string{trainer.TrainingRuntimeKind: "torch", trainer.ClusterTrainingRuntimeKind: namespace} {
		job := env.NewTrainJob(t, namespace, strings.ToLower(kind), builders.Runtime(kind, name))
		cm := env.WaitForSnapshot(t, job)
		data := cm.Data["runtime"]
		if head := "apiVersion: trainer.kubeflow.org/v1alpha1\nkind: " + kind + "\n"; !strings.HasPrefix(data, head) {
			t.Errorf("expected the %s snapshot to start with apiVersion and kind, got:\n%s", kind, data)
		}
		if strings.Contains(data, "last-applied") {
			t.Errorf("the snapshot of a %s contains the last-applied-configuration annotation:\n%s", kind, data)
		}
		if cm.Immutable == nil || !*cm.Immutable || cm.Labels[trainer.LabelTrainJobName] != job.Name {
			t.Errorf("expected the %s snapshot to be immutable and have the TrainJob name label, got %v", kind, cm.ObjectMeta)
		}
		if owner := metav1.GetControllerOf(cm); owner.BlockOwnerDeletion == nil || !*owner.BlockOwnerDeletion {
			t.Errorf("the snapshot of a %s has owner reference %v, want blockOwnerDeletion=true", kind, owner)
		}
		running := env.WaitForState(t, namespace, job.Name, trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
		if recorded := running.Status.RuntimeSnapshot; recorded == nil || recorded.Name != cm.Name || recorded.UID != cm.UID ||
			!strings.HasPrefix(recorded.Digest, "sha256:") {
			t.Errorf("got status.runtimeSnapshot %+v, want a reference to ConfigMap %s", recorded, cm.Name)
		}
	}
}

func TestDeletedSnapshotRecreation(t *testing.T) {
	t.Parallel()
	env, namespace := setUpEnv(t)
	job := env.NewTrainJob(t, namespace, "a")
	queued := env.NewTrainJob(t, namespace, "queued", builders.Suspend(true))
	js := env.WaitForJobSet(t, job, false)
	lost := map[string]*trainer.TrainJob{}
	for _, j := range []*trainer.TrainJob{job, queued} {
		env.WaitForSnapshot(t, j)
		harness.Eventually(t, harness.Timeout, func() string {
			if lost[j.Name] = env.TrainJob(t, namespace, j.Name); lost[j.Name].Status.RuntimeSnapshot == nil {
				return "status.runtimeSnapshot of " + j.Name + " is empty"
			}
			return ""
		})
	}
	setImage(t, namespace, "new:1")
	env.WaitForCaches(t)
	for name := range lost {
		if err := env.Core.CoreV1().ConfigMaps(namespace).Delete(t.Context(), name+"-runtime-snapshot", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for name, before := range lost {
		harness.Eventually(t, harness.Timeout, func() string {
			now := env.TrainJob(t, namespace, name).Status.RuntimeSnapshot
			if now == nil || now.UID == before.Status.RuntimeSnapshot.UID || now.Digest == before.Status.RuntimeSnapshot.Digest {
				return "status.runtimeSnapshot of " + name + " still refers to the deleted snapshot"
			}
			return ""
		})
		env.WaitForEvent(t, namespace, name, "Warning/RuntimeSnapshotReplaced")
	}
	if now := env.GetJobSet(t, namespace, "a"); now.Generation != js.Generation || now.UID != js.UID {
		t.Error("the JobSet was modified after the snapshot was replaced")
	}
	env.PatchTrainJob(t, namespace, "queued", harness.ResumePatch)
	if image := jobSetImage(env.WaitForJobSet(t, queued, false).Spec); image != "new:1" {
		t.Errorf("the queued TrainJob has image %s, want the image from its new snapshot", image)
	}
}

// Applying updated runtime patches requires the snapshot. The TrainJob is Pending until the snapshot can be
// recreated.
func TestRuntimePatchUpdateWaitsForSnapshot(t *testing.T) {
	t.Parallel()
	env, namespace := setUpEnv(t)
	job := env.NewTrainJob(t, namespace, "a")
	env.WaitForJobSet(t, job, false)
	env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
	env.WaitForJobSet(t, job, true)
	env.SetJobSetSuspendedCondition(t, namespace, "a", true)
	harness.Must(t, env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Delete(t.Context(), harness.RuntimeName, metav1.DeleteOptions{}))
	// The two deletions arrive on separate watches. If the controller observed the snapshot deletion first, it would
	// recreate the snapshot from the cached runtime.
	env.WaitForCaches(t)
	if err := env.Core.CoreV1().ConfigMaps(namespace).Delete(t.Context(), "a-runtime-snapshot", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	env.WaitForCaches(t)
	env.PatchTrainJob(t, namespace, "a",
		`{"spec":{"suspend":false,"runtimePatches":[{"manager":"example.com/m","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
		{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"zone":"b"}}}}}}]}}}}]}}`)
	pending := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonSnapshotInvalid, harness.Timeout)
	if !strings.Contains(pending.Status.Message, "a-runtime-snapshot") {
		t.Errorf("got message %q, want it to contain the snapshot name", pending.Status.Message)
	}
	env.WaitForJobSet(t, job, true)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	js := env.WaitForJobSet(t, job, false)
	if zone := js.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.NodeSelector["zone"]; zone != "b" {
		t.Errorf("nodeSelector[zone] of the resumed JobSet = %q, want b", zone)
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
}
