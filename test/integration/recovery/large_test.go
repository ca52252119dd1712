package recovery

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// manyPods is the size of a TrainJob whose Job needs ten seconds to delete its pods.
	manyPods = 192
	// hangingPods is the number of pods that do not notice the loss of a peer.
	hangingPods = 10
)

// A failing Job deletes all of its pods before it reports its failure. The test is not parallel, because it restarts
// kube-controller-manager with the default limits of Kubernetes.
func TestDefaultRateLimits(t *testing.T) {
	harness.SkipUnlessLong(t)
	limits := []string{"--kube-api-qps=20", "--kube-api-burst=30", "--concurrent-job-syncs=5"}
	harness.Must(t, env.Cluster.SetControllerManagerFlags(t.Context(), slices.Concat(controllerManagerFlags, limits)))
	t.Cleanup(func() {
		harness.Must(t, env.Cluster.SetControllerManagerFlags(context.WithoutCancel(t.Context()), controllerManagerFlags))
	})

	t.Run("a FailJob rule prevents a retry", func(t *testing.T) {
		const exitCode = 42
		runtime := bundledRuntime(t, torchRuntime)
		runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{
			Rules: []batchv1.PodFailurePolicyRule{{
				Action:      batchv1.PodFailurePolicyActionFailJob,
				OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: batchv1.PodFailurePolicyOnExitCodesOpIn, Values: []int32{exitCode}},
			}},
		}
		f, pods := startLargeTrainJob(t, runtime, 3)

		crashWithPeers(pods[hangingPods:], exit{code: exitCode, log: traceback})

		status := f.waitFor("the end of the attempt", hasEndedAttempt)
		expectCounts(t, status, 0, 1)
		if !harness.HasReason(status, trainer.ReasonPodFailurePolicy) {
			t.Errorf("got %s/%s (%s), want the reason %s", status.State, status.Reason, status.Message, trainer.ReasonPodFailurePolicy)
		}
	})

	t.Run("the last attempt keeps its JobSet and the crashed pod", func(t *testing.T) {
		f, pods := startLargeTrainJob(t, bundledRuntime(t, torchRuntime), 0)
		crashed := pods[hangingPods]

		crashWithPeers(pods[hangingPods:], crash)

		status := f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonBackoffLimitExceeded, exception)
		expectFailure(t, status, trainer.CategoryError, trainer.FailureError, crashed)
		harness.Consistently(t, 10*time.Second, func() string {
			if trainjob.JobSetFinishedCondition(env.GetJobSet(t, f.namespace, jobName)) == nil {
				return "the JobSet is gone or has not finished"
			}
			if pod := current(crashed); pod == nil || pod.DeletionTimestamp != nil {
				return "the crashed pod was deleted"
			}
			return ""
		})
	})

	t.Run("a dead node uses no retry", func(t *testing.T) {
		runtime := bundledRuntime(t, torchRuntime)
		useDedicatedNodes(t, runtime, manyPods+1)
		f, pods := startLargeTrainJob(t, runtime, 0)

		// The Job deletes its pods in random order. For the dead pod to come late, take the one that it deletes last
		// among those that hang. The nodes of the others turn out to be alive.
		undeleted := slices.Clone(pods[:hangingPods])
		for _, pod := range undeleted {
			kubelet.disconnect(pod.Spec.NodeName)
		}
		var peers sync.WaitGroup
		defer peers.Wait()
		peers.Go(func() { crashWithPeers(pods[hangingPods:], connectionError) })
		for len(undeleted) > 1 {
			var i int
			f.waitUntil("the deletion of a pod that hangs", func() bool {
				i = slices.IndexFunc(undeleted, func(pod *corev1.Pod) bool { return current(pod).DeletionTimestamp != nil })
				return i >= 0
			})
			kubelet.reconnect(undeleted[i].Spec.NodeName)
			undeleted = slices.Delete(undeleted, i, i+1)
		}

		status := f.waitFor("the end of the attempt", hasEndedAttempt)
		expectFailure(t, status, trainer.CategoryDisruption, trainer.FailureNodeLost, undeleted[0])
		expectCounts(t, status, 1, 0)
		f.waitFor("the second attempt to train", func(s *trainer.TrainJobStatus) bool { return s.Training != nil && s.Training.Attempt == 2 })
	})
}

// startLargeTrainJob starts a TrainJob with manyPods, and returns its pods once it is Running and the Job controller is busy.
func startLargeTrainJob(t *testing.T, runtime *trainer.ClusterTrainingRuntime, backoffLimit int32) (fixture, []*corev1.Pod) {
	t.Helper()
	f := newFixture(t, runtime, withBackoffLimit(backoffLimit), func(job *trainer.TrainJob) { job.Spec.Trainer.NumNodes = new(int32(manyPods)) })
	f.waitFor("Running", func(s *trainer.TrainJobStatus) bool { return s.State == trainer.TrainJobRunning })
	pods := f.waitForPods(manyPods)
	occupyJobController(t)
	return f, pods
}

// occupyJobController suspends a neighboring Job, which takes all of the Job controller's requests for the next 15 seconds.
// Otherwise, a slow machine would still be reporting the pods' exits when their Job has failed, which hides the race.
func occupyJobController(t *testing.T) {
	t.Helper()
	const size = 300
	namespace := env.Namespace(t)
	jobs := env.Core.BatchV1().Jobs(namespace)
	pod := corev1.PodSpec{
		Containers:      []corev1.Container{{Name: "main", Image: "neighbor:test"}},
		RestartPolicy:   corev1.RestartPolicyNever,
		SchedulingGates: []corev1.PodSchedulingGate{{Name: "trainjob.test/never"}},
	}
	job, err := jobs.Create(t.Context(), &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Name: "neighbor"},
		Spec:       batchv1.JobSpec{Parallelism: new(int32(size)), Template: corev1.PodTemplateSpec{Spec: pod}},
	}, metav1.CreateOptions{})
	harness.Must(t, err)

	f := fixture{t: t, namespace: namespace}
	f.waitUntil("the neighbor's pods", func() bool {
		cached, err := jobLister.Jobs(namespace).Get(job.Name)
		return err == nil && cached.Status.Active == size
	})
	_, err = jobs.Patch(t.Context(), job.Name, types.MergePatchType, []byte(harness.SuspendPatch), metav1.PatchOptions{})
	harness.Must(t, err)
	f.waitUntil("the neighbor to release a pod", func() bool {
		pods, _ := history.list(namespace)
		return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return len(pod.Finalizers) == 0 })
	})
}

// crashWithPeers ends the first pod as specified. The others lose their connection within four seconds.
func crashWithPeers(pods []*corev1.Pod, first exit) {
	kubelet.exitContainer(pods[0], mainContainer, first)

	var peers sync.WaitGroup
	for i, pod := range pods[1:] {
		peers.Go(func() {
			time.Sleep(4 * time.Second * time.Duration(i) / time.Duration(len(pods)))
			kubelet.exitContainer(pod, mainContainer, connectionError)
		})
	}
	peers.Wait()
}

func hasEndedAttempt(s *trainer.TrainJobStatus) bool {
	return s.Restarts > 0 || s.CompletionTime != nil
}
