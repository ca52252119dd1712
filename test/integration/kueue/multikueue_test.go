package kueue

import (
	"context"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// TestMultiKueueDispatch uses the package's cluster as the manager cluster, and starts a worker cluster.
func TestMultiKueueDispatch(t *testing.T) {
	if !harness.IsLong() {
		t.Skip("starts a second cluster; set TRAINJOB_LONG=1 to run it")
	}
	worker := startWorkerCluster(t)
	held := withCPU(harness.WithHeldPods(builders.TorchSpec()), "1")

	t.Run("a TrainJob runs in the worker cluster, and its status is mirrored", func(t *testing.T) {
		t.Parallel()
		namespace := createMultiKueueNamespace(t, worker, held)
		dispatch(t, worker, namespace)
		harness.Eventually(t, harness.Timeout, func() string {
			jobs := env.TrainJob(t, namespace, "a").Status.JobsStatus
			if len(jobs) != 1 || jobs[0].Ready != 1 {
				return fmt.Sprintf("got jobsStatus %+v in the manager cluster, want one ready Job", jobs)
			}
			return ""
		})
		if env.GetJobSet(t, namespace, "a") != nil || env.GetSnapshot(t, namespace, "a") != nil {
			t.Error("the TrainJob has a JobSet or a snapshot in the manager cluster")
		}
		expectPluginOutput(t, namespace, "Running", "status", "a")
		worker.ReleasePods(t, namespace, "a", "")
		waitForMirroredCondition(t, namespace, trainer.TrainJobComplete)
		worker.WaitForDeleted(t, namespace, "a")
	})
	t.Run("the worker cluster enforces the deadline", func(t *testing.T) {
		t.Parallel()
		namespace := createMultiKueueNamespace(t, worker, held)
		createQueuedTrainJob(t, namespace, "a", builders.Deadline(5))
		if got := waitForMirroredCondition(t, namespace, trainer.TrainJobFailed); got.Reason != trainer.ReasonDeadlineExceeded {
			t.Errorf("got reason %s, want %s", got.Reason, trainer.ReasonDeadlineExceeded)
		}
		waitForWorkload(t, namespace, "a", "Finished")
		worker.WaitForDeleted(t, namespace, "a")
	})
	t.Run("the runtime's TTL does not delete the result before it is mirrored", func(t *testing.T) {
		t.Parallel()
		spec := *held.DeepCopy()
		spec.RunPolicy = &trainer.RunPolicy{TTLSecondsAfterFinished: new(int32(0))}
		namespace := createMultiKueueNamespace(t, worker, spec)
		dispatch(t, worker, namespace)
		worker.ReleasePods(t, namespace, "a", "")
		waitForMirroredCondition(t, namespace, trainer.TrainJobComplete)
		worker.WaitForDeleted(t, namespace, "a")
	})
	t.Run("the worker cluster restarts a TrainJob with the runtime's backoffLimit", func(t *testing.T) {
		t.Parallel()
		namespace := createMultiKueueNamespace(t, worker, harness.WithBackoffLimit(*held.DeepCopy(), 1))
		worker.ExitPod(t, dispatch(t, worker, namespace)[0], 1)
		worker.WaitForAttempt(t, namespace, "a", 2)
		worker.ReleasePods(t, namespace, "a", "")
		waitForMirroredCondition(t, namespace, trainer.TrainJobComplete)
	})
	// The claim outlives the copy, and only the same TrainJob reuses it.
	testClaim := func(t *testing.T, spec trainer.TrainingRuntimeSpec) {
		t.Parallel()
		worker.ProvisionVolumes(t)
		namespace := createMultiKueueNamespace(t, worker, spec)
		getClaim := func() *corev1.PersistentVolumeClaim {
			claim, err := worker.Core.CoreV1().PersistentVolumeClaims(namespace).Get(t.Context(), "checkpoints-a", metav1.GetOptions{})
			harness.Must(t, err)
			return claim
		}
		dispatch(t, worker, namespace)
		original := getClaim()

		setWorkloadActive(t, namespace, "a", false)
		worker.WaitForDeleted(t, namespace, "a")
		worker.WaitForPods(t, namespace, "a", 0)
		setWorkloadActive(t, namespace, "a", true)
		worker.WaitForPods(t, namespace, "a", 2)
		worker.ReleasePods(t, namespace, "a", "")
		waitForMirroredCondition(t, namespace, trainer.TrainJobComplete)
		worker.WaitForDeleted(t, namespace, "a")
		if claim := getClaim(); claim.UID != original.UID || claim.DeletionTimestamp != nil || len(claim.OwnerReferences) > 0 {
			t.Errorf("got claim %+v, want the original one without an owner", claim)
		}

		env.DeleteTrainJob(t, namespace, "a")
		env.WaitForDeleted(t, namespace, "a")
		createQueuedTrainJob(t, namespace, "a")
		harness.Eventually(t, 2*harness.Timeout, func() string {
			if _, err := worker.Trainer.TrainerV1alpha1().TrainJobs(namespace).Get(t.Context(), "a", metav1.GetOptions{}); err != nil {
				return "the worker cluster has no copy: " + err.Error()
			}
			return ""
		})
		worker.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonVolumeClaimConflict, 2*harness.Timeout)
	}
	t.Run("a claim stays", func(t *testing.T) { testClaim(t, harness.WithBackoffLimit(withClaim(*held.DeepCopy()), 1)) })
	t.Run("a claim stays without a backoffLimit", func(t *testing.T) { testClaim(t, withClaim(*held.DeepCopy())) })
	t.Run("an evicted TrainJob is dispatched again, and deleting it deletes the copy", func(t *testing.T) {
		t.Parallel()
		namespace := createMultiKueueNamespace(t, worker, held)
		dispatch(t, worker, namespace)
		setWorkloadActive(t, namespace, "a", false)
		worker.WaitForDeleted(t, namespace, "a")
		setWorkloadActive(t, namespace, "a", true)
		worker.WaitForPods(t, namespace, "a", 2)
		env.DeleteTrainJob(t, namespace, "a")
		worker.WaitForDeleted(t, namespace, "a")
	})
}

