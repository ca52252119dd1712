package controller

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// expectCompleteAndJobSetExists checks that a TrainJob is Complete and that its JobSet still exists.
func expectCompleteAndJobSetExists(t *testing.T, ns, name string) {
	t.Helper()
	env.WaitForState(t, ns, name, trainer.TrainJobComplete, "AllJobsCompleted", defaultTimeout)
	if js := env.GetJobSet(t, ns, name); js == nil || js.DeletionTimestamp != nil {
		t.Error("the completed JobSet was deleted")
	}
}

func TestCompletionBeforeDeadlineWithStaleCache(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	proxy.Hold("jobsets")
	markJobSetCompleted(t, ns, "a")
	sleepUntil(t, env.ExpireDeadline(t, ns, "a")) // the deadline passes while the cached JobSet is still running
	expectCompleteAndJobSetExists(t, ns, "a")
	proxy.Release("jobsets")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "AllJobsCompleted", defaultTimeout)
}

// The JobSet completes after the TrainJob exceeds its deadline and fails, but before the controller deletes the JobSet.
// The deletion must be based on the live JobSet, not the cached copy.
func TestDeadlineWithFinishedJobSet(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	job := createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	env.WaitForCaches(t)
	proxy.Hold(http.MethodDelete)
	env.ExceedDeadline(t, ns, "a")
	proxy.Hold("jobsets")
	markJobSetCompleted(t, ns, "a")
	since := env.AuditPosition(t)
	proxy.Release(http.MethodDelete)
	env.WaitForRequest(t, since, ns, "delete", "jobsets", http.StatusConflict)
	harness.Consistently(t, 3*time.Second, func() string {
		if js := env.GetJobSet(t, ns, "a"); js == nil || js.DeletionTimestamp != nil {
			return "the completed JobSet was deleted"
		}
		return ""
	})
	proxy.Release("jobsets")
	if now := env.WaitForState(t, ns, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, defaultTimeout); now.UID != job.UID {
		t.Errorf("the TrainJob has unexpected UID %s", now.UID)
	}
}

func TestCompletionWhileControllerPaused(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	resume := pauseController(t, env)
	markJobSetCompleted(t, ns, "a")
	sleepUntil(t, env.ExpireDeadline(t, ns, "a"))
	resume()
	expectCompleteAndJobSetExists(t, ns, "a")
}

func TestStaleTTLDoesNotDeleteRecreatedTrainJob(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createCompletedTrainJob(t, ns, "a", builders.TTL(harness.OneDay))
	env.StopControllerForTest(t)
	env.ExpireTTL(t, ns, "a")

	since := env.AuditPosition(t)
	var newer *trainer.TrainJob
	env.WithStaleTrainJobs(t, func() {
		deleteTrainJob(t, ns, "a", metav1.DeletePropagationBackground)
		waitForTrainJobDeletion(t, ns, "a", defaultTimeout)
		newer = env.Create(t, newTrainJob(ns, "a", builders.Suspend(true)))
	})
	env.WaitForRequest(t, since, ns, "delete", "trainjobs", 409)
	if now := env.TrainJob(t, ns, "a"); now.UID != newer.UID || now.DeletionTimestamp != nil {
		t.Error("the recreated TrainJob was deleted")
	}
}

func TestStaleCacheSuspendedJobSet(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	createRunningTrainJob(t, ns, "a")
	waitForControllerIdle(t, ns)
	proxy.Hold("trainjobs")
	setSuspend(t, ns, "a", true)
	since := env.AuditPosition(t)
	deleteJobSet(t, ns, "a")
	env.WaitForRequest(t, since, ns, "get", "trainjobs", 200)
	harness.Consistently(t, 2*time.Second, func() string {
		if creates := listRequests(t, since, ns, createRequestFilter("jobsets")); len(creates) > 0 {
			return "a JobSet was created for a suspended TrainJob: " + formatRequests(creates)
		}
		return ""
	})
	proxy.Release("trainjobs")
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, defaultTimeout)
}

func TestStaleCacheCompletedJobSet(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	createRunningTrainJob(t, ns, "a")
	waitForControllerIdle(t, ns)
	proxy.Hold("jobsets")
	markJobSetCompleted(t, ns, "a")
	since := env.AuditPosition(t)
	setSuspend(t, ns, "a", true)
	env.WaitForRequest(t, since, ns, "patch", "jobsets", 409)
	if js := env.GetJobSet(t, ns, "a"); js.Spec.Suspend != nil && *js.Spec.Suspend {
		t.Error("expected the completed JobSet not to be suspended")
	}
	proxy.Release("jobsets")
	expectCompleteAndJobSetExists(t, ns, "a")
}

