package recovery

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// isUploadHeld reports whether the upload requires a ConfigMap key that does not exist. The
// simulated kubelet starts its pod regardless.
func (f fixture) isUploadHeld() bool {
	f.t.Helper()
	rjob := trainjob.FindReplicatedJob(&env.GetJobSet(f.t, f.namespace, jobName).Spec, upload)
	for _, variable := range rjob.Template.Spec.Template.Spec.Containers[0].Env {
		if from := variable.ValueFrom; from != nil && from.ConfigMapKeyRef != nil {
			gate, err := env.Core.CoreV1().ConfigMaps(f.namespace).Get(f.t.Context(), from.ConfigMapKeyRef.Name, metav1.GetOptions{})
			harness.Must(f.t, err)
			return gate.Data[from.ConfigMapKeyRef.Key] == ""
		}
	}

	return false
}

func TestGateOpensWithFullQuota(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime, withUpload("node", 0)))
	_, ranks := f.waitForAttempt(1)
	env.NewQuota(t, f.namespace, "team", "count/configmaps=1")

	// The Job counts the stopped pod as a success. The next attempt reuses the gate.
	kubelet.kill(ranks[0], exit{}, nil)
	f.evict(ranks[1], exit{})
	_, ranks = f.waitForAttempt(2)
	if !f.isUploadHeld() {
		t.Fatal("expected the upload to be held during training")
	}

	finishTraining(ranks)
	f.waitUntil("the upload to be released", func() bool { return !f.isUploadHeld() })
	expectCounts(t, f.completeWith(f.waitForPodOf(upload)), 1, 0)
}

func TestPipelineStartsWithFullQuota(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime, withUpload("node", 0)), builders.Suspend(true))
	f.waitFor("the snapshot", func(s *trainer.TrainJobStatus) bool { return s.RuntimeSnapshot != nil })
	env.NewQuota(t, f.namespace, "team", "count/configmaps=1")
	env.PatchTrainJob(t, f.namespace, jobName, harness.ResumePatch)

	_, ranks := f.waitForAttempt(1)
	f.waitForWarning(trainjob.EventQuotaExceeded, `"upload" can start before the controller has confirmed`)
	if f.isUploadHeld() {
		t.Error("got an upload that waits for a gate, want none without its ConfigMap")
	}

	finishTraining(ranks)
	expectCounts(t, f.completeWith(f.waitForPodOf(upload)), 0, 0)
}
