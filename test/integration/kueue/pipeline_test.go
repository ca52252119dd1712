package kueue

import (
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// The example that downloads, trains and uploads runs on GPU nodes, beside a side job.
func TestPipeline(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	env.ProvisionVolumes(t)

	data, err := os.ReadFile(harness.ArtifactPath("examples", "pipeline", "runtime.yaml"))
	harness.Must(t, err)
	var example trainer.TrainingRuntime
	harness.Must(t, yaml.UnmarshalStrict(data, &example))

	spec := example.Spec
	spec.Template.Spec.ReplicatedJobs[2].Template.Spec.BackoffLimit = new(int32(0))
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, builders.ReplicatedJob("board", "", "board"))
	for _, name := range []string{"node", "upload", "board"} {
		spec = harness.WithPodAnnotation(spec, name, cluster.HoldAnnotation, cluster.HoldRunning)
	}
	env.NewRuntime(t, namespace, spec)
	createQueuedTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{
		ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{cluster.GPU: *newQuantity(1)}},
	}))
	waitForUpload := func(restarts int32) (pods []corev1.Pod) {
		harness.Eventually(t, 4*harness.Timeout, func() string {
			s := env.TrainJob(t, namespace, "a").Status
			pods = env.ListActivePods(t, namespace, "a", "upload")
			if s.Restarts != restarts || len(pods) != 1 || pods[0].Status.Phase != corev1.PodRunning {
				return fmt.Sprintf("got %d restarts and %d upload pods (%s), want %d and a running one", s.Restarts, len(pods), s.Message, restarts)
			}
			return ""
		})
		return pods
	}

	t.Log("Training outlasts the timeout, although the upload does not exist")
	env.WaitForAttempt(t, namespace, "a", 1)
	expectStaysReady(t, namespace)

	t.Log("So does an attempt that only uploads")
	env.ReleasePods(t, namespace, "a", "node")
	env.ExitPod(t, waitForUpload(0)[0], 1)
	upload := waitForUpload(1)[0]
	expectStaysReady(t, namespace)

	t.Log("An upload that cannot start is evicted")
	env.NewQuota(t, namespace, "none", "pods=0")
	env.ExitPod(t, upload, 1)
	exceedPodsReadyTimeout(t, namespace, "WaitForRecovery")
	env.Kubectl(t, "-n", namespace, "delete", "quota", "none")

	waitForUpload(2)
	if pods := env.ListPods(t, namespace, "a", ""); len(pods) != 1 {
		t.Errorf("got %d pods after the requeue, want only the upload's", len(pods))
	}
	completeAfterRestarts(t, namespace, 2)
}

// Kubeflow Trainer's runtimes have no backoffLimit.
func TestPipelineWithoutBackoffLimit(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")

	upload := builders.ReplicatedJob("upload", "", "upload")
	upload.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyComplete}}
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, upload)
	for _, name := range []string{"node", "upload"} {
		spec = harness.WithPodAnnotation(spec, name, cluster.HoldAnnotation, cluster.HoldRunning)
	}
	env.NewRuntime(t, namespace, withCPU(spec, "100m"))
	createQueuedTrainJob(t, namespace, "a")

	t.Log("Training outlasts the timeout, although the upload does not exist")
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)
	expectStaysReady(t, namespace)

	t.Log("So does the upload")
	env.ReleasePods(t, namespace, "a", "node")
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if message := env.TrainJob(t, namespace, "a").Status.Message; !strings.Contains(message, `"upload" are ready`) {
			return "the upload does not run: " + message
		}
		return ""
	})
	expectStaysReady(t, namespace)
	completeTrainJob(t, namespace, "a")
}
