package migration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// Names of the TrainJobs in the backup.
const (
	finishedJob  = "finished" // Complete
	expiredJob   = "expired"  // failed before its snapshot was created
	runningJob   = "running"
	suspendedJob = "paused"  // suspended after running
	queuedJob    = "queued"  // never started
	deletedJob   = "deleted" // running, with a deletion timestamp
)

var gvrByKind = map[string]schema.GroupVersionResource{
	"ConfigMap": {Version: "v1", Resource: "configmaps"},
	"JobSet":    {Group: "jobset.x-k8s.io", Version: "v1alpha2", Resource: "jobsets"},
	"TrainJob":  trainer.SchemeGroupVersion.WithResource("trainjobs"),
}

// createBackup creates a namespace with a TrainJob in each state. It returns the namespace and a backup of
// its objects, exported with kubectl.
func createBackup(t *testing.T) (namespace, backup string) {
	t.Helper()
	env.EnsureController(t)
	t.Cleanup(func() {
		if err := env.StopController(); err != nil {
			t.Error(err)
		}
	})
	namespace = env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	env.NewTrainJob(t, namespace, expiredJob, builders.Runtime(trainer.TrainingRuntimeKind, "missing"), builders.Deadline(1))
	env.NewTrainJob(t, namespace, queuedJob, builders.Suspend(true), builders.TTL(3600))
	for _, job := range []string{finishedJob, runningJob, suspendedJob, deletedJob} {
		env.NewTrainJob(t, namespace, job, builders.TTL(3600))
	}
	for _, job := range []string{finishedJob, runningJob, suspendedJob, deletedJob} {
		waitForPods(t, namespace, job, 2)
		env.WaitForState(t, namespace, job, trainer.TrainJobRunning, "", harness.Timeout)
	}
	releasePods(t, namespace, finishedJob)
	env.PatchTrainJob(t, namespace, suspendedJob, harness.SuspendPatch)
	env.WaitForState(t, namespace, finishedJob, trainer.TrainJobComplete, "", harness.Timeout)
	env.WaitForState(t, namespace, expiredJob, trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, harness.Timeout)
	env.WaitForState(t, namespace, suspendedJob, trainer.TrainJobSuspended, "", harness.Timeout)
	harness.Eventually(t, harness.Timeout, func() string {
		if env.TrainJob(t, namespace, queuedJob).Status.RuntimeSnapshot == nil {
			return "status.runtimeSnapshot of the queued TrainJob is not set"
		}
		return ""
	})
	env.PatchTrainJob(t, namespace, deletedJob, `{"metadata":{"finalizers":["example.com/hold"]}}`)
	env.Kubectl(t, "delete", "trainjob", deletedJob, "-n", namespace, "--wait=false")
	defer env.PatchTrainJob(t, namespace, deletedJob, `{"metadata":{"finalizers":null}}`)
	return namespace, env.Kubectl(t, "get", "trainjobs,jobsets,configmaps", "-n", namespace, "-o", "yaml")
}

// prepareRestoreNamespace creates a namespace to restore into and writes a copy of the backup for that namespace. The new
// namespace has a different runtime, so that the test can detect a recreated snapshot.
func prepareRestoreNamespace(t *testing.T, backup string) (namespace, file string) {
	t.Helper()
	namespace = env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image = "newer"
	env.NewRuntime(t, namespace, spec)
	file = filepath.Join(t.TempDir(), "backup.yaml")
	content := map[string]any{}
	if err := yaml.Unmarshal([]byte(backup), &content); err != nil {
		t.Fatal(err)
	}
	for _, item := range content["items"].([]any) {
		item.(map[string]any)["metadata"].(map[string]any)["namespace"] = namespace
	}
	text, err := yaml.Marshal(content)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return namespace, file
}

// runRestore runs "kubectl trainjob restore" and returns its output.
func runRestore(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	args = append([]string{"restore", "--kubeconfig", env.Cluster.Kubeconfig()}, args...)
	if code := cli.Run(args, genericiooptions.IOStreams{Out: &out, ErrOut: &out}); code != 0 {
		t.Fatalf("kubectl trainjob %v failed with exit code %d:\n%s", args, code, out.String())
	}
	return out.String()
}

// restoreObjects creates the objects of one kind as a backup tool would: with new UIDs, and without owner
// references or status.
func restoreObjects(t *testing.T, file string, kind string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var list unstructured.UnstructuredList
	content := map[string]any{}
	if err := yaml.Unmarshal(text, &content); err != nil {
		t.Fatal(err)
	}
	for _, item := range content["items"].([]any) {
		list.Items = append(list.Items, unstructured.Unstructured{Object: item.(map[string]any)})
	}
	for _, saved := range list.Items {
		if saved.GetKind() != kind || saved.GetName() == "kube-root-ca.crt" || strings.HasPrefix(saved.GetName(), deletedJob) {
			continue
		}
		delete(saved.Object, "status")
		object := &unstructured.Unstructured{Object: saved.Object}
		meta := map[string]any{"name": saved.GetName(), "namespace": saved.GetNamespace()}
		object.Object["metadata"] = meta
		object.SetLabels(saved.GetLabels())
		object.SetAnnotations(saved.GetAnnotations())
		_, err := env.Dynamic.Resource(gvrByKind[kind]).Namespace(saved.GetNamespace()).Create(t.Context(), object, metav1.CreateOptions{})
		if err != nil && !apierrors.IsAlreadyExists(err) {
			t.Fatal(err)
		}
	}
}

