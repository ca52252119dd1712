package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetclient "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// defaultTimeout is the timeout for actions that the controller performs immediately. It is long enough for a heavily loaded machine.
	defaultTimeout = harness.Timeout
	// quietPeriod is how long to wait to verify that the controller ignores a change.
	quietPeriod = 4 * time.Second
	// finalizer blocks the deletion of an object until the test removes it.
	finalizer = "example.com/held-by-test"
)

// setUp creates a namespace with the runtime that newTrainJob references, and starts its controller.
func setUp(t *testing.T) string {
	t.Helper()
	_, ns := setUpEnv(t)
	return ns
}

// setUpEnv is like setUp but also returns the Env, for tests that stop or pause the controller.
func setUpEnv(t *testing.T, flags ...string) (*harness.Env, string) {
	t.Helper()
	env, ns := env.NewScopedEnv(t, flags...)
	env.NewRuntime(t, ns, builders.TorchSpec())
	env.EnsureController(t)
	return env, ns
}

// setUpWithProxy is like setUpEnv but runs the controller behind a proxy that can delay watch events.
func setUpWithProxy(t *testing.T) (*harness.Env, string, *harness.APIProxy) {
	t.Helper()
	env, ns := env.NewScopedEnv(t)
	env.NewRuntime(t, ns, builders.TorchSpec())
	return env, ns, env.StartBehindProxy(t)
}

// setUpWithoutRuntime is like setUpEnv but does not create a runtime.
func setUpWithoutRuntime(t *testing.T, flags ...string) (*harness.Env, string) {
	t.Helper()
	env, ns := env.NewScopedEnv(t, flags...)
	env.EnsureController(t)
	return env, ns
}

// setUpClusterWide is like setUpWithoutRuntime, but the controller watches all namespaces. The test must not be parallel.
func setUpClusterWide(t *testing.T, flags ...string) (*harness.Env, string) {
	t.Helper()
	env := env.NewClusterWideEnv(t, flags...)
	env.EnsureController(t)
	return env, env.Namespace(t)
}

// editRuntime updates a TrainingRuntime, retrying on conflict.
func editRuntime(t *testing.T, ns, name string, edit func(*trainer.TrainingRuntimeSpec)) {
	t.Helper()
	client := env.Trainer.TrainerV1alpha1().TrainingRuntimes(ns)
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		runtime, err := client.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		edit(&runtime.Spec)
		_, err = client.Update(t.Context(), runtime, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		t.Fatalf("failed to update TrainingRuntime %s: %v", name, err)
	}
}

// newTrainJob returns a TrainJob that references the namespace's runtime. The TrainJob is not created in the cluster.
func newTrainJob(ns, name string, opts ...builders.TrainJobOption) *trainer.TrainJob {
	opts = append([]builders.TrainJobOption{
		builders.Runtime(trainer.TrainingRuntimeKind, "torch"),
		func(job *trainer.TrainJob) { job.Namespace = ns },
	}, opts...)
	return builders.TrainJob(name, opts...)
}

func trainJobs(ns string) trainerclient.TrainJobInterface {
	return env.Trainer.TrainerV1alpha1().TrainJobs(ns)
}

func jobSets(ns string) jobsetclient.JobSetInterface {
	return env.JobSet.JobsetV1alpha2().JobSets(ns)
}

func setSuspend(t *testing.T, ns, name string, suspend bool) {
	t.Helper()
	env.PatchTrainJob(t, ns, name, fmt.Sprintf(`{"spec":{"suspend":%t}}`, suspend))
}

// patchJobSet applies a merge patch to a JobSet.
func patchJobSet(t *testing.T, ns, name, patch string) {
	t.Helper()
	if _, err := jobSets(ns).Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		t.Fatalf("failed to patch JobSet %s: %v", name, err)
	}
}

const (
	addFinalizerPatch     = `{"metadata":{"finalizers":["` + finalizer + `"]}}`
	removeFinalizersPatch = `{"metadata":{"finalizers":null}}`
)

