package controller

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// expectMessage checks that a TrainJob's status message contains all of the given substrings.
func expectMessage(t *testing.T, job *trainer.TrainJob, words ...string) {
	t.Helper()
	message := job.Status.Message
	for _, word := range words {
		if !strings.Contains(message, word) {
			t.Errorf("message %q does not contain %q", message, word)
		}
	}
}

func TestInvalidRuntimeMessageUpdate(t *testing.T) {
	t.Parallel()
	env, ns := setUpWithoutRuntime(t)
	spec := builders.TorchSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Name = "main"
	env.NewRuntime(t, ns, spec)
	env.Create(t, newTrainJob(ns, "a"))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonRuntimeInvalid, defaultTimeout)
	editRuntime(t, ns, "torch", func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.Network = &jobset.Network{EnableDNSHostnames: new(false)}
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Name = "node"
	})
	harness.Eventually(t, defaultTimeout, func() string {
		message := env.TrainJob(t, ns, "a").Status.Message
		if !strings.Contains(message, "resolve each other by host name") {
			return "the status message was not updated: " + message
		}
		return ""
	})
}

func deleteConfigMap(t *testing.T, ns, name string) {
	t.Helper()
	if err := env.Core.CoreV1().ConfigMaps(ns).Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
}

// replaceSnapshot replaces a TrainJob's snapshot with a mutable ConfigMap that has the given data. It pauses
// the controller, which would otherwise recreate the snapshot immediately.
func replaceSnapshot(t *testing.T, env *harness.Env, ns, name, data string) *corev1.ConfigMap {
	t.Helper()
	client := env.Core.CoreV1().ConfigMaps(ns)
	old := waitForSnapshot(t, ns, name, "", defaultTimeout)
	cm := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: old.Name, Labels: old.Labels, OwnerReferences: old.OwnerReferences},
		Immutable:  new(false),
		Data:       map[string]string{runtimesnapshot.DataKey: data},
	}
	var created *corev1.ConfigMap
	harness.Eventually(t, defaultTimeout, func() string {
		defer pauseController(t, env)()
		if err := client.Delete(t.Context(), cm.Name, metav1.DeleteOptions{}); err != nil {
			return err.Error()
		}
		var err error
		if created, err = client.Create(t.Context(), cm, metav1.CreateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return created
}

func TestModifiedSnapshotWhileRunning(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "a")
	cm := replaceSnapshot(t, env, ns, "a", waitForSnapshot(t, ns, "a", "", defaultTimeout).Data[runtimesnapshot.DataKey])
	waitForSnapshotRecorded(t, ns, "a", cm)
	waitForControllerIdle(t, ns) // Only the edit may trigger the next sync.
	cm.Data[runtimesnapshot.DataKey] += "# an edit\n"
	if _, err := env.Core.CoreV1().ConfigMaps(ns).Update(t.Context(), cm, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	env.WaitForEvent(t, ns, "a", trainer.ReasonSnapshotInvalid)
	if state := env.TrainJob(t, ns, "a").Status.State; state != trainer.TrainJobRunning {
		t.Errorf("got state %s, want Running because a running JobSet does not need the snapshot", state)
	}
}

// waitForSnapshotRecorded waits until a TrainJob's status refers to the given snapshot.
func waitForSnapshotRecorded(t *testing.T, ns, name string, cm *corev1.ConfigMap) {
	t.Helper()
	harness.Eventually(t, defaultTimeout, func() string {
		if recorded := env.TrainJob(t, ns, name).Status.RuntimeSnapshot; recorded == nil || recorded.UID != cm.UID {
			return "the snapshot is not recorded in the status"
		}
		return ""
	})
}

const mpiRuntimeWithoutDefaults = `apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: gone}
spec:
  mlPolicy: {numNodes: 2, mpi: {}}
  template:
    spec:
      replicatedJobs:
      - name: launcher
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec: {template: {spec: {containers: [{name: node, image: "mpi:test"}]}}}
      - {name: node, template: {spec: {template: {spec: {containers: [{name: node, image: "mpi:test"}]}}}}}
`

// An old snapshot has no defaults set, and its runtime has been deleted.
func TestSnapshotWithoutDefaults(t *testing.T) {
	t.Parallel()
	env, ns := env.NewScopedEnv(t)
	job := env.NewTrainJob(t, ns, "a", builders.Runtime(trainer.TrainingRuntimeKind, "gone"))
	cm := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name:            runtimesnapshot.Name("a"),
			Labels:          map[string]string{trainer.LabelTrainJobName: "a"},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(job, trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))},
		},
		Data: map[string]string{runtimesnapshot.DataKey: mpiRuntimeWithoutDefaults},
	}
	_, err := env.Core.CoreV1().ConfigMaps(ns).Create(t.Context(), cm, metav1.CreateOptions{})
	harness.Must(t, err)
	before := env.AuditPosition(t)
	env.EnsureController(t)

	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	writes := harness.CountRequests(env.Writes(t, before, ns))
	if writes["create configmaps"] != 1 || writes["create secrets"] != 1 || writes["create jobsets"] != 1 || writes["patch configmaps"] > 0 {
		t.Errorf("got writes %v, want the hostfile, the SSH key and the JobSet to be created once, and the snapshot to be unchanged", writes)
	}
}
