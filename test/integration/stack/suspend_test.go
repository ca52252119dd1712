package stack

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestSuspendAndResume(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	start := env.AuditPosition(t)
	env.NewTrainJob(t, namespace, "a")
	env.WaitForPods(t, namespace, "a", 2)
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	setSuspend := func(suspended bool) {
		t.Helper()
		env.PatchTrainJob(t, namespace, "a", fmt.Sprintf(`{"spec":{"suspend":%v}}`, suspended))
		harness.Eventually(t, harness.Timeout, func() string {
			if got := ptr.Deref(env.GetJobSet(t, namespace, "a").Spec.Suspend, false); got != suspended {
				return fmt.Sprintf("JobSet spec.suspend = %t, want %t", got, suspended)
			}
			if got := env.TrainJob(t, namespace, "a").Status.State == trainer.TrainJobSuspended; got != suspended {
				return "status.state does not reflect spec.suspend yet"
			}
			return ""
		})
	}
	for range 2 {
		setSuspend(true)
		env.WaitForPods(t, namespace, "a", 0)
		setSuspend(false)
		env.WaitForPods(t, namespace, "a", 2)
	}
	setSuspend(true)
	expectNoRejectedWrites(t, start, namespace)
	patches := harness.CountRequests(env.Writes(t, start, namespace))
	if patches["patch jobsets"] != 5 || patches["create jobsets"] != 1 || patches["update jobsets"] != 0 {
		t.Errorf("got writes %v, want 1 JobSet create and 5 JobSet patches", patches)
	}
}

// jobSetRecorder records every version of the JobSets in a namespace.
type jobSetRecorder struct {
	mu   sync.Mutex
	seen []jobset.JobSet
}

func watchJobSets(t *testing.T, namespace string) *jobSetRecorder {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	events, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Watch(ctx, metav1.ListOptions{})
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	w := &jobSetRecorder{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for event := range events.ResultChan() {
			if js, ok := event.Object.(*jobset.JobSet); ok && event.Type != watch.Deleted {
				w.mu.Lock()
				w.seen = append(w.seen, *js)
				w.mu.Unlock()
			}
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	return w
}

// unsuspendedNodeSelectors returns the node selector of every recorded JobSet version that was not suspended.
func (w *jobSetRecorder) unsuspendedNodeSelectors() []map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var selectors []map[string]string
	for _, js := range w.seen {
		if ptr.Deref(js.Spec.Suspend, false) {
			continue
		}
		for _, rjob := range js.Spec.ReplicatedJobs {
			if rjob.Name == "node" {
				selectors = append(selectors, rjob.Template.Spec.Template.Spec.NodeSelector)
			}
		}
	}
	return selectors
}

func (w *jobSetRecorder) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = nil
}

// These node selectors match both cluster nodes.
var (
	osSelector   = map[string]string{corev1.LabelOSStable: "linux"}
	archSelector = map[string]string{corev1.LabelArchStable: "amd64"}
)