// deleteJobSet deletes a JobSet as a user would.
func deleteJobSet(t *testing.T, ns, name string) {
	t.Helper()
	if err := jobSets(ns).Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
		t.Fatalf("failed to delete JobSet %s: %v", name, err)
	}
}

// deleteTrainJob deletes a TrainJob with the given propagation policy.
func deleteTrainJob(t *testing.T, ns, name string, propagation metav1.DeletionPropagation) {
	t.Helper()
	if err := trainJobs(ns).Delete(t.Context(), name, metav1.DeleteOptions{PropagationPolicy: &propagation}); err != nil {
		t.Fatalf("failed to delete TrainJob %s: %v", name, err)
	}
}

// waitForJobSet waits until a TrainJob owns a JobSet whose UID is not oldUID.
func waitForJobSet(t *testing.T, ns, name string, oldUID types.UID, timeout time.Duration) *jobset.JobSet {
	t.Helper()
	var found *jobset.JobSet
	harness.Eventually(t, timeout, func() string {
		js, err := jobSets(ns).Get(t.Context(), name, metav1.GetOptions{})
		switch {
		case err != nil:
			return err.Error()
		case js.UID == oldUID:
			return "the old JobSet still exists"
		case metav1.GetControllerOf(js) == nil || metav1.GetControllerOf(js).UID != env.TrainJob(t, ns, name).UID:
			return "the TrainJob does not own the JobSet"
		}
		found = js
		return ""
	})
	return found
}

// waitForJobSetDeletion waits until the JobSet no longer exists.
func waitForJobSetDeletion(t *testing.T, ns, name string, timeout time.Duration) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		if _, err := jobSets(ns).Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Sprintf("JobSet %s still exists (error: %v)", name, err)
		}
		return ""
	})
}

// waitForTrainJobDeletion waits until the TrainJob no longer exists.
func waitForTrainJobDeletion(t *testing.T, ns, name string, timeout time.Duration) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		if _, err := trainJobs(ns).Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Sprintf("TrainJob %s still exists (error: %v)", name, err)
		}
		return ""
	})
}

// waitForSnapshot waits until a TrainJob has a snapshot whose UID is not oldUID.
func waitForSnapshot(t *testing.T, ns, name string, oldUID types.UID, timeout time.Duration) *corev1.ConfigMap {
	t.Helper()
	var found *corev1.ConfigMap
	harness.Eventually(t, timeout, func() string {
		cm, err := env.Core.CoreV1().ConfigMaps(ns).Get(t.Context(), runtimesnapshot.Name(name), metav1.GetOptions{})
		switch {
		case err != nil:
			return err.Error()
		case cm.UID == oldUID:
			return "the old ConfigMap still exists"
		}
		found = cm
		return ""
	})
	return found
}

func markJobSetReady(t *testing.T, ns, name string) {
	t.Helper()
	env.UpdateJobSetStatus(t, ns, name, builders.Jobs(builders.ReadyStatus("node")))
}

func markJobSetCompleted(t *testing.T, ns, name string) {
	t.Helper()
	env.UpdateJobSetStatus(t, ns, name, builders.Jobs(builders.SucceededStatus("node")),
		builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "jobset completed successfully"))
}

// createRunningTrainJob creates a TrainJob and drives it to Running.
func createRunningTrainJob(t *testing.T, ns, name string, opts ...builders.TrainJobOption) *trainer.TrainJob {
	t.Helper()
	env.Create(t, newTrainJob(ns, name, opts...))
	waitForJobSet(t, ns, name, "", defaultTimeout)
	markJobSetReady(t, ns, name)
	return env.WaitForState(t, ns, name, trainer.TrainJobRunning, trainer.ReasonPodsReady, defaultTimeout)
}

// createCompletedTrainJob creates a TrainJob and drives it to Complete.
func createCompletedTrainJob(t *testing.T, ns, name string, opts ...builders.TrainJobOption) *trainer.TrainJob {
	t.Helper()
	createRunningTrainJob(t, ns, name, opts...)
	markJobSetCompleted(t, ns, name)
	return env.WaitForState(t, ns, name, trainer.TrainJobComplete, "AllJobsCompleted", defaultTimeout)
}

