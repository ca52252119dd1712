package migration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/trainerv23"
)

// Names of TrainJobs from releases before v2.3, which had no snapshots, and of TrainJobs without a JobSet.
const (
	preV23Running        = "earlier-running"
	preV23Suspended      = "earlier-paused"
	runningWithoutJobSet = "bare-running"
	queuedWithoutJobSet  = "bare-queued"
	noStatusJob          = "no-status"
)

// fixture holds a test namespace with objects created by an older controller.
type fixture struct {
	env       *harness.Env
	namespace string
	// pods holds the pods of the running TrainJobs. uids holds the other objects' UIDs by kind and name.
	pods map[string][]string
	uids map[string]types.UID
	// since is the audit log position just before this controller starts.
	since cluster.AuditPosition
}

// setUpLegacyJobs creates a legacy TrainJob for each scenario, waits until they reach a steady state and starts the controller.
func setUpLegacyJobs(t *testing.T) fixture {
	t.Helper()
	f := newFixture(t)
	namespace := f.namespace
	for _, job := range []string{
		trainerv23.RunningJobName, trainerv23.QueuedJobName, trainerv23.SuspendedJobName,
		trainerv23.RunningMPIJobName, trainerv23.QueuedMPIJobName,
	} {
		createLegacyJob(t, namespace, job, trainerv23.Options{})
	}
	withoutSnapshot, withoutChildren := []string{"ConfigMap"}, []string{"ConfigMap", "JobSet"}
	createLegacyJob(t, namespace, trainerv23.RunningJobName, trainerv23.Options{Name: preV23Running, ExcludedKinds: withoutSnapshot})
	createLegacyJob(t, namespace, trainerv23.SuspendedJobName, trainerv23.Options{Name: preV23Suspended, ExcludedKinds: withoutSnapshot})
	createLegacyJob(t, namespace, trainerv23.RunningJobName, trainerv23.Options{Name: runningWithoutJobSet, ExcludedKinds: withoutChildren})
	createLegacyJob(t, namespace, trainerv23.QueuedJobName, trainerv23.Options{Name: queuedWithoutJobSet, ExcludedKinds: withoutChildren})

	for job, n := range map[string]int{trainerv23.RunningJobName: 2, trainerv23.RunningMPIJobName: 3, preV23Running: 2} {
		f.pods[job] = podUIDs(waitForPods(t, namespace, job, n))
	}
	for _, job := range []string{trainerv23.QueuedJobName, trainerv23.SuspendedJobName, trainerv23.QueuedMPIJobName, preV23Suspended} {
		waitForJobSetSuspended(t, namespace, job)
	}
	f.uids = f.currentUIDs(t)
	f.since = env.AuditPosition(t)
	f.env.EnsureController(t)
	return f
}

// waitForJobSetSuspended waits until a JobSet has the Suspended condition.
func waitForJobSetSuspended(t *testing.T, namespace, job string) {
	t.Helper()
	harness.Eventually(t, 2*harness.Timeout, func() string {
		for _, c := range env.GetJobSet(t, namespace, job).Status.Conditions {
			if c.Type == "Suspended" && c.Status == metav1.ConditionTrue {
				return ""
			}
		}
		return "the JobSet of " + job + " is not suspended"
	})
}

