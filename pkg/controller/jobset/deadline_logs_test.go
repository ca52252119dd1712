package jobset

import (
	"context"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

// setupHungAttempt creates a running TrainJob with a backoffLimit and a deadline of one minute. Its
// kubelet serves a log once the returned channel is closed.
func (f *deadlineFixture) setupHungAttempt() (*jobset.JobSet, chan<- struct{}) {
	job := builders.TrainJob("a", builders.Deadline(60), builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Epoch))
	job.Spec.BackoffLimit = new(int32(3))
	js := builders.JobSet(job, builders.Jobs(builders.ActiveStatus("node")))
	js.Labels[trainer.LabelAttempt] = "1"
	js.Spec = builders.TorchSpec().Template.Spec

	owner := builders.Job(js, "node")
	pod := builders.Pod(js, owner.Name+"-0")
	pod.Annotations = map[string]string{batchv1.JobCompletionIndexAnnotation: "0"}
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, batchv1.SchemeGroupVersion.WithKind("Job"))}
	pod.Spec.Containers = []corev1.Container{{Name: "node", TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError}}
	f.SetLive(job, js, owner, pod)

	// The fake clientset is locked while a reactor runs, so the kubelet is slow by failing.
	respond := make(chan struct{})
	f.Kube.PrependReactor("get", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		select {
		case <-respond:
			return action.GetSubresource() == "log", &runtime.Unknown{Raw: []byte("step 41\n")}, nil
		default:
			return true, nil, ct.ErrUnavailable
		}
	})

	return js, respond
}

func (f *deadlineFixture) expectSavedLog() {
	f.T.Helper()
	cm := ct.Live(f.Fixture, savedlogs.Encode(f.job(), nil))
	if cm == nil {
		f.T.Fatal("got no saved logs")
	}

	saved, err := savedlogs.Decode(f.job(), cm)
	f.Must(err)
	ct.ExpectContains(f.T, saved[savedlogs.FirstPod][1], "step 41")
}

func TestLogAtDeadline(t *testing.T) {
	start := func(f *deadlineFixture) {
		f.Start(func(ctx context.Context) { f.c.RunDeadlines(ctx, 1) }, f.c.logs.Run)
	}

	runDeadlineTest(t, "fails the TrainJob as soon as the log has been read", func(t *testing.T, f *deadlineFixture) {
		js, respond := f.setupHungAttempt()
		close(respond)
		start(f)

		f.Step(time.Minute)
		ct.Expect(t, "JobSet", nil, ct.Live(f.Fixture, js))
		ct.Expect(t, "attempts", []trainer.AttemptRecord{{
			Attempt:   1,
			StartTime: js.CreationTimestamp,
			EndTime:   metav1.NewTime(builders.Time(60)),
			Category:  trainer.CategoryError,
			Reason:    trainer.ReasonDeadlineExceeded,
			Message:   "The active deadline expired",
		}}, f.job().Status.Attempts)

		f.Step(time.Second) // The two writes to the ConfigMap can conflict.
		f.expectSavedLog()
	})

	runDeadlineTest(t, "waits until two seconds after the deadline, and saves a later log", func(t *testing.T, f *deadlineFixture) {
		_, respond := f.setupHungAttempt()
		start(f)

		f.Step(61 * time.Second)
		ct.Expect(t, "state while waiting", trainer.TrainJobRunning, f.job().Status.State)
		f.Step(time.Second)
		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)

		close(respond)
		f.Step(5 * time.Second)
		f.Step(5 * time.Second)
		f.expectSavedLog()
	})

	runDeadlineTest(t, "does not wait after downtime", func(t *testing.T, f *deadlineFixture) {
		f.setupHungAttempt()
		f.Step(time.Hour)
		start(f)

		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)
	})

	runDeadlineTest(t, "completion during the wait takes precedence", func(t *testing.T, f *deadlineFixture) {
		js, respond := f.setupHungAttempt()
		start(f)
		f.Step(time.Minute)

		builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "")(js)
		f.SetLive(js)
		close(respond)
		f.Step(2 * time.Second)

		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
		ct.Expect(t, "attempts", nil, f.job().Status.Attempts)
		ct.Expect(t, "saved logs", nil, ct.Live(f.Fixture, savedlogs.Encode(f.job(), nil)))
	})
}