func labelNodes(t *testing.T, labels map[string]string) {
	t.Helper()
	nodes, err := env.Core.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes.Items {
		for key, value := range labels {
			patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%q}}}`, key, value)
			if _, err := env.Core.CoreV1().Nodes().Patch(t.Context(), node.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// When one update sets a node selector and resumes the TrainJob, no pod may start without that selector.
func TestPatchBeforeResume(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(namespace string){
		"JobSet does not exist yet": func(namespace string) {
			env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
			env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, "", harness.Timeout)
		},
		"JobSet is suspended after running": func(namespace string) {
			job := env.NewTrainJob(t, namespace, "a")
			env.WaitForPods(t, namespace, "a", 2)
			env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
			env.WaitForJobSet(t, job, true)
			env.WaitForPods(t, namespace, "a", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
			setUp(namespace)
			states := watchJobSets(t, namespace)
			states.reset()
			env.UpdateTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
				job.Spec.RuntimePatches = []trainer.RuntimePatch{nodeSelectorPatch("example.com/m", osSelector)}
				job.Spec.Suspend = ptr.To(false)
			})
			for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
				if diff := cmp.Diff(osSelector, pod.Spec.NodeSelector); diff != "" {
					t.Errorf("unexpected node selector for pod %s (-want +got):\n%s", pod.Name, diff)
				}
			}
			for _, selector := range states.unsuspendedNodeSelectors() {
				if diff := cmp.Diff(osSelector, selector); diff != "" {
					t.Fatalf("unexpected node selector in the resumed JobSet (-want +got):\n%s", diff)
				}
			}
		})
	}
}

// runtimeWithClaim returns a runtime with initializers, a volume claim and training pods that run until they are released. It also
// creates the PersistentVolume, because the cluster has no provisioner.
func runtimeWithClaim(t *testing.T, namespace, job string) trainer.TrainingRuntimeSpec {
	t.Helper()
	volumes, capacity := env.Core.CoreV1().PersistentVolumes(), corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	volume := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: capacity, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/checkpoints"}},
			ClaimRef:               &corev1.ObjectReference{Namespace: namespace, Name: "checkpoints-" + job},
		},
	}
	if _, err := volumes.Create(t.Context(), volume, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = volumes.Delete(context.Background(), namespace, metav1.DeleteOptions{}) })
	spec := harness.WithHeldPods(builders.InitializerSpec())
	node := &spec.Template.Spec.ReplicatedJobs[2].Template.Spec.Template.Spec.Containers[0]
	node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: "checkpoints", MountPath: "/checkpoints"})
	spec.Template.Spec.VolumeClaimPolicies = []jobset.VolumeClaimPolicy{{
		Templates: []corev1.PersistentVolumeClaim{{
			ObjectMeta: metav1.ObjectMeta{Name: "checkpoints"},
			Spec: corev1.PersistentVolumeClaimSpec{
				AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
				StorageClassName: ptr.To(""),
				Resources:        corev1.VolumeResourceRequirements{Requests: capacity},
			},
		}},
		RetentionPolicy: &jobset.VolumeRetentionPolicy{WhenDeleted: ptr.To(jobset.RetentionPolicyDelete)},
	}}
	return spec
}

// The JobSet controller merges the pod template into existing Jobs, so a removed key would remain in the pods unless the
// controller recreates the Job.
func TestRuntimePatchUpdatePropagatesToPods(t *testing.T) {
	t.Parallel()
	labelNodes(t, archSelector)
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithClaim(t, namespace, "a"))
	start := env.AuditPosition(t)
	job := env.NewTrainJob(t, namespace, "a", builders.Patches(nodeSelectorPatch("example.com/m", osSelector)))
	env.WaitForPods(t, namespace, "a", 2)
	objectUIDs := preservedUIDs(t, namespace)

	for _, round := range []struct {
		waitForPods bool
		selector    map[string]string
	}{{true, archSelector}, {false, osSelector}} {
		env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
		env.WaitForJobSet(t, job, true)
		if round.waitForPods {
			env.WaitForPods(t, namespace, "a", 0)
		}
		env.UpdateTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
			job.Spec.RuntimePatches = []trainer.RuntimePatch{nodeSelectorPatch("example.com/m", round.selector)}
			job.Spec.Suspend = ptr.To(false)
		})
		env.WaitForJobSet(t, job, false)
		for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
			if diff := cmp.Diff(round.selector, pod.Spec.NodeSelector); diff != "" {
				t.Errorf("unexpected node selector for pod %s (-want +got):\n%s", pod.Name, diff)
			}
		}
		if diff := cmp.Diff(objectUIDs, preservedUIDs(t, namespace)); diff != "" {
			t.Errorf("objects were recreated (-before +after):\n%s", diff)
		}
	}
	releasePods(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", harness.Timeout)
	expectNoRejectedWrites(t, start, namespace)
}

// preservedUIDs returns the UIDs of the objects that must be preserved on resume: the JobSet, the volume claim,
// and the finished initializer Jobs and their pods.
func preservedUIDs(t *testing.T, namespace string) map[string]types.UID {
	t.Helper()
	objectUIDs := map[string]types.UID{"JobSet": env.GetJobSet(t, namespace, "a").UID}
	claims, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil || len(claims.Items) != 1 {
		t.Fatalf("got PersistentVolumeClaims %v (error: %v), want one", claims, err)
	}
	objectUIDs["claim "+claims.Items[0].Name] = claims.Items[0].UID
	jobs := childJobs(t, namespace, "a")
	for _, step := range []string{trainer.StepDatasetInitializer, trainer.StepModelInitializer} {
		if jobs[step].Status.Succeeded != 1 {
			t.Errorf("Job %s has not finished: %+v", step, jobs[step].Status)
		}
		objectUIDs["Job "+step] = jobs[step].UID
		for _, pod := range env.ListPods(t, namespace, "a", step) {
			objectUIDs["pod of "+step] = pod.UID
		}
	}
	return objectUIDs
}
