package recovery

import (
	"flag"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

var withKueue = flag.Bool("kueue", false, "Start Kueue. Use it only with -run Kueue.")

func skipWithoutKueue(t *testing.T) {
	t.Helper()
	if !*withKueue {
		t.Skip("this test runs in the scheduling suite, or with -kueue")
	}
}

// queue decides when a test's TrainJob runs.
type queue interface {
	submit(f fixture, runtime *trainer.ClusterTrainingRuntime)
	// suspend returns once spec.suspend is true.
	suspend(f fixture)
	// resumeOnceStopped waits until the suspension has taken effect, and ends it.
	resumeOnceStopped(f fixture)
	// expectNeverEvicted checks that the TrainJob has kept all of its quota.
	expectNeverEvicted(f fixture)
}

// noQueue leaves suspension to the user.
type noQueue struct{}

func (noQueue) submit(f fixture, runtime *trainer.ClusterTrainingRuntime) {
	f.createTrainJob(runtime)
}

func (noQueue) suspend(f fixture) {
	env.PatchTrainJob(f.t, f.namespace, jobName, harness.SuspendPatch)
}

func (noQueue) resumeOnceStopped(f fixture) {
	f.waitForSuspended()
	env.PatchTrainJob(f.t, f.namespace, jobName, harness.ResumePatch)
}

func (noQueue) expectNeverEvicted(fixture) {}

// kueueQueue is a ClusterQueue with the quota for one TrainJob. It suspends the TrainJob by preemption.
type kueueQueue struct{}

// preemptor is the name of a Workload with a higher priority that needs all of the quota.
const preemptor = "preemptor"

func (kueueQueue) submit(f fixture, runtime *trainer.ClusterTrainingRuntime) {
	env.CreateKueueObject(f.t, "resourceflavors", "", fmt.Sprintf(`{kind: ResourceFlavor, metadata: {name: %s}}`, f.namespace))
	env.CreateKueueObject(f.t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: %[1]s}, spec: {
		namespaceSelector: {}, preemption: {withinClusterQueue: LowerPriority},
		resourceGroups: [{coveredResources: [cpu], flavors: [{name: %[1]s, resources: [{name: cpu, nominalQuota: %[2]d}]}]}]}}`,
		f.namespace, numRanks))
	env.CreateKueueObject(f.t, "localqueues", f.namespace,
		fmt.Sprintf(`{kind: LocalQueue, metadata: {name: %s}, spec: {clusterQueue: %s}}`, harness.KueueQueue, f.namespace))

	trainingPodTemplates(runtime)[0].Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
	env.NewRuntime(f.t, f.namespace, runtime.Spec)
	env.CreateQueuedTrainJob(f.t, f.namespace, jobName,
		builders.Trainer(trainer.Trainer{NumNodes: new(int32(numRanks)), Command: []string{"python", "train.py"}}))
}

func (kueueQueue) suspend(f fixture) {
	env.CreateKueueObject(f.t, "workloads", f.namespace, fmt.Sprintf(`{kind: Workload, metadata: {name: %s}, spec: {
		queueName: %s, priority: 100,
		podSets: [{name: main, count: %d, template: {spec: {containers: [{name: main, resources: {requests: {cpu: 1}}}]}}}]}}`,
		preemptor, harness.KueueQueue, numRanks))

	f.waitUntil("Kueue to suspend the TrainJob", func() bool {
		job, err := trainJobLister.TrainJobs(f.namespace).Get(jobName)
		return err == nil && ptr.Deref(job.Spec.Suspend, false)
	})
}

func (kueueQueue) resumeOnceStopped(f fixture) {
	f.waitForSuspended()
	f.waitUntil("Kueue to give the quota to the other Workload", func() bool {
		time.Sleep(time.Second) // Workloads are not cached.
		return meta.IsStatusConditionTrue(f.workloads()[preemptor].Conditions, "Admitted")
	})

	env.Kubectl(f.t, "-n", f.namespace, "patch", "workloads.kueue.x-k8s.io", preemptor, "--subresource=status", "--type=json", "-p",
		fmt.Sprintf(`[{"op": "add", "path": "/status/conditions/-", "value":
			{"type": "Finished", "status": "True", "reason": "Succeeded", "message": "", "lastTransitionTime": %q}}]`,
			time.Now().UTC().Format(time.RFC3339)))
}

func (kueueQueue) expectNeverEvicted(f fixture) {
	workloads := f.workloads()
	if len(workloads) != 1 {
		f.t.Errorf("got %d Workloads, want 1", len(workloads))
	}

	for _, status := range workloads {
		admitted := meta.IsStatusConditionTrue(status.Conditions, "Admitted") && !meta.IsStatusConditionTrue(status.Conditions, "Finished")
		if !admitted || len(status.SchedulingStats) > 0 || len(status.ReclaimablePods) > 0 {
			f.t.Errorf("got Workload status %+v, want it to keep all of its quota", status)
		}
	}
}

type workloadStatus struct {
	Conditions      []metav1.Condition `json:"conditions"`
	ReclaimablePods []any              `json:"reclaimablePods"`
	// SchedulingStats lists past evictions.
	SchedulingStats map[string]any `json:"schedulingStats"`
}

// workloads returns the status of the namespace's Workloads by name.
func (f fixture) workloads() map[string]workloadStatus {
	f.t.Helper()
	list, err := env.Dynamic.Resource(harness.KueueResource("workloads")).Namespace(f.namespace).List(f.t.Context(), metav1.ListOptions{})
	harness.Must(f.t, err)

	statuses := map[string]workloadStatus{}
	for _, item := range list.Items {
		var workload struct {
			Status workloadStatus `json:"status"`
		}
		harness.Must(f.t, apiruntime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &workload))
		statuses[item.GetName()] = workload.Status
	}
	return statuses
}

// The node of index 0 dies, and Kueue preempts the TrainJob before its next attempt.
func TestLostPodReleasesKueueQuota(t *testing.T) {
	skipWithoutKueue(t)
	t.Parallel()
	runtime := bundledRuntime(t, elasticRuntime, withLongGracePeriod)
	useDedicatedNodes(t, runtime, numRanks+1)
	f := newEmptyFixture(t, behavior{})
	var q kueueQueue
	q.submit(f, runtime)
	_, pods := f.waitForAttempt(1)

	// The next attempt waits for index 1, so the preemption comes first.
	stopPeer := ignoreSIGTERM(t, pods[1])
	kubelet.disconnect(pods[0].Spec.NodeName)
	f.waitFor("a restart", func(s *trainer.TrainJobStatus) bool { return s.Restarts == 1 })
	q.suspend(f)
	stopPeer()
	q.resumeOnceStopped(f)

	status, _ := f.waitForAttempt(2)
	expectFailure(t, status, trainer.CategoryDisruption, trainer.FailureNodeLost, pods[0])
	expectCounts(t, f.complete(), 1, 0)
	if current(pods[0]) == nil {
		t.Error("the lost pod was force deleted")
	}
}
