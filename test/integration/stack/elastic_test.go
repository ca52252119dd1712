package stack

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// JobSet rejects scaling because its ElasticJobSet feature gate is disabled by default.
func TestJobSetScalingRejection(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(2))}))
	before := env.WaitForPods(t, namespace, "a", 2)
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", harness.Timeout)
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"trainer":{"numNodes":3}}}`)
	env.WaitForEvent(t, namespace, "a", "Warning/ScalingRejected")
	harness.Eventually(t, harness.Timeout, func() string {
		elastic := env.TrainJob(t, namespace, "a").Status.Elastic
		want := "spec.trainer.numNodes is 3, but the TrainJob continues with 2 pods: failed to scale JobSet"
		if elastic == nil || !strings.Contains(elastic.Message, want) {
			return fmt.Sprintf("unexpected status.elastic: %+v", elastic)
		}
		return ""
	})
	harness.Consistently(t, 3*time.Second, func() string {
		status := env.TrainJob(t, namespace, "a").Status
		if ptr.Deref(status.Resources.NumNodes, 0) != 2 || status.State != trainer.TrainJobRunning {
			return fmt.Sprintf("got %d training pods and state %s, want 2 and Running: %s",
				ptr.Deref(status.Resources.NumNodes, 0), status.State, status.Message)
		}
		return ""
	})
	after := env.WaitForPods(t, namespace, "a", 2)
	for i := range before {
		if before[i].UID != after[i].UID {
			t.Errorf("pod %s was unexpectedly recreated", after[i].Name)
		}
	}
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"trainer":{"numNodes":2}}}`)
	harness.Eventually(t, harness.Timeout, func() string {
		if message := env.TrainJob(t, namespace, "a").Status.Elastic.Message; message != "" {
			return "status.elastic.message was not cleared: " + message
		}
		return ""
	})
	releasePods(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "", harness.Timeout)
}

// Kueue reserves quota based on the spec, so the JobSet must not run more training pods than the spec requests.
func TestResumeAfterScaleDown(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
	env.NewRuntime(t, namespace, spec)
	job := env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(4))}))
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", harness.Timeout)
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"suspend":true,"trainer":{"numNodes":2}}}`)
	env.WaitForJobSet(t, job, true)

	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	blocked := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Timeout)
	if !strings.Contains(blocked.Status.Message, "ElasticJobSet") {
		t.Errorf("got message %q, want it to mention the ElasticJobSet feature gate", blocked.Status.Message)
	}
	if js := env.GetJobSet(t, namespace, "a"); !*js.Spec.Suspend {
		t.Error("expected the JobSet to stay suspended until it is scaled down")
	}
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"trainer":{"numNodes":4}}}`)
	env.WaitForPods(t, namespace, "a", 4)
}
