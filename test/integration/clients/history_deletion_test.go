package clients

import (
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestHistoryOfForegroundDeletion(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	job := env.NewTrainJob(t, namespace, "a")
	waitForState := func(want trainer.TrainJobState) {
		server.waitForRecord(t, user, namespace, "a", func(r *history.Record) string { return findMissing(string(r.State), string(want)) })
	}
	waitForState(trainer.TrainJobRunning)

	// The finalizer stands for a pod that is slow to stop.
	pod := env.WaitForPods(t, namespace, "a", 2)[0].Name
	env.Kubectl(t, "-n", namespace, "patch", "pod", pod, "--patch", `{"metadata": {"finalizers": ["example.com/slow"]}}`)
	env.Kubectl(t, "-n", namespace, "delete", "trainjob", "a", "--cascade=foreground", "--wait=false")
	waitForState(trainer.TrainJobPending)
	env.Kubectl(t, "-n", namespace, "patch", "pod", pod, "--type=merge", "--patch", `{"metadata": {"finalizers": null}}`)
	waitForState("Deleted")

	_, page, err := server.get(t.Context(), user, "/jobs/"+string(job.UID))
	harness.Must(t, err)
	expectContains(t, string(page), "Deleted while running")
}