// currentUIDs returns the UIDs of the ConfigMaps and JobSets in the namespace.
func (f fixture) currentUIDs(t *testing.T) map[string]types.UID {
	t.Helper()
	all := map[string]types.UID{}
	maps, err := env.Core.CoreV1().ConfigMaps(f.namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, cm := range maps.Items {
		all["ConfigMap "+cm.Name] = cm.UID
	}
	sets, err := env.JobSet.JobsetV1alpha2().JobSets(f.namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, js := range sets.Items {
		all["JobSet "+js.Name] = js.UID
	}
	return all
}

// expectSnapshot waits until a TrainJob's snapshot is labeled and recorded in the status. If adopted is true,
// the snapshot must be the preexisting ConfigMap; otherwise it must be new.
func (f fixture) expectSnapshot(t *testing.T, job string, adopted bool) *corev1.ConfigMap {
	t.Helper()
	var cm *corev1.ConfigMap
	harness.Eventually(t, harness.Timeout, func() string {
		recorded := env.TrainJob(t, f.namespace, job).Status.RuntimeSnapshot
		cm = env.GetSnapshot(t, f.namespace, job)
		if cm == nil || cm.Labels[trainer.LabelTrainJobName] != job || recorded == nil || recorded.UID != cm.UID {
			return fmt.Sprintf("the snapshot of TrainJob %s is missing, unlabeled or not recorded in the status: %v", job, recorded)
		}
		return ""
	})
	if before, was := f.uids["ConfigMap "+cm.Name]; was != adopted || (adopted && before != cm.UID) {
		t.Errorf("unexpected snapshot UID for TrainJob %s: got %s (previous UID %q), want adopted=%v", job, cm.UID, before, adopted)
	}
	return cm
}

// expectJobSetAndPodsUnchanged checks that a running TrainJob retains its JobSet and pods, and that the controller did not
// write to the JobSet.
func (f fixture) expectJobSetAndPodsUnchanged(t *testing.T, job string) {
	t.Helper()
	env.WaitForState(t, f.namespace, job, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	for _, e := range writesForTrainJob(t, f.since, f.namespace, job) {
		if e.Resource == "jobsets" && e.Name == job {
			t.Errorf("unexpected %s of running JobSet %s", e.Verb, job)
		}
	}
	if diff := cmp.Diff(f.pods[job], podUIDs(getPodsByName(t, f.namespace, job))); diff != "" {
		t.Errorf("the pods of %s changed (-before +after):\n%s", job, diff)
	}
	if got := env.GetJobSet(t, f.namespace, job).UID; got != f.uids["JobSet "+job] {
		t.Errorf("the JobSet of %s was recreated", job)
	}
}

// expectPatchesHash waits until a suspended TrainJob's existing JobSet has the trainer.AnnotationPatchesHash annotation.
func (f fixture) expectPatchesHash(t *testing.T, job string) {
	t.Helper()
	env.WaitForState(t, f.namespace, job, trainer.TrainJobSuspended, "", harness.Timeout)
	harness.Eventually(t, harness.Timeout, func() string {
		if js := env.GetJobSet(t, f.namespace, job); js.Annotations[trainer.AnnotationPatchesHash] == "" || js.UID != f.uids["JobSet "+job] {
			return fmt.Sprintf("expected the original JobSet %s with annotation %s, got UID %s and annotations %v",
				job, trainer.AnnotationPatchesHash, js.UID, js.Annotations)
		}
		return ""
	})
}

// resumeWithNodeSelector resumes a TrainJob with new runtime patches, and checks that its pods have only the
// new node selector.
func (f fixture) resumeWithNodeSelector(t *testing.T, job string, n int) {
	t.Helper()
	patch := fmt.Sprintf(
		`{"spec":{"suspend":false,"runtimePatches":[{"manager":"kueue.x-k8s.io/manager","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
		{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{%q:"yes"}}}}}}]}}}}]}}`, selectorLabel)
	env.PatchTrainJob(t, f.namespace, job, patch)
	for _, pod := range waitForPods(t, f.namespace, job, n) {
		if diff := cmp.Diff(map[string]string{selectorLabel: "yes"}, pod.Spec.NodeSelector); diff != "" {
			t.Errorf("unexpected node selector for pod %s (-want +got):\n%s", pod.Name, diff)
		}
	}
	env.WaitForState(t, f.namespace, job, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
}

// selectorLabel is set on all nodes. None of the Trainer v2.3 fixtures use it in a node selector.
const selectorLabel = "example.com/elsewhere"

func labelNodes(t *testing.T) {
	t.Helper()
	nodes, err := env.Core.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes.Items {
		patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:"yes"}}}`, selectorLabel)
		if _, err := env.Core.CoreV1().Nodes().Patch(t.Context(), node.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAdoptUnfinishedTrainJobs(t *testing.T) {
	t.Parallel()
	labelNodes(t)
	f := setUpLegacyJobs(t)
	steps := map[string]func(t *testing.T){
		"running TrainJob": func(t *testing.T) {
			if cm := f.expectSnapshot(t, trainerv23.RunningJobName, true); cm.Immutable != nil {
				t.Error("expected adoption to only add a label, but the snapshot is now immutable")
			}
			f.expectJobSetAndPodsUnchanged(t, trainerv23.RunningJobName)
			env.PatchTrainJob(t, f.namespace, trainerv23.RunningJobName, harness.SuspendPatch)
			waitForPods(t, f.namespace, trainerv23.RunningJobName, 0)
			f.resumeWithNodeSelector(t, trainerv23.RunningJobName, 2)
			releasePods(t, f.namespace, trainerv23.RunningJobName)
			env.WaitForState(t, f.namespace, trainerv23.RunningJobName, trainer.TrainJobComplete, "AllJobsCompleted", harness.Timeout)
		},
		"running MPI TrainJob": func(t *testing.T) {
			f.expectSnapshot(t, trainerv23.RunningMPIJobName, true)
			f.expectJobSetAndPodsUnchanged(t, trainerv23.RunningMPIJobName)
		},
		"queued TrainJob with a JobSet and a Kueue runtime patch": func(t *testing.T) {
			f.expectSnapshot(t, trainerv23.QueuedJobName, true)
			f.expectPatchesHash(t, trainerv23.QueuedJobName)
			f.resumeWithNodeSelector(t, trainerv23.QueuedJobName, 2)
		},
		"TrainJob suspended after it started": func(t *testing.T) {
			f.expectSnapshot(t, trainerv23.SuspendedJobName, true)
			f.expectPatchesHash(t, trainerv23.SuspendedJobName)
			env.PatchTrainJob(t, f.namespace, trainerv23.SuspendedJobName, harness.ResumePatch)
			waitForPods(t, f.namespace, trainerv23.SuspendedJobName, 2)
			env.WaitForState(t, f.namespace, trainerv23.SuspendedJobName, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
		},
		"suspended MPI TrainJob reuses its SSH key and hostfile": func(t *testing.T) {
			f.expectSnapshot(t, trainerv23.QueuedMPIJobName, true)
			f.expectPatchesHash(t, trainerv23.QueuedMPIJobName)
			env.PatchTrainJob(t, f.namespace, trainerv23.QueuedMPIJobName, harness.ResumePatch)
			for _, pod := range waitForPods(t, f.namespace, trainerv23.QueuedMPIJobName, 3) {
				f.expectVolumeSourcesExist(t, pod)
			}
			env.WaitForState(t, f.namespace, trainerv23.QueuedMPIJobName, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
		},
		"running TrainJob created before v2.3": func(t *testing.T) {
			f.expectSnapshot(t, preV23Running, false)
			f.expectJobSetAndPodsUnchanged(t, preV23Running)
		},
		"suspended TrainJob created before v2.3": func(t *testing.T) {
			f.expectSnapshot(t, preV23Suspended, false)
			f.expectPatchesHash(t, preV23Suspended)
			f.resumeWithNodeSelector(t, preV23Suspended, 2)
		},
		"unsuspended TrainJob without a snapshot or JobSet": func(t *testing.T) {
			f.expectSnapshot(t, runningWithoutJobSet, false)
			waitForPods(t, f.namespace, runningWithoutJobSet, 2)
			env.WaitForState(t, f.namespace, runningWithoutJobSet, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
		},
		"suspended TrainJob without a snapshot or JobSet": func(t *testing.T) {
			f.expectSnapshot(t, queuedWithoutJobSet, false)
			env.WaitForState(t, f.namespace, queuedWithoutJobSet, trainer.TrainJobSuspended, "", harness.Timeout)
			if js := env.GetJobSet(t, f.namespace, queuedWithoutJobSet); js != nil {
				t.Error("a JobSet was created for the suspended TrainJob")
			}
			f.resumeWithNodeSelector(t, queuedWithoutJobSet, 2)
		},
	}
	t.Run("scenarios", func(t *testing.T) {
		for name, step := range steps {
			t.Run(name, func(t *testing.T) { t.Parallel(); step(t) })
		}
	})
	f.expectSuccessfulAdoption(t)
}

// Kubeflow Trainer copies the deadline of a Job template to the JobSet, where it is immutable.
func TestAdoptJobDeadline(t *testing.T) {
	t.Parallel()
	labelNodes(t)
	f := newFixture(t)
	createLegacyJob(t, f.namespace, trainerv23.RunningJobName, trainerv23.Options{MutateFunc: func(object *unstructured.Unstructured) {
		if object.GetKind() == "JobSet" {
			rjobs, _, _ := unstructured.NestedFieldNoCopy(object.Object, "spec", "replicatedJobs")
			rjob := rjobs.([]any)[0].(map[string]any)
			harness.Must(t, unstructured.SetNestedField(rjob, int64(36000), "template", "spec", "activeDeadlineSeconds"))
		}
	}})
	f.env.EnsureController(t)
	env.WaitForState(t, f.namespace, trainerv23.RunningJobName, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	env.PatchTrainJob(t, f.namespace, trainerv23.RunningJobName, harness.SuspendPatch)
	waitForPods(t, f.namespace, trainerv23.RunningJobName, 0)
	f.resumeWithNodeSelector(t, trainerv23.RunningJobName, 2)
	got := env.GetJobSet(t, f.namespace, trainerv23.RunningJobName).Spec.ReplicatedJobs[0].Template.Spec.ActiveDeadlineSeconds
	if ptr.Deref(got, 0) != 36000 {
		t.Errorf("got activeDeadlineSeconds %d, want 36000", ptr.Deref(got, 0))
	}
}

// expectVolumeSourcesExist checks that the Secrets and ConfigMaps that a pod mounts exist.
func (f fixture) expectVolumeSourcesExist(t *testing.T, pod corev1.Pod) {
	t.Helper()
	for _, volume := range pod.Spec.Volumes {
		var err error
		switch {
		case volume.Secret != nil:
			_, err = env.Core.CoreV1().Secrets(f.namespace).Get(t.Context(), volume.Secret.SecretName, metav1.GetOptions{})
		case volume.ConfigMap != nil && f.uids["ConfigMap "+volume.ConfigMap.Name] == "":
			err = fmt.Errorf("ConfigMap %s did not exist before the migration", volume.ConfigMap.Name)
		}
		if err != nil {
			t.Errorf("failed to verify volume %s of pod %s: %v", volume.Name, pod.Name, err)
		}
	}
}

// expectSuccessfulAdoption checks that there are no warning events and that a restarted controller makes no writes. It also
// checks that no write failed, except with a conflict or because the object was already deleted.
func (f fixture) expectSuccessfulAdoption(t *testing.T) {
	t.Helper()
	for _, e := range env.Writes(t, f.since, f.namespace) {
		alreadyDeleted := e.Verb == "delete" && e.Code == 404
		if e.Code >= 400 && e.Code != 409 && !alreadyDeleted {
			t.Errorf("%s %s %s failed with code %d", e.Verb, e.Resource, e.Name, e.Code)
		}
	}
	opts := metav1.ListOptions{FieldSelector: "involvedObject.kind=TrainJob,type=Warning"}
	events, err := env.Core.CoreV1().Events(f.namespace).List(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events.Items {
		t.Errorf("unexpected warning event for %s: %s %s", e.InvolvedObject.Name, e.Reason, e.Message)
	}
	waitForNoWrites(t, f.namespace)
	f.env.StopControllerForTest(t)
	before := env.AuditPosition(t)
	f.env.EnsureController(t)
	harness.Consistently(t, 3*time.Second, func() string {
		if writes := harness.CountRequests(env.Writes(t, before, f.namespace)); len(writes) > 0 {
			return fmt.Sprintf("unexpected writes after a restart: %v", writes)
		}
		return ""
	})
}

// waitForNoWrites waits until the controller has not written to a namespace for two seconds.
func waitForNoWrites(t *testing.T, namespace string) {
	t.Helper()
	position, last := env.AuditPosition(t), time.Now()
	harness.Eventually(t, time.Minute, func() string {
		if len(env.Writes(t, position, namespace)) > 0 {
			position, last = env.AuditPosition(t), time.Now()
		}
		if time.Since(last) < 2*time.Second {
			return "the controller is still sending write requests"
		}
		return ""
	})
}

func TestAdoptFinishedTrainJobs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	namespace := f.namespace
	createLegacyJob(t, namespace, trainerv23.FinishedJobName, trainerv23.Options{})
	createLegacyJob(t, namespace, trainerv23.FinishedJobName,
		trainerv23.Options{Name: "without-children", ExcludedKinds: []string{"ConfigMap", "JobSet"}})
	createLegacyJob(t, namespace, trainerv23.FinishedJobName,
		trainerv23.Options{Name: "failed", ExcludedKinds: []string{"JobSet"}, MutateFunc: withCondition("Failed", "FailedJobs")})
	createLegacyJob(t, namespace, trainerv23.FinishedJobName,
		trainerv23.Options{Name: "unsupported", ExcludedKinds: []string{"ConfigMap", "JobSet"},
			MutateFunc: withCondition("Failed", "TrainingRuntimeNotSupported")})
	before := map[string]*trainer.TrainJob{}
	for _, name := range []string{trainerv23.FinishedJobName, "without-children", "failed", "unsupported"} {
		before[name] = env.TrainJob(t, namespace, name)
	}
	since := env.AuditPosition(t)
	f.env.EnsureController(t)
	// The test recreated the first TrainJob's JobSet, so the JobSet runs and completes again. The controller
	// must ignore the JobSet's status updates.
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if js := env.GetJobSet(t, namespace, trainerv23.FinishedJobName); js.Status.TerminalState == "" {
			return "the JobSet has not completed"
		}
		return ""
	})
	for name := range before {
		env.PatchTrainJob(t, namespace, name, harness.SuspendPatch)
		env.PatchTrainJob(t, namespace, name, harness.ResumePatch)
	}
	harness.Consistently(t, 3*time.Second, func() string {
		if writes := harness.CountRequests(env.Writes(t, since, namespace)); len(writes) > 0 {
			return fmt.Sprintf("unexpected writes for finished TrainJobs: %v", writes)
		}
		return ""
	})
	for name, job := range before {
		if diff := cmp.Diff(job.Status, env.TrainJob(t, namespace, name).Status); diff != "" {
			t.Errorf("the status of %s changed (-before +after):\n%s", name, diff)
		}
	}
}

// withCondition returns a function that replaces a finished TrainJob's terminal condition.
func withCondition(conditionType, reason string) func(*unstructured.Unstructured) {
	return func(object *unstructured.Unstructured) {
		if object.GetKind() != "TrainJob" {
			return
		}
		conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
		condition := conditions[0].(map[string]any)
		condition["type"], condition["reason"] = conditionType, reason
		_ = unstructured.SetNestedSlice(object.Object, conditions, "status", "conditions")
	}
}

// Trainer tries only once to delete the JobSet of a TrainJob that exceeded its deadline. If that attempt failed, this controller
// must delete the JobSet, or its pods would run forever.
func TestLeftoverJobSetCleanup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	namespace := f.namespace
	createLegacyJob(t, namespace, trainerv23.FinishedJobName, trainerv23.Options{MutateFunc: func(object *unstructured.Unstructured) {
		withCondition("Failed", trainer.ReasonDeadlineExceeded)(object)
		// Keep the JobSet running, because a finished JobSet is not deleted.
		if jobs, found, _ := unstructured.NestedFieldNoCopy(object.Object, "spec", "replicatedJobs"); found {
			_ = unstructured.SetNestedField(jobs.([]any)[0].(map[string]any), cluster.HoldRunning, "template", "spec", "template", "metadata",
				"annotations", cluster.HoldAnnotation)
		}
	}})
	before := env.TrainJob(t, namespace, trainerv23.FinishedJobName)
	f.env.EnsureController(t)
	harness.Eventually(t, harness.Timeout, func() string {
		if env.GetJobSet(t, namespace, trainerv23.FinishedJobName) != nil {
			return "the JobSet still exists"
		}
		return ""
	})
	if diff := cmp.Diff(before.Status, env.TrainJob(t, namespace, trainerv23.FinishedJobName).Status); diff != "" {
		t.Errorf("the status changed (-before +after):\n%s", diff)
	}
}

func TestAdoptSnapshotWithoutRuntime(t *testing.T) {
	t.Parallel()
	labelNodes(t)
	f := newFixture(t)
	missingRuntime := func(object *unstructured.Unstructured) {
		if object.GetKind() == "TrainJob" {
			_ = unstructured.SetNestedField(object.Object, "gone", "spec", "runtimeRef", "name")
		}
	}
	createLegacyJob(t, f.namespace, trainerv23.RunningJobName, trainerv23.Options{MutateFunc: missingRuntime})
	createLegacyJob(t, f.namespace, trainerv23.QueuedJobName, trainerv23.Options{MutateFunc: missingRuntime})
	createLegacyJob(t, f.namespace, trainerv23.QueuedJobName,
		trainerv23.Options{Name: queuedWithoutJobSet, MutateFunc: missingRuntime, ExcludedKinds: []string{"JobSet"}})
	// Simulate a TrainJob that has a snapshot but no status, because a ResourceQuota prevented Trainer from creating its JobSet.
	createLegacyJob(t, f.namespace, trainerv23.RunningJobName,
		trainerv23.Options{Name: noStatusJob, ExcludedKinds: []string{"JobSet"}, MutateFunc: func(object *unstructured.Unstructured) {
			missingRuntime(object)
			if object.GetKind() == "TrainJob" {
				unstructured.RemoveNestedField(object.Object, "status")
			}
		}})
	if status := env.TrainJob(t, f.namespace, noStatusJob).Status; len(status.Conditions) > 0 || len(status.JobsStatus) > 0 {
		t.Fatalf("invalid test setup: the TrainJob has status %+v, want none", status)
	}
	f.pods = map[string][]string{trainerv23.RunningJobName: podUIDs(waitForPods(t, f.namespace, trainerv23.RunningJobName, 2))}
	waitForJobSetSuspended(t, f.namespace, trainerv23.QueuedJobName)
	f.uids, f.since = f.currentUIDs(t), env.AuditPosition(t)
	f.env.EnsureController(t)
	f.expectSnapshot(t, noStatusJob, true)
	waitForPods(t, f.namespace, noStatusJob, 2)
	env.WaitForState(t, f.namespace, noStatusJob, trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	f.expectSnapshot(t, trainerv23.RunningJobName, true)
	f.expectJobSetAndPodsUnchanged(t, trainerv23.RunningJobName)
	for _, job := range []string{trainerv23.QueuedJobName, queuedWithoutJobSet} {
		f.expectSnapshot(t, job, true)
		f.resumeWithNodeSelector(t, job, 2)
	}
	f.expectSuccessfulAdoption(t)
}

// The controller must enforce a deadline that was set while an older controller was running.
func TestAdoptTrainJobWithDeadline(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	namespace := f.namespace
	createLegacyJob(t, namespace, trainerv23.RunningJobName, trainerv23.Options{MutateFunc: func(object *unstructured.Unstructured) {
		if object.GetKind() == "TrainJob" {
			_ = unstructured.SetNestedField(object.Object, int64(20), "spec", "activeDeadlineSeconds")
		}
	}})
	waitForPods(t, namespace, trainerv23.RunningJobName, 2)
	f.env.EnsureController(t)
	job := env.WaitForState(t, namespace, trainerv23.RunningJobName,
		trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, 2*harness.Timeout)
	if took := job.Status.CompletionTime.Sub(job.CreationTimestamp.Time); took < 20*time.Second {
		t.Errorf("the TrainJob failed %v after its creation, want at least 20s", took)
	}
	if got := ptr.Deref(job.Status.Lifecycle.ActiveDeadlineSeconds, 0); got != 20 {
		t.Errorf("status.lifecycle.activeDeadlineSeconds = %d, want 20", got)
	}
}

// Kubeflow Trainer does not count time in the queue toward the deadline, so a takeover must not count it either.
func TestAdoptTrainJobsThatWaitedPastTheirDeadline(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const queued, resumed = trainerv23.QueuedJobName, trainerv23.RunningJobName
	withDeadline := trainerv23.Options{MutateFunc: func(object *unstructured.Unstructured) {
		if object.GetKind() == "TrainJob" {
			_ = unstructured.SetNestedField(object.Object, int64(1), "spec", "activeDeadlineSeconds")
		}
	}}
	createLegacyJob(t, f.namespace, queued, withDeadline)
	createLegacyJob(t, f.namespace, resumed, withDeadline)
	// A resume time in the future keeps the deadline from expiring, however slowly the test runs.
	resumeTime := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	patch := fmt.Appendf(nil, `{"status":{"conditions":[
		{"type":"Suspended","status":"False","reason":"Resumed","message":"TrainJob is resumed","lastTransitionTime":%q}]}}`, resumeTime)
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(f.namespace)
	job, err := jobs.Patch(t.Context(), resumed, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		t.Fatal(err)
	}
	f.pods[resumed] = podUIDs(waitForPods(t, f.namespace, resumed, 2))
	f.uids, f.since = f.currentUIDs(t), env.AuditPosition(t)
	time.Sleep(time.Until(job.CreationTimestamp.Add(2 * time.Second)))

	f.env.EnsureController(t)
	f.expectJobSetAndPodsUnchanged(t, resumed)
	f.expectPatchesHash(t, queued)
	waitForNoWrites(t, f.namespace)
	for name, want := range map[string]trainer.TrainJobState{queued: trainer.TrainJobSuspended, resumed: trainer.TrainJobRunning} {
		status := env.TrainJob(t, f.namespace, name).Status
		if status.State != want || status.Lifecycle.ActiveDeadlineFrom != trainer.DeadlineFromResume {
			t.Errorf("TrainJob %s is %s with status.lifecycle %+v, want %s with a deadline from Resume", name, status.State, status.Lifecycle, want)
		}
	}
}

func TestStatusComparesRuntimeWithTrainersSnapshot(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	status := func(job string) string { return shell.Run(t, "kubectl trainjob status -n "+f.namespace+" "+job) }

	// The snapshot of a TrainingRuntime has the namespace in which it was recorded.
	moveSnapshot := func(object *unstructured.Unstructured) {
		if data, found, _ := unstructured.NestedString(object.Object, "data", "runtime"); found {
			data = strings.Replace(data, "namespace: default", "namespace: "+f.namespace, 1)
			harness.Must(t, unstructured.SetNestedField(object.Object, data, "data", "runtime"))
		}
	}
	jobs := []string{trainerv23.RunningJobName, trainerv23.RunningMPIJobName}
	for _, job := range jobs {
		createLegacyJob(t, f.namespace, job, trainerv23.Options{MutateFunc: moveSnapshot})
	}
	f.uids = f.currentUIDs(t)
	f.env.EnsureController(t)

	for _, job := range jobs {
		f.expectSnapshot(t, job, true)
		expectInOutput(t, status(job), ", unchanged since the snapshot")
	}

	env.Kubectl(t, "patch", "trainingruntime", "mpi", "-n", f.namespace, "--type=merge", "-p", `{"spec":{"mlPolicy":{"numNodes":3}}}`)
	expectInOutput(t, status(trainerv23.RunningMPIJobName), ", changed since the snapshot")
}

// The spec is immutable, so a TrainJob that breaks a rule for new JobSets would otherwise hold its quota forever.
func TestResumeAdoptedWithRejectedSetting(t *testing.T) {
	t.Parallel()
	labelNodes(t)
	f := newFixture(t)
	createLegacyJob(t, f.namespace, trainerv23.QueuedJobName, trainerv23.Options{MutateFunc: func(object *unstructured.Unstructured) {
		if object.GetKind() == "TrainJob" {
			object.SetLabels(map[string]string{trainer.LabelKueueQueueName: "gpus"})
			claims := []any{map[string]any{"name": "gpus", "resourceClaimTemplateName": "eight"}}
			harness.Must(t, unstructured.SetNestedSlice(object.Object, claims, "spec", "trainer", "resourceClaimsPerNode"))
			// The runtime has no initializer.
			harness.Must(t, unstructured.SetNestedField(object.Object, "s3://data", "spec", "initializer", "dataset", "storageUri"))
		}
	}})
	waitForJobSetSuspended(t, f.namespace, trainerv23.QueuedJobName)
	f.uids = f.currentUIDs(t)

	f.env.EnsureController(t)
	f.expectPatchesHash(t, trainerv23.QueuedJobName)
	f.resumeWithNodeSelector(t, trainerv23.QueuedJobName, 2)
}
