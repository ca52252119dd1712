package kueue

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// expectPluginOutput runs the kubectl plugin, and checks that it succeeds and prints want.
func expectPluginOutput(t *testing.T, namespace, want string, args ...string) {
	t.Helper()
	streams, _, out, errs := genericiooptions.NewTestIOStreams()
	code := cli.Run(append(args, "--kubeconfig", env.Cluster.Kubeconfig(), "-n", namespace), streams)
	if printed := out.String() + errs.String(); code != 0 || !strings.Contains(printed, want) {
		t.Fatalf("kubectl trainjob %v: got exit code %d, want 0 and output containing %q:\n%s", args, code, want, printed)
	}
}

// MultiKueue uses a label to associate a TrainJob in a worker cluster with a prebuilt Workload. If the label were
// copied, the new TrainJob would never be admitted.
func TestPluginRerun(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
		metav1.SetMetaDataLabel(&job.ObjectMeta, "kueue.x-k8s.io/prebuilt-workload-name", "deleted")
	})
	expectPluginOutput(t, namespace, "copy them): kueue.x-k8s.io/prebuilt-workload-name", "rerun", "a")
	waitForRunningInPool(t, namespace, "a-2", "spot", 2)
	expectPluginOutput(t, namespace, "Queue:     queue, admitted", "status", "a-2")

	// Rerunning an admitted TrainJob creates a copy that must go through admission again.
	expectPluginOutput(t, namespace, "a-3 created", "rerun", "a-2")
	harness.Eventually(t, harness.Timeout, func() string {
		if w := getWorkload(t, namespace, "a-3"); w == nil || len(w.Status.Conditions) == 0 {
			return "Kueue has not evaluated the new TrainJob"
		}
		return ""
	})
	expectPluginOutput(t, namespace, "insufficient unused quota", "status", "a-3")
}

func TestPluginRestore(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "worker")
	completeTrainJob(t, namespace, "worker")
	createQueuedTrainJob(t, namespace, "running")
	waitForRunningInPool(t, namespace, "running", "spot", 2)

	// MultiKueue copies the status from the TrainJob in the worker cluster.
	createQueuedTrainJob(t, namespace, "a", builders.ManagedBy(trainer.ManagedByMultiKueue))
	saved := env.TrainJob(t, namespace, "worker").Status
	harness.Eventually(t, harness.Timeout, func() string {
		job := env.TrainJob(t, namespace, "a")
		job.Status = saved
		if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).UpdateStatus(t.Context(), job, metav1.UpdateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	backup := filepath.Join(t.TempDir(), "backup.yaml")
	if err := os.WriteFile(backup, []byte(env.Kubectl(t, "get", "trainjobs,configmaps", "-n", namespace, "-o", "yaml")), 0o600); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "delete", "trainjobs", "a", "running", "-n", namespace, "--cascade=foreground")

	expectPluginOutput(t, namespace, "/a: restore status (state Complete)", "restore", "-f", backup, "--write")
	waitForWorkload(t, namespace, "running", "Admitted")
	waitForRunningInPool(t, namespace, "running", "spot", 2)
	harness.Consistently(t, 2*time.Second, func() string {
		status := env.TrainJob(t, namespace, "a").Status
		if status.State != trainer.TrainJobComplete || !status.CompletionTime.Equal(saved.CompletionTime) {
			return "expected state Complete with the saved completionTime, got state " + string(status.State)
		}
		if env.GetSnapshot(t, namespace, "a") != nil {
			return "the placeholder ConfigMap was not deleted"
		}
		return ""
	})
	expectPluginOutput(t, namespace, "Nothing to restore", "restore", "-f", backup, "--write")
}
