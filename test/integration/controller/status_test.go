package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var trainJobResource = trainer.SchemeGroupVersion.WithResource("trainjobs")

func TestJobSetFailure(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(jobset.ReplicatedJobStatus{Name: "node", Failed: 1}),
		builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", "jobset failed due to one or more job failures"))
	job := env.WaitForState(t, ns, "a", trainer.TrainJobFailed, "FailedJobs", defaultTimeout)
	if got := getCondition(t, job, trainer.TrainJobFailed).Message; got != "jobset failed due to one or more job failures" {
		t.Errorf("got message %q, want the JobSet's message", got)
	}
	if job.Status.CompletionTime == nil || job.Status.JobsStatus[0].Failed != 1 {
		t.Errorf("got completionTime %v and jobsStatus %v, want a completionTime and one failed Job", job.Status.CompletionTime, job.Status.JobsStatus)
	}
}

func TestNoRestartAfterFailure(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	env.UpdateJobSetStatus(t, ns, "a", builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", "it failed"))
	failed := env.WaitForState(t, ns, "a", trainer.TrainJobFailed, "FailedJobs", defaultTimeout)
	before := env.AuditPosition(t)
	deleteJobSet(t, ns, "a")
	harness.Eventually(t, defaultTimeout, func() string {
		if env.TrainJob(t, ns, "a").Status.JobsStatus[0].Active != 0 {
			return "jobsStatus counts were not reset after the JobSet was deleted"
		}
		return ""
	})
	env.PatchTrainJob(t, ns, "a", addLabelPatch)
	setSuspend(t, ns, "a", true)
	setSuspend(t, ns, "a", false)
	harness.Consistently(t, 3*time.Second, func() string {
		if got := getCondition(t, env.TrainJob(t, ns, "a"), trainer.TrainJobFailed); got != getCondition(t, failed, trainer.TrainJobFailed) {
			return fmt.Sprintf("the Failed condition unexpectedly changed to %v", got)
		}
		return ""
	})
	expectNoCreates(t, before, ns)
}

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

func TestExternalJobSetSuspend(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	patchJobSet(t, ns, "a", `{"spec":{"suspend":true}}`)
	env.SetJobSetSuspendedCondition(t, ns, "a", true)
	waitForSuspend(t, ns, "a", false, defaultTimeout)
	if state := env.TrainJob(t, ns, "a").Status.State; state == trainer.TrainJobSuspended {
		t.Errorf("unexpected state %s for a TrainJob with spec.suspend=false", state)
	}
}

func TestLifecycleEvents(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	env.Create(t, newTrainJob(ns, "a", builders.Suspend(true), builders.TTL(1)))
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", defaultTimeout)
	setSuspend(t, ns, "a", false)
	waitForJobSet(t, ns, "a", "", defaultTimeout)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	markJobSetCompleted(t, ns, "a")
	env.Create(t, newTrainJob(ns, "late", builders.Deadline(2)))
	for _, reason := range []string{"SnapshotCreated", "Suspended", "Resumed", "JobSetCreated", "Completed", "TTLExpired"} {
		env.WaitForEvent(t, ns, "a", reason)
	}
	env.WaitForEvent(t, ns, "late", trainer.ReasonDeadlineExceeded)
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

func TestJobsStatusWriteRateLimit(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	waitForControllerIdle(t, ns)
	before := env.AuditPosition(t)
	start := time.Now()
	runPeriodically(t, 100*time.Millisecond, 5*time.Second, func(i int) {
		env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(builders.ReadyStatus("node"), jobset.ReplicatedJobStatus{Name: "other", Succeeded: int32(i)}))
	})
	limit := int(time.Since(start)/time.Second) + 2
	writes := listRequests(t, before, ns, cluster.AuditFilter{Writes: true, Match: excludeEvents})
	if len(writes) > limit {
		t.Errorf("got %d writes in %v, want at most %d:\n%s", len(writes), time.Since(start), limit, formatRequests(writes))
	}
	harness.Eventually(t, defaultTimeout, func() string {
		js, err := jobSets(ns).Get(t.Context(), "a", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		want := js.Status.ReplicatedJobsStatus[1].Succeeded
		if got := env.TrainJob(t, ns, "a").Status.JobsStatus; len(got) != 2 || got[1].Succeeded != want {
			return fmt.Sprintf("got jobsStatus %+v, want %d succeeded Jobs", got, want)
		}
		return ""
	})
}

func TestUnsupportedRuntimeKind(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	before := env.AuditPosition(t)
	env.Create(t, newTrainJob(ns, "unknown-kind", builders.Runtime("Foo", "torch")))
	env.Create(t, newTrainJob(ns, "unknown-group", func(job *trainer.TrainJob) {
		group := "example.com"
		job.Spec.RuntimeRef.APIGroup = &group
	}))
	env.WaitForState(t, ns, "unknown-kind", trainer.TrainJobFailed, trainer.ReasonTrainingRuntimeNotSupported, defaultTimeout)
	env.WaitForState(t, ns, "unknown-group", trainer.TrainJobFailed, trainer.ReasonTrainingRuntimeNotSupported, defaultTimeout)
	createRunningTrainJob(t, ns, "a")
	for _, name := range []string{"unknown-kind", "unknown-group"} {
		writes := listRequests(t, before, ns, cluster.AuditFilter{Resource: "trainjobs", Name: name, Writes: true})
		if len(writes) != 1 {
			t.Errorf("expected one write to TrainJob %s, got:\n%s", name, formatRequests(writes))
		}
	}
}

func TestManagedByOtherController(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	before := env.AuditPosition(t)
	for _, name := range []string{"a", "ended"} {
		env.Create(t, newTrainJob(ns, name, builders.ManagedBy(trainer.ManagedByMultiKueue), builders.Deadline(5), builders.TTL(1)))
	}
	// The other controller marks one TrainJob Complete. This controller must not enforce its TTL either.
	status, err := json.Marshal(map[string]any{"status": trainer.TrainJobStatus{
		State: trainer.TrainJobComplete,
		Conditions: []metav1.Condition{{
			Type: string(trainer.TrainJobComplete), Status: metav1.ConditionTrue, Reason: "Done", LastTransitionTime: metav1.Now(),
		}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := trainJobs(ns).Patch(t.Context(), "ended", types.MergePatchType, status, metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
	// Wait long enough for both the deadline and the TTL to expire.
	harness.Consistently(t, 10*time.Second, func() string {
		if job := env.TrainJob(t, ns, "ended"); len(job.Status.Conditions) != 1 {
			return fmt.Sprintf("the finished TrainJob has unexpected conditions: %v", job.Status.Conditions)
		}
		return checkNoStatus(t, ns)
	})
	if writes := listRequests(t, before, ns, cluster.AuditFilter{Writes: true}); len(writes) > 0 {
		t.Errorf("unexpected writes by the controller:\n%s", formatRequests(writes))
	}
}

// checkNoStatus returns "" if TrainJob "a" has no state or conditions, and describes its status otherwise.
func checkNoStatus(t *testing.T, ns string) string {
	t.Helper()
	if job := env.TrainJob(t, ns, "a"); job.Status.State != "" || len(job.Status.Conditions) > 0 {
		return fmt.Sprintf("the TrainJob has unexpected status: %v", job.Status)
	}
	return ""
}
