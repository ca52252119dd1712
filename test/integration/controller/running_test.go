package controller

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// In a burst, the JobSet controller falls behind. Here, it never reports the pods that are running.
func TestRunningAheadOfJobSet(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	checkStatusInvariants(t, ns)
	expectCounts := func(job *trainer.TrainJob, want trainer.JobStatus) {
		t.Helper()
		if got := job.Status.JobsStatus; !slices.Equal(got, []trainer.JobStatus{want}) {
			t.Errorf("got jobsStatus %+v in state %s, want %+v", got, job.Status.State, want)
		}
	}
	ready := trainer.JobStatus{Name: "node", Ready: 1, Active: 1}

	env.Create(t, newTrainJob(ns, "a"))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(builders.EmptyStatus("node")))
	pods := []*corev1.Pod{startPod(t, ns, "first-0"), startPod(t, ns, "first-1")}
	running := env.WaitForState(t, ns, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, defaultTimeout)
	expectCounts(running, ready)
	if running.Status.FirstRunningTime == nil || running.Status.Training == nil {
		t.Errorf("got status %+v, want firstRunningTime and training", running.Status)
	}

	// JobSet counts its Jobs before it suspends them, and then falls behind again.
	setSuspend(t, ns, "a", true)
	markJobSetReady(t, ns, "a")
	waitForSuspend(t, ns, "a", true, defaultTimeout)
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", defaultTimeout)
	setSuspend(t, ns, "a", false)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	for _, pod := range pods {
		harness.Must(t, env.Core.CoreV1().Pods(ns).Delete(t.Context(), pod.Name, metav1.DeleteOptions{}))
	}
	env.WaitForJobSet(t, running, false)

	startPod(t, ns, "second-0")
	harness.Consistently(t, time.Second, func() string {
		if status := env.TrainJob(t, ns, "a").Status; status.State != trainer.TrainJobPending {
			return "got state " + string(status.State) + " with one of two pods, want Pending"
		}
		return ""
	})
	startPod(t, ns, "second-1")
	expectCounts(env.WaitForState(t, ns, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, defaultTimeout), ready)
}

// startPod creates a ready training pod for the JobSet "a".
func startPod(t *testing.T, ns, name string) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: builders.Pod(env.GetJobSet(t, ns, "a"), name).Labels},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "node", Image: "example.com/train"}}},
	}
	pod, err := env.Core.CoreV1().Pods(ns).Create(t.Context(), pod, metav1.CreateOptions{})
	harness.Must(t, err)

	podstatus.Start(pod, metav1.Now())
	pod, err = env.Core.CoreV1().Pods(ns).UpdateStatus(t.Context(), pod, metav1.UpdateOptions{})
	harness.Must(t, err)

	return pod
}