// listRequests returns the controller's matching requests in a namespace since an audit log position.
func listRequests(t *testing.T, since cluster.AuditPosition, ns string, filter cluster.AuditFilter) []cluster.AuditEvent {
	t.Helper()
	filter.UserAgentPrefix, filter.Namespace = harness.ControllerAgent, ns
	return env.Audit(t, since, filter)
}

// expectNoCreates fails the test if the controller has tried to create any objects other than
// events in the namespace.
func expectNoCreates(t *testing.T, since cluster.AuditPosition, ns string) {
	t.Helper()
	creates := listRequests(t, since, ns, cluster.AuditFilter{Verbs: []string{"create"}, Match: excludeEvents})
	if len(creates) > 0 {
		t.Errorf("unexpected create requests:\n%s", formatRequests(creates))
	}
}

func formatRequests(events []cluster.AuditEvent) string {
	var lines []string
	for _, e := range events {
		lines = append(lines, fmt.Sprintf("%s %s %s/%s %s %d", e.Received.Format(time.RFC3339Nano), e.Verb, e.Resource, e.Name, e.RequestURI, e.Code))
	}
	return strings.Join(lines, "\n")
}

// getCondition returns a TrainJob's condition of the given type and fails the test if it is missing.
func getCondition(t *testing.T, job *trainer.TrainJob, state trainer.TrainJobState) metav1.Condition {
	t.Helper()
	for _, c := range job.Status.Conditions {
		if c.Type == string(state) {
			return c
		}
	}
	t.Fatalf("TrainJob %s has no condition %s: %v", job.Name, state, job.Status.Conditions)
	return metav1.Condition{}
}

// createRequestFilter selects the create requests for a resource.
func createRequestFilter(resource string) cluster.AuditFilter {
	return cluster.AuditFilter{Verbs: []string{"create"}, Resource: resource}
}

// excludeEvents filters out requests for events, which are sent asynchronously and can arrive late.
func excludeEvents(e cluster.AuditEvent) bool { return e.Resource != "events" }

// waitForControllerIdle waits until the controller has sent no requests for a namespace, other than events, for one
// second.
func waitForControllerIdle(t *testing.T, ns string) {
	t.Helper()
	position, last := env.AuditPosition(t), time.Now()
	harness.Eventually(t, defaultTimeout, func() string {
		if len(listRequests(t, position, ns, cluster.AuditFilter{Match: excludeEvents})) > 0 {
			position, last = env.AuditPosition(t), time.Now()
		}
		if time.Since(last) < time.Second {
			return "the controller is still sending requests"
		}
		return ""
	})
}

// runPeriodically calls fn at the given interval for the given duration.
func runPeriodically(t *testing.T, interval, duration time.Duration, fn func(i int)) {
	t.Helper()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	end := time.After(duration)
	for i := 0; ; i++ {
		select {
		case <-ticker.C:
			fn(i)
		case <-end:
			return
		}
	}
}

// setImage changes the image in the namespace's runtime.
func setImage(t *testing.T, namespace, image string) {
	t.Helper()
	_, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Patch(t.Context(), harness.RuntimeName, types.JSONPatchType,
		imagePatch(image), metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
}

func imagePatch(image string) []byte {
	return fmt.Appendf(nil,
		`[{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image","value":%q}]`, image)
}

// snapshotImage returns the image of the training container in a snapshot.
func snapshotImage(t *testing.T, cm *corev1.ConfigMap) string {
	t.Helper()
	var runtime struct {
		Spec trainer.TrainingRuntimeSpec `json:"spec"`
	}
	if err := yaml.Unmarshal([]byte(cm.Data["runtime"]), &runtime); err != nil {
		t.Fatal(err)
	}
	return jobSetImage(runtime.Spec.Template.Spec)
}

func jobSetImage(spec jobset.JobSetSpec) string {
	return spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image
}