// zonePatch returns a patch that sets a zone node selector, or removes all runtime patches if zone is empty.
func zonePatch(zone string) string {
	if zone == "" {
		return `{"spec":{"runtimePatches":null}}`
	}
	return fmt.Sprintf(`{"spec":{"runtimePatches":[{"manager":"example.com/m","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
		{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"zone":%q}}}}}}]}}}}]}}`, zone)
}

// The Jobs of a suspended JobSet still contain fields from a removed patch. Another client resumes the JobSet
// before the controller recreates the Jobs. The controller must not delete them, because they are now running.
func TestStaleCacheRunningJobs(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	job := createRunningTrainJob(t, ns, "a")
	setSuspend(t, ns, "a", true)
	env.WaitForJobSet(t, job, true)
	env.SetJobSetSuspendedCondition(t, ns, "a", true)
	env.PatchTrainJob(t, ns, "a", zonePatch("x"))
	waitForZoneSelector(t, ns, "x")
	env.CreateChildJobs(t, ns, "a")
	jobs := env.Core.BatchV1().Jobs(ns)
	patchChild := func(patch string) types.UID {
		t.Helper()
		child, err := jobs.Patch(t.Context(), "a-node-0", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return child.UID
	}
	patchChild(harness.ResumePatch) // the controller only recreates suspended Jobs
	env.PatchTrainJob(t, ns, "a", zonePatch(""))
	waitForZoneSelector(t, ns, "")
	waitForControllerIdle(t, ns)
	proxy.Hold("jobsets")
	patchJobSet(t, ns, "a", harness.ResumePatch)
	since := env.AuditPosition(t)
	uid := patchChild(harness.SuspendPatch)
	env.WaitForRequest(t, since, ns, "get", "jobsets", 200)
	harness.Consistently(t, 3*time.Second, func() string {
		if child, err := jobs.Get(t.Context(), "a-node-0", metav1.GetOptions{}); err != nil || child.DeletionTimestamp != nil {
			return fmt.Sprintf("a Job of a running JobSet was deleted (error: %v)", err)
		}
		return ""
	})
	proxy.Release("jobsets")
	harness.Eventually(t, defaultTimeout, func() string { // the controller suspends the JobSet again to match the TrainJob
		if child, err := jobs.Get(t.Context(), "a-node-0", metav1.GetOptions{}); err == nil && child.UID == uid {
			return "the outdated Job still exists"
		}
		return ""
	})
}

// waitForZoneSelector waits until the JobSet's zone node selector has the given value.
func waitForZoneSelector(t *testing.T, ns, zone string) {
	t.Helper()
	harness.Eventually(t, defaultTimeout, func() string {
		if got := env.GetJobSet(t, ns, "a").Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.NodeSelector["zone"]; got != zone {
			return fmt.Sprintf("the JobSet has zone node selector %q, want %q", got, zone)
		}
		return ""
	})
}

// The runtime kind was supported when the snapshot was created, so the TrainJob must not fail.
func TestStaleCacheUnsupportedRuntimeKind(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	proxy.Hold("trainjobs")
	proxy.Hold("configmaps")
	job := env.Create(t, newTrainJob(ns, "a", builders.ExternalRuntime("example.com", "Unlisted", "big")))
	_, err := env.Core.CoreV1().ConfigMaps(ns).Create(t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name: runtimesnapshot.Name("a"), Labels: map[string]string{trainer.LabelTrainJobName: "a"},
			OwnerReferences: []metav1.OwnerReference{trainjob.OwnerReference(job)},
		},
		Data: map[string]string{runtimesnapshot.DataKey: "kind: Unlisted\n"},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	proxy.Release("trainjobs")
	env.WaitForRequest(t, 0, ns, "get", "configmaps", 200)
	waitForControllerIdle(t, ns)
	proxy.Release("configmaps")
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonExternalRuntime, defaultTimeout)
}

// expectJobSetUnchanged starts a controller whose cache misses an update to TrainJob "a". It waits for a live
// read of the TrainJob and checks that the JobSet is unchanged.
func expectJobSetUnchanged(t *testing.T, env *harness.Env, ns, missedPatch string) {
	t.Helper()
	since, generation := env.AuditPosition(t), env.GetJobSet(t, ns, "a").Generation
	env.WithStaleTrainJobs(t, func() { env.PatchTrainJob(t, ns, "a", missedPatch) })
	env.WaitForRequest(t, since, ns, "get", "trainjobs", 200)
	harness.Consistently(t, 2*time.Second, func() string {
		if js := env.GetJobSet(t, ns, "a"); js.Generation != generation {
			return fmt.Sprintf("unexpected change to the JobSet spec: %+v", js.Spec)
		}
		return ""
	})
}

