package recovery

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// Only an Event shows that a pod has exited with code 0 because it exceeded a storage limit.
func TestStorageEviction(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime))
	_, pods := f.waitForAttempt(1)

	event := podstatus.StorageEvictionEvent(pods[1], nodeTime(pods[1]))
	_, err := env.Core.CoreV1().Events(f.namespace).Create(t.Context(), event, metav1.CreateOptions{})
	harness.Must(t, err)
	kubelet.exitContainer(pods[1], mainContainer, exit{})

	status, _ := f.waitForAttempt(2)
	expectCounts(t, status, 1, 1)
	expectFailure(t, status, trainer.CategoryError, trainer.FailureEvicted, pods[1])
	f.complete()
}

func TestLimitPerIndex(t *testing.T) {
	t.Parallel()
	withLimitPerIndex := func(runtime *trainer.ClusterTrainingRuntime) {
		job := &runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec
		job.BackoffLimit = nil
		job.BackoffLimitPerIndex = new(int32(0))
		job.Template.Spec.RestartPolicy = ""
	}

	for _, e := range []*event{crashed, evicted143} {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, bundledRuntime(t, torchRuntime, withLimitPerIndex))
			_, pods := f.waitForAttempt(1)
			e.inject(f, pods[1], e.exit)

			status, _ := f.waitForAttempt(2)
			expectCounts(t, status, 1, e.countedFailures())
			expectFailure(t, status, e.category, e.reason, pods[1])
			f.complete()
		})
	}
}

func TestDeadlineAfterTraining(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime, withSidecar), builders.Deadline(harness.OneDay))
	_, pods := f.waitForAttempt(1)
	for _, pod := range pods {
		kubelet.updateStatus(pod, func(pod *corev1.Pod) { reportExit(pod, mainContainer, exit{}, nodeTime(pod)) })
	}

	env.ExpireDeadline(t, f.namespace, jobName)
	f.waitForWarning(trainer.ReasonSidecarRunning, "The deadline has expired")
	for _, pod := range pods {
		kubelet.updateStatus(pod, func(pod *corev1.Pod) { podstatus.Finish(pod, nodeTime(pod)) })
	}

	expectCounts(t, f.waitForFinished(trainer.TrainJobComplete, "AllJobsCompleted"), 0, 0)
}