// startWorkerCluster starts a cluster with Kueue and the controller, and creates the AdmissionCheck "multikueue", which
// dispatches to that cluster.
func startWorkerCluster(t *testing.T) *harness.Env {
	t.Helper()
	options := cluster.FullStack()
	options.Kueue = true
	worker, err := harness.Start(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := worker.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := worker.StartWithWebhooks(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "-n", "kueue-system", "create", "secret", "generic", "worker", "--from-file=kubeconfig="+worker.Cluster.Kubeconfig())
	t.Cleanup(func() {
		if err := env.Core.CoreV1().Secrets("kueue-system").Delete(context.Background(), "worker", metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	env.CreateKueueObject(t, "multikueueclusters", "", `{kind: MultiKueueCluster, metadata: {name: worker},
		spec: {clusterSource: {kubeConfig: {locationType: Secret, location: worker}}}}`)
	env.CreateKueueObject(t, "multikueueconfigs", "", `{kind: MultiKueueConfig, metadata: {name: workers}, spec: {clusters: [worker]}}`)
	env.CreateKueueObject(t, "admissionchecks", "", `{kind: AdmissionCheck, metadata: {name: multikueue}, spec: {
		controllerName: kueue.x-k8s.io/multikueue, parameters: {apiGroup: kueue.x-k8s.io, kind: MultiKueueConfig, name: workers}}}`)
	return worker
}

// createMultiKueueNamespace creates a namespace with the same runtime and queues in both clusters.
func createMultiKueueNamespace(t *testing.T, worker *harness.Env, spec trainer.TrainingRuntimeSpec) string {
	t.Helper()
	namespace := worker.Namespace(t)
	if _, err := env.Core.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}},
		metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := env.ClearNamespace(context.Background(), namespace); err != nil {
			t.Error(err)
		}
	})
	for e, checks := range map[*harness.Env]string{&env: "{admissionChecks: [{name: multikueue}]}", worker: "null"} {
		e.NewRuntime(t, namespace, spec)
		e.CreateKueueObject(t, "resourceflavors", "", fmt.Sprintf(`{kind: ResourceFlavor, metadata: {name: %s}}`, namespace))
		e.CreateKueueObject(t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: %[1]s}, spec: {
			namespaceSelector: {}, admissionChecksStrategy: %[2]s,
			resourceGroups: [{coveredResources: [cpu], flavors: [{name: %[1]s, resources: [{name: cpu, nominalQuota: 2}]}]}]}}`, namespace, checks))
		e.CreateKueueObject(t, "localqueues", namespace,
			fmt.Sprintf(`{kind: LocalQueue, metadata: {name: %s}, spec: {clusterQueue: %s}}`, harness.KueueQueue, namespace))
	}
	// Kueue sets spec.managedBy only if it has observed the queues when the TrainJob is created.
	harness.Eventually(t, harness.Timeout, func() string {
		queue, err := env.Dynamic.Resource(harness.KueueResource("localqueues")).Namespace(namespace).
			Get(t.Context(), harness.KueueQueue, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		conditions, _, _ := unstructured.NestedSlice(queue.Object, "status", "conditions")
		if len(conditions) == 0 || conditions[0].(map[string]any)["status"] != "True" {
			return fmt.Sprintf("the LocalQueue is not active: %v", conditions)
		}
		return ""
	})
	return namespace
}

// dispatch creates the TrainJob "a" in the manager cluster, and returns its pods once they run in the worker cluster.
func dispatch(t *testing.T, worker *harness.Env, namespace string) []corev1.Pod {
	t.Helper()
	createQueuedTrainJob(t, namespace, "a")
	waitForWorkload(t, namespace, "a", "Admitted")
	return worker.WaitForPods(t, namespace, "a", 2)
}

// waitForMirroredCondition waits until a condition of the TrainJob "a" is True in the manager cluster.
func waitForMirroredCondition(t *testing.T, namespace string, state trainer.TrainJobState) *metav1.Condition {
	t.Helper()
	var conditions []metav1.Condition
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if conditions = env.TrainJob(t, namespace, "a").Status.Conditions; !meta.IsStatusConditionTrue(conditions, string(state)) {
			return fmt.Sprintf("the TrainJob is not %s in the manager cluster: %+v", state, conditions)
		}
		return ""
	})
	return meta.FindStatusCondition(conditions, string(state))
}