func TestRestoreFromBackup(t *testing.T) {
	from, backup := createBackup(t)
	fixture{namespace: from}.protectSnapshots(t)
	cases := map[string]struct {
		kinds        []string // kinds that a backup tool restores first
		noController bool     // whether the controller is stopped
	}{
		"restore into an empty namespace":                       {},
		"after a backup tool restored TrainJobs and ConfigMaps": {kinds: []string{"ConfigMap", "TrainJob"}},
		"after a backup tool also restored JobSets with the controller stopped": {
			kinds: []string{"ConfigMap", "JobSet", "TrainJob"}, noController: true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			namespace, file := prepareRestoreNamespace(t, backup)
			if c.noController {
				env.StopControllerForTest(t)
			}
			for _, kind := range c.kinds {
				restoreObjects(t, file, kind)
			}
			if len(c.kinds) > 0 && !c.noController {
				expectBlocked(t, namespace)
			}
			before := resourceVersions(t, namespace)
			if plan := runRestore(t, "-f", file); !strings.Contains(plan, "Dry run") {
				t.Errorf("unexpected dry run output:\n%s", plan)
			}
			if diff := cmp.Diff(before, resourceVersions(t, namespace)); diff != "" && c.noController {
				t.Errorf("the dry run modified objects (-before +after):\n%s", diff)
			}
			if out := runRestore(t, "-f", file, "--write"); !strings.Contains(out, deletedJob+": skipped: the TrainJob was being deleted") {
				t.Errorf("the output does not report the skipped TrainJob:\n%s", out)
			}
			for object := range resourceVersions(t, namespace) {
				if strings.Contains(object, deletedJob) {
					t.Errorf("%s was restored, although its TrainJob was being deleted", object)
				}
			}
			env.EnsureController(t)
			expectRestored(t, from, namespace)
			if again := runRestore(t, "-f", file, "--write"); !strings.Contains(again, "Nothing to restore") {
				t.Errorf("unexpected output of the second restore:\n%s", again)
			}
		})
	}
}

// expectBlocked checks that TrainJobs restored without their status stay Pending with a message that mentions the
// restore command. This does not apply to a TrainJob that never had a snapshot.
func expectBlocked(t *testing.T, namespace string) {
	t.Helper()
	for _, job := range []string{finishedJob, runningJob} {
		pending := env.WaitForState(t, namespace, job, trainer.TrainJobPending, trainer.ReasonSnapshotConflict, harness.Timeout)
		if !strings.Contains(pending.Status.Message, "kubectl trainjob restore") {
			t.Errorf("TrainJob %s has message %q, want it to mention the restore command", job, pending.Status.Message)
		}
	}
}

func resourceVersions(t *testing.T, namespace string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for kind, resource := range gvrByKind {
		list, err := env.Dynamic.Resource(resource).Namespace(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range list.Items {
			if kind != "JobSet" { // the JobSet controller keeps updating JobSets
				all[kind+" "+item.GetName()] = item.GetResourceVersion()
			}
		}
	}
	return all
}

// expectRestored waits until each TrainJob is in its saved state, and checks that finished and suspended
// TrainJobs do not run.
func expectRestored(t *testing.T, from, namespace string) {
	t.Helper()
	for job, state := range map[string]trainer.TrainJobState{
		finishedJob: trainer.TrainJobComplete, runningJob: trainer.TrainJobRunning,
		suspendedJob: trainer.TrainJobSuspended, queuedJob: trainer.TrainJobSuspended,
	} {
		saved := env.TrainJob(t, from, job).Status
		restored := env.WaitForState(t, namespace, job, state, "", 2*harness.Timeout)
		cm := env.WaitForSnapshot(t, restored)
		harness.Eventually(t, harness.Timeout, func() string {
			status := env.TrainJob(t, namespace, job).Status
			if recorded := status.RuntimeSnapshot; recorded == nil || recorded.UID != cm.UID || recorded.Digest != saved.RuntimeSnapshot.Digest {
				return fmt.Sprintf("TrainJob %s has status.runtimeSnapshot %v, want UID %s and digest %s", job, recorded, cm.UID, saved.RuntimeSnapshot.Digest)
			}
			return ""
		})
		for field, times := range map[string][2]*metav1.Time{
			"startTime": {saved.StartTime, restored.Status.StartTime}, "completionTime": {saved.CompletionTime, restored.Status.CompletionTime},
		} {
			if !times[0].Equal(times[1]) {
				t.Errorf("%s of TrainJob %s: got %v, want %v", field, job, times[1], times[0])
			}
		}
		if diff := cmp.Diff(saved.Lifecycle, restored.Status.Lifecycle); diff != "" {
			t.Errorf("unexpected status.lifecycle for TrainJob %s (-saved +restored):\n%s", job, diff)
		}
	}
	waitForPods(t, namespace, runningJob, 2)
	if image := env.GetJobSet(t, namespace, runningJob).Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image; image == "newer" {
		t.Error("the running TrainJob was built from the current runtime instead of its snapshot")
	}
	env.WaitForJobSet(t, env.TrainJob(t, namespace, runningJob), false)
	harness.Consistently(t, 2*time.Second, func() string {
		for _, job := range []string{finishedJob, expiredJob, suspendedJob, queuedJob} {
			if js := env.GetJobSet(t, namespace, job); js != nil && !ptr.Deref(js.Spec.Suspend, false) {
				return "the JobSet of TrainJob " + job + " is not suspended"
			}
		}
		return ""
	})
	expired := env.TrainJob(t, namespace, expiredJob)
	if violation := harness.StatusViolation(expired); violation != "" || expired.Status.Reason != trainer.ReasonDeadlineExceeded {
		t.Errorf("the expired TrainJob is %s with reason %s, want a valid DeadlineExceeded status: %s",
			expired.Status.State, expired.Status.Reason, violation)
	}
	if cm := env.GetSnapshot(t, namespace, expiredJob); cm != nil {
		t.Errorf("unexpected snapshot for the expired TrainJob: %v", cm.ObjectMeta)
	}
}
