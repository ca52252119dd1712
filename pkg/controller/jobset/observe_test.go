package jobset

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestJobSetIsLate(t *testing.T) {
	finishedJob := func(js *jobset.JobSet, name string, condition batchv1.JobConditionType) *podinfo.Job {
		return podinfo.FromJob(builders.Job(js, name, func(job *batchv1.Job) {
			job.Status.Conditions = []batchv1.JobCondition{
				{Type: condition, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(builders.Time(10))},
			}
		}))
	}
	sync := func(job *trainer.TrainJob, js *jobset.JobSet, children podinfo.Children, second int) {
		var observed jobstatus.Observed
		evaluateAttempt(recovery.Input{TrainJob: job, JobSet: js, Children: children, Now: builders.Time(second)}, &observed)
		job.Status = *jobstatus.Next(job, observed, builders.Time(second))
	}
	pending := builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Epoch)

	t.Run("while another initializer is unschedulable", func(t *testing.T) {
		job := builders.TrainJob("a", pending)
		js := builders.JobSet(job, builders.Jobs(builders.ActiveStatus("dataset"), builders.ActiveStatus("model")))
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{
			builders.ReplicatedJob("dataset", trainer.StepDatasetInitializer),
			builders.ReplicatedJob("model", trainer.StepModelInitializer),
			builders.ReplicatedJob("node", trainer.StepTrainer),
		}
		pod := builders.Pod(js, "p", builders.MarkUnschedulable("0/2 nodes are available"))
		pod.Labels[jobset.ReplicatedJobNameKey] = "model"
		children := podinfo.Children{
			Jobs: []*podinfo.Job{finishedJob(js, "dataset", batchv1.JobComplete), podinfo.FromJob(builders.Job(js, "model"))},
			Pods: []*podinfo.Pod{podinfo.FromPod(pod)},
		}

		sync(job, js, children, 43)
		ct.Expect(t, "reason while JobSet is late", trainer.ReasonWaitingForJobSet, job.Status.Reason)

		builders.Jobs(builders.SucceededStatus("dataset"), builders.ActiveStatus("model"))(js)
		sync(job, js, children, 44)
		ct.Expect(t, "reason after its report", corev1.PodReasonUnschedulable, job.Status.Reason)
	})

	t.Run("with the last failure", func(t *testing.T) {
		job := builders.TrainJob("a", pending)
		js := builders.JobSet(job, builders.Jobs(builders.ReadyStatus("node")))
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{builders.ReplicatedJob("node", trainer.StepTrainer)}
		pod := builders.Pod(js, "p", builders.Phase(corev1.PodFailed))
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: "KeyError: 'x'", FinishedAt: metav1.NewTime(builders.Time(9))},
		}}}
		children := podinfo.Children{Jobs: []*podinfo.Job{finishedJob(js, "node", batchv1.JobFailed)}, Pods: []*podinfo.Pod{podinfo.FromPod(pod)}}

		sync(job, js, children, 43)
		ct.Expect(t, "state while JobSet is late", "Pending/WaitingForJobSet", string(job.Status.State)+"/"+job.Status.Reason)
		if message := job.Status.Message; !strings.HasPrefix(message, "KeyError") || !strings.Contains(message, "JobSet has not reported") {
			t.Errorf("got message %q, want the crash and then the missing report", message)
		}

		builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", "")(js)
		sync(job, js, children, 44)
		ct.Expect(t, "state after its report", "Failed/Error", string(job.Status.State)+"/"+job.Status.Reason)
		ct.Expect(t, "blockedBy", nil, job.Status.BlockedBy)
	})
}