func TestStaleCacheResume(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	job := createRunningTrainJob(t, ns, "a")
	setSuspend(t, ns, "a", true)
	env.WaitForJobSet(t, job, true)
	env.SetJobSetSuspendedCondition(t, ns, "a", true)
	env.StopControllerForTest(t)
	setSuspend(t, ns, "a", false)

	expectJobSetUnchanged(t, env, ns, harness.SuspendPatch)
}

func TestRecreatedTrainJobWithStaleJobSetCache(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	createCompletedTrainJob(t, ns, "a")
	proxy.Hold("jobsets")
	deleteTrainJob(t, ns, "a", metav1.DeletePropagationBackground)
	env.WaitForDeleted(t, ns, "a")

	env.WaitForSnapshot(t, env.Create(t, newTrainJob(ns, "a")))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonJobSetConflict, defaultTimeout)

	proxy.Release("jobsets")
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
}

// The cache contains the initial version of the TrainJob. Watch events for its status updates and deletion are delayed,
// but the controller observes the deletion of a child object.
func TestStaleCacheChildRecreation(t *testing.T) {
	t.Parallel()
	env, ns := env.NewScopedEnv(t)
	proxy := env.StartBehindProxy(t)
	env.Create(t, newTrainJob(ns, "a"))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	proxy.Hold("trainjobs")
	env.NewRuntime(t, ns, builders.TorchSpec())
	env.WaitForRequest(t, 0, ns, "create", "jobsets", 201)
	waitForControllerIdle(t, ns)

	proxy.Hold("configmaps") // keep the snapshot cached so that a JobSet can be built
	since := env.AuditPosition(t)
	deleteTrainJob(t, ns, "a", metav1.DeletePropagationBackground)
	harness.Eventually(t, defaultTimeout, func() string {
		if len(listRequests(t, since, ns, cluster.AuditFilter{Verbs: []string{"get", "create"}, Match: excludeEvents})) == 0 {
			return "the controller has not observed the JobSet deletion"
		}
		return ""
	})
	proxy.Release("configmaps")
	harness.Consistently(t, 2*time.Second, func() string {
		if creates := listRequests(t, since, ns, cluster.AuditFilter{Verbs: []string{"create"}, Match: excludeEvents}); len(creates) > 0 {
			return "a child object was created for a deleted TrainJob: " + formatRequests(creates)
		}
		return ""
	})
}

// Each watch reconnects with its own backoff, so the edit of a runtime can arrive after a later change of another kind.
func TestStaleCacheRuntimeEdit(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	createRunningTrainJob(t, ns, "earlier")
	proxy.Hold("trainingruntimes")

	expectSnapshotWithImage := func(job *trainer.TrainJob, image string) {
		t.Helper()
		if snapshot := env.WaitForSnapshot(t, job).Data[runtimesnapshot.DataKey]; !strings.Contains(snapshot, image) {
			t.Errorf("want a snapshot with the image %s, got:\n%s", image, snapshot)
		}
	}

	t.Log("A TrainJob is created after an edit")
	setRuntimeImage(t, ns, "torch:second")
	job := env.Create(t, newTrainJob(ns, "a"))
	expectSnapshotWithImage(job, "torch:second")

	t.Log("Its snapshot is deleted after another edit")
	setRuntimeImage(t, ns, "torch:third")
	harness.Must(t, env.Core.CoreV1().ConfigMaps(ns).Delete(t.Context(), runtimesnapshot.Name("a"), metav1.DeleteOptions{}))
	expectSnapshotWithImage(job, "torch:third")
}

// To apply a fix of the runtime, a user deletes the snapshot and then the JobSet.
func TestStaleCacheDeletedSnapshot(t *testing.T) {
	t.Parallel()
	env, ns, proxy := setUpWithProxy(t)
	job := createRunningTrainJob(t, ns, "a")
	waitForControllerIdle(t, ns)
	proxy.Hold("configmaps")

	setRuntimeImage(t, ns, "torch:fixed")
	harness.Must(t, env.Core.CoreV1().ConfigMaps(ns).Delete(t.Context(), runtimesnapshot.Name("a"), metav1.DeleteOptions{}))
	since := env.AuditPosition(t)
	deleteJobSet(t, ns, "a")
	env.WaitForRequest(t, since, ns, "get", "configmaps", http.StatusNotFound)
	proxy.Release("configmaps")

	pod := env.WaitForJobSet(t, job, false).Spec.ReplicatedJobs[0].Template.Spec.Template
	if image := pod.Spec.Containers[0].Image; image != "torch:fixed" {
		t.Errorf("got a JobSet with the image %s, want torch:fixed", image)
	}
}

func setRuntimeImage(t *testing.T, ns, image string) {
	t.Helper()
	const path = "/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image"
	patch := fmt.Sprintf(`[{"op":"replace","path":%q,"value":%q}]`, path, image)
	env.Kubectl(t, "-n", ns, "patch", "trainingruntime", harness.RuntimeName, "--type=json", "-p", patch)
}
