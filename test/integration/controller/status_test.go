package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var trainJobResource = trainer.SchemeGroupVersion.WithResource("trainjobs")

func TestStateTransitions(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	checkStatusInvariants(t, ns)
	env.Create(t, newTrainJob(ns, "a", builders.Suspend(true)))
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, defaultTimeout)
	setSuspend(t, ns, "a", false)
	resumed := env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	if resumed.Status.ResumeTime == nil || len(resumed.Status.Conditions) > 0 {
		t.Errorf("got resumeTime %v and conditions %v, want a resumeTime and no conditions", resumed.Status.ResumeTime, resumed.Status.Conditions)
	}
	markJobSetReady(t, ns, "a")
	env.WaitForState(t, ns, "a", trainer.TrainJobRunning, "", defaultTimeout)
	env.Kubectl(t, "wait", "-n", ns, "--for=jsonpath={.status.state}=Running", "trainjob/a", "--timeout=1m")
	setSuspend(t, ns, "a", true)
	suspendedJob := env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", defaultTimeout)
	if since := getCondition(t, suspendedJob, trainer.TrainJobSuspended).LastTransitionTime; since.Before(resumed.Status.ResumeTime) {
		t.Errorf("got suspension time %v, want it after resumeTime %v", since, resumed.Status.ResumeTime)
	}
	waitForSuspend(t, ns, "a", true, defaultTimeout)
	setSuspend(t, ns, "a", false)
	waitForSuspend(t, ns, "a", false, defaultTimeout)
	markJobSetReady(t, ns, "a")
	env.WaitForState(t, ns, "a", trainer.TrainJobRunning, "", defaultTimeout)
	markJobSetCompleted(t, ns, "a")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", defaultTimeout)
	setSuspend(t, ns, "a", true)
	harness.Consistently(t, 3*time.Second, func() string {
		if state := env.TrainJob(t, ns, "a").Status.State; state != trainer.TrainJobComplete {
			return "got state " + string(state) + " after suspending a finished TrainJob, want Complete"
		}
		return ""
	})
	// Each edit increments the generation, which must not make kubectl treat the condition as stale.
	for _, on := range []bool{true, false} {
		setSuspend(t, ns, "a", on)
		env.Kubectl(t, "wait", "-n", ns, "--for=condition=Complete", "trainjob/a", "--timeout=1m")
	}
}

// checkStatusInvariants validates the status of every TrainJob version in a namespace until the test ends.
func checkStatusInvariants(t *testing.T, ns string) {
	t.Helper()
	events, err := trainJobs(ns).Watch(context.Background(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for event := range events.ResultChan() {
			if job, ok := event.Object.(*trainer.TrainJob); ok {
				if violation := harness.StatusViolation(job); violation != "" {
					t.Errorf("invalid status at resourceVersion %s: %s", job.ResourceVersion, violation)
				}
			}
		}
	}()
	t.Cleanup(func() { events.Stop(); <-done })
}

// waitForSuspend waits until the JobSet's spec.suspend has the expected value, then sets its Suspended condition
// as the JobSet controller would.
func waitForSuspend(t *testing.T, ns, name string, want bool, timeout time.Duration) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		js, err := jobSets(ns).Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if js.Spec.Suspend == nil || *js.Spec.Suspend != want {
			return fmt.Sprintf("expected the JobSet to have spec.suspend=%t", want)
		}
		return ""
	})
	env.SetJobSetSuspendedCondition(t, ns, name, want)
}

func TestInitialStatusWrites(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	before := env.AuditPosition(t)
	env.Create(t, newTrainJob(ns, "a"))
	env.Create(t, newTrainJob(ns, "held", builders.Suspend(true)))
	env.Create(t, newTrainJob(ns, "lost", builders.Runtime(trainer.TrainingRuntimeKind, "missing")))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	env.WaitForState(t, ns, "held", trainer.TrainJobSuspended, "", defaultTimeout)
	env.WaitForState(t, ns, "lost", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(builders.EmptyStatus("node")))
	harness.Eventually(t, defaultTimeout, func() string {
		raw, err := env.Dynamic.Resource(trainJobResource).Namespace(ns).Get(t.Context(), "a", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		status, _ := json.Marshal(raw.Object["status"].(map[string]any)["jobsStatus"])
		if want := `[{"active":0,"failed":0,"name":"node","ready":0,"succeeded":0,"suspended":0}]`; string(status) != want {
			return fmt.Sprintf("jobsStatus = %s, want %s", status, want)
		}
		return ""
	})
	for _, e := range listRequests(t, before, ns, cluster.AuditFilter{Resource: "trainjobs/status"}) {
		if e.Code != 200 && e.Code != 409 {
			t.Errorf("a status write was rejected:\n%s", formatRequests([]cluster.AuditEvent{e}))
		}
	}
}

func TestConcurrentStatusWriters(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	before := env.AuditPosition(t)
	writeAsOtherClient := func(i int) {
		env.PatchTrainJob(t, ns, "a", fmt.Sprintf(`{"metadata":{"labels":{"round":"%d"}}}`, i))
		job := env.TrainJob(t, ns, "a")
		meta.SetStatusCondition(&job.Status.Conditions, metav1.Condition{
			Type: "example.com/Checked", Status: metav1.ConditionTrue, Reason: "Checked", Message: fmt.Sprintf("round %d", i),
		})
		// Ignore conflicts: the update is retried in the next iteration.
		_, _ = trainJobs(ns).UpdateStatus(t.Context(), job, metav1.UpdateOptions{})
	}
	writeAsOtherClient(0) // the first write has no contention
	runPeriodically(t, 50*time.Millisecond, harness.ShortOrLong(4*time.Second, 10*time.Second), func(i int) {
		counters := builders.ReadyStatus("node")
		if i%2 == 0 {
			counters = builders.ActiveStatus("node")
		}
		env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(counters))
		if i%5 == 0 {
			writeAsOtherClient(i)
		}
	})
	markJobSetCompleted(t, ns, "a")
	job := env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", defaultTimeout)
	if !meta.IsStatusConditionTrue(job.Status.Conditions, "example.com/Checked") || job.Labels["round"] == "" {
		t.Errorf("the other client's updates were lost: labels %v, conditions %v", job.Labels, job.Status.Conditions)
	}
	for _, e := range listRequests(t, before, ns, cluster.AuditFilter{Resource: "trainjobs", Writes: true}) {
		if e.Subresource != "status" {
			t.Errorf("unexpected write outside the status subresource:\n%s", formatRequests([]cluster.AuditEvent{e}))
		}
	}
}
