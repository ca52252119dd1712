package clients

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// succeedWithResult ends a held pod as its kubelet would. Only pod 0 has a result.
func succeedWithResult(t *testing.T, pod corev1.Pod) {
	t.Helper()
	message := ""
	if pod.Annotations[batchv1.JobCompletionIndexAnnotation] == "0" {
		message = "trainjob-metrics/v1\n" + `{"loss": 0.1, "best_epoch": 7}`
	}

	patch := fmt.Appendf(nil, `{"status": {"phase": "Succeeded", "containerStatuses": [
		{"name": "node", "state": {"terminated": {"exitCode": 0, "reason": "Completed", "message": %q}}}]}}`, message)
	_, err := env.Core.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	harness.Must(t, err)
}

func TestResultOutlivesTTLOfZero(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())

	for name, spec := range map[string]trainer.TrainingRuntimeSpec{
		"without a backoffLimit": builders.TorchSpec(),
		"with a backoffLimit":    harness.WithBackoffLimit(builders.TorchSpec(), 1),
	} {
		t.Run(name, func(t *testing.T) {
			namespace := env.Namespace(t)
			user := viewerToken(t, namespace)
			env.NewRuntime(t, namespace, harness.WithHeldPods(spec))
			env.NewTrainJob(t, namespace, "a", builders.TTL(0))
			env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", harness.Timeout)
			for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
				succeedWithResult(t, pod)
			}

			env.WaitForDeleted(t, namespace, "a")
			server.waitForRecord(t, user, namespace, "a", func(record *history.Record) string {
				metrics := record.LastMetrics()
				if record.State != trainer.TrainJobComplete || metrics["loss"].Value != "0.1" || metrics["best_epoch"].Value != "7" {
					return fmt.Sprintf("got state %s and metrics %v, want Complete with the result", record.State, metrics)
				}
				return ""
			})
		})
	}
}

func TestHistoryMasksValueOfRuntimeFlag(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)

	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Command = []string{"torchrun", "t.py", "--hf_token"}
	env.NewRuntime(t, namespace, spec)
	job := env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{Args: []string{"k7&hunter2", "--lr", "1"}}))
	server.waitForRecord(t, user, namespace, "a", func(record *history.Record) string {
		if got := strings.Join(record.TrainJob.Spec.Trainer.Args, " "); got != "(masked) --lr 1" || record.Snapshot == "" {
			return "want a snapshot and a masked value, got the arguments " + got
		}
		return ""
	})

	code, page, err := server.get(t.Context(), user, "/jobs/"+string(job.UID))
	if err != nil || code != http.StatusOK || bytes.Contains(page, []byte("hunter2")) {
		t.Errorf("got %d (error %v), want a page without the credential:\n%s", code, err, page)
	}
}
