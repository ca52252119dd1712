package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions"
	jobsetlisters "sigs.k8s.io/jobset/client-go/listers/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

const (
	// poolLabel is the node label that separates the shared nodes from the nodes of a single test.
	poolLabel  = "trainjob.test/pool"
	sharedPool = "shared"
	// lostAfter is how long a pod can outlive its grace period before it is considered lost.
	lostAfter = 30 * time.Second
	// lostAfterNotReady is how long the node of a deleted pod can be marked as not ready before the pod is considered lost.
	lostAfterNotReady = time.Minute
)

// The tests poll these caches instead of the API server, because about a hundred of them wait at the same time. Each cache
// lags on its own, so the state of one implies nothing about another. To assert something once, read from the API server.
var (
	podLister      corelisters.PodLister
	nodeLister     corelisters.NodeLister
	jobLister      batchlisters.JobLister
	jobSetLister   jobsetlisters.JobSetLister
	trainJobLister trainerlisters.TrainJobLister

	kubelet  *simulatedKubelet
	history  = podHistory{pods: map[string][]*podRecord{}, overlaps: map[string][]string{}}
	versions = trainJobHistory{jobs: map[string][]*trainer.TrainJob{}}
)

// startKubelet starts the informers and the kubelet, and creates two shared nodes.
func startKubelet(ctx context.Context) error {
	kubelet = newKubelet(ctx)
	core := informers.NewSharedInformerFactory(env.Core, 0)
	jobSets := jobsetinformers.NewSharedInformerFactory(env.JobSet, 0)
	trainJobs := trainerinformers.NewSharedInformerFactory(env.Trainer, 0)
	podLister = core.Core().V1().Pods().Lister()
	nodeLister = core.Core().V1().Nodes().Lister()
	jobLister = core.Batch().V1().Jobs().Lister()
	jobSetLister = jobSets.Jobset().V1alpha2().JobSets().Lister()
	trainJobLister = trainJobs.Trainer().V1alpha1().TrainJobs().Lister()

	onChange := func(obj any) {
		history.record(obj.(*corev1.Pod), func(*podRecord) {})
		kubelet.syncPod(obj.(*corev1.Pod))
	}
	_, err := core.Core().V1().Pods().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    onChange,
		UpdateFunc: func(_, obj any) { onChange(obj) },
		DeleteFunc: func(obj any) {
			if tombstone, ok := obj.(cache.DeletedFinalStateUnknown); ok {
				obj = tombstone.Obj
			}
			history.record(obj.(*corev1.Pod), func(r *podRecord) { r.gone = true })
		},
	})
	if err != nil {
		return err
	}

	_, err = trainJobs.Trainer().V1alpha1().TrainJobs().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    versions.record,
		UpdateFunc: func(_, obj any) { versions.record(obj) },
	})
	core.Start(ctx.Done())
	jobSets.Start(ctx.Done())
	trainJobs.Start(ctx.Done())
	core.WaitForCacheSync(ctx.Done())
	return errors.Join(err, kubelet.addNode(ctx, "node-0", sharedPool, 5000), kubelet.addNode(ctx, "node-1", sharedPool, 5000))
}

// addNode registers a node, and renews its lease while it is connected until ctx is canceled.
func (k *simulatedKubelet) addNode(ctx context.Context, name, pool string, maxPods int64) error {
	capacity := corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("5000"),
		corev1.ResourceMemory: resource.MustParse("50Ti"),
		corev1.ResourcePods:   *resource.NewQuantity(maxPods, resource.DecimalSI),
		"nvidia.com/gpu":      resource.MustParse("64"),
	}
	node := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, poolLabel: pool}},
		Status: corev1.NodeStatus{
			Capacity:    capacity,
			Allocatable: capacity,
			Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now()}},
		},
	}
	if _, err := env.Core.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil {
		return err
	}
	leases := env.Core.CoordinationV1().Leases(corev1.NamespaceNodeLease)
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       coordinationv1.LeaseSpec{RenewTime: new(metav1.NowMicro())},
	}
	if _, err := leases.Create(ctx, lease, metav1.CreateOptions{}); err != nil {
		return err
	}
	go wait.Until(func() {
		if k.isDisconnected(name) {
			return
		}
		patch := fmt.Appendf(nil, `{"spec":{"renewTime":%q}}`, time.Now().UTC().Format(metav1.RFC3339Micro))
		_, err := leases.Patch(k.ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		k.check(err)
	}, 10*time.Second, ctx.Done())
	return nil
}

// disconnect stops all requests of a node's kubelet. The node lifecycle and taint eviction controllers do the rest.
func (k *simulatedKubelet) disconnect(node string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.disconnected[node] = true
}

// reconnect resumes a node's kubelet, which terminates the pods that were deleted in the meantime.
func (k *simulatedKubelet) reconnect(node string) {
	k.mu.Lock()
	delete(k.disconnected, node)
	k.mu.Unlock()

	// Without a new heartbeat, the node is marked as unreachable again before its Lease is renewed.
	patch := fmt.Appendf(nil, `{"status":{"conditions":[{"type":"Ready","status":"True","lastHeartbeatTime":%q}]}}`, time.Now().Format(time.RFC3339))
	_, err := env.Core.CoreV1().Nodes().PatchStatus(k.ctx, node, patch)
	k.check(err)
	pods, err := podLister.List(labels.Everything())
	k.check(err)
	for _, pod := range pods {
		if pod.Spec.NodeName == node {
			k.syncPod(pod)
		}
	}
}

func (k *simulatedKubelet) isDisconnected(node string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.disconnected[node]
}

// useDedicatedNodes creates nodes that fit one pod each and runs the runtime's training pods on them, so that a test can
// disconnect the node of one rank. It returns their names once they are schedulable.
func useDedicatedNodes(t *testing.T, runtime *trainer.ClusterTrainingRuntime, count int) (names []string) {
	t.Helper()
	pool := "pool-" + rand.String(8)
	for i := range count {
		name := fmt.Sprintf("%s-%d", pool, i)
		names = append(names, name)
		harness.Must(t, kubelet.addNode(t.Context(), name, pool, 1))
		t.Cleanup(func() { kubelet.check(env.Core.CoreV1().Nodes().Delete(kubelet.ctx, name, metav1.DeleteOptions{})) })
	}
	for _, pod := range trainingPodTemplates(runtime) {
		pod.Spec.NodeSelector = map[string]string{poolLabel: pool}
	}

	harness.Eventually(t, timeout, func() string {
		for _, name := range names {
			if node, err := nodeLister.Get(name); err != nil || len(node.Spec.Taints) > 0 {
				return "node " + name + " is not schedulable yet"
			}
		}
		return ""
	})
	return names
}

// tolerateUnreachable sets how long the training pods stay on an unreachable node before they are deleted.
func tolerateUnreachable(runtime *trainer.ClusterTrainingRuntime, d time.Duration) {
	for _, pod := range trainingPodTemplates(runtime) {
		pod.Spec.Tolerations = []corev1.Toleration{{
			Key:               corev1.TaintNodeUnreachable,
			Operator:          corev1.TolerationOpExists,
			Effect:            corev1.TaintEffectNoExecute,
			TolerationSeconds: new(int64(d.Seconds())),
		}}
	}
}

// isLost reports whether a pod was lost at the given time.
func isLost(pod *corev1.Pod, at time.Time) bool {
	if pod.DeletionTimestamp == nil || podstatus.IsTerminal(pod) {
		return false
	}

	// Unlike the kubelet, the node lifecycle controller marks a pod as not ready without a reason.
	nodeIsDown := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		marked := c.Type == corev1.PodReady && c.Status == corev1.ConditionFalse && c.Reason == ""
		return marked && at.Sub(c.LastTransitionTime.Time) >= lostAfterNotReady
	})
	return nodeIsDown || at.Sub(pod.DeletionTimestamp.Time) >= lostAfter
}

// trainJobHistory records every version of the TrainJob of each namespace. It is safe for concurrent use.
type trainJobHistory struct {
	mu   sync.Mutex
	jobs map[string][]*trainer.TrainJob
}

func (h *trainJobHistory) record(obj any) {
	job := obj.(*trainer.TrainJob)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jobs[job.Namespace] = append(h.jobs[job.Namespace], job)
}

func (h *trainJobHistory) list(namespace string) []*trainer.TrainJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.jobs[namespace])
}

// podHistory records the pods of each namespace in the order of the watch. It is safe for concurrent use.
type podHistory struct {
	mu   sync.Mutex
	pods map[string][]*podRecord
	// overlaps describes the pods that were created while a pod of an earlier attempt could still be running.
	overlaps map[string][]string
}

// podRecord is the last observed state of a pod.
type podRecord struct {
	*corev1.Pod
	gone bool
}

func (h *podHistory) record(pod *corev1.Pod, change func(*podRecord)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	records := h.pods[pod.Namespace]
	if i := slices.IndexFunc(records, func(r *podRecord) bool { return r.UID == pod.UID }); i >= 0 {
		records[i].Pod = pod
		change(records[i])
		return
	}
	for _, old := range records {
		if old.Labels[jobset.JobSetNameKey] == "" {
			continue // A test has created this pod.
		}
		stopped := old.gone || podstatus.IsTerminal(old.Pod) || isLost(old.Pod, pod.CreationTimestamp.Time)
		if attemptLabel(old.Pod) < attemptLabel(pod) && !stopped {
			h.overlaps[pod.Namespace] = append(h.overlaps[pod.Namespace], fmt.Sprintf("%s was created before %s stopped", pod.Name, old.Name))
		}
	}
	h.pods[pod.Namespace] = append(records, &podRecord{Pod: pod})
}

// list returns all pods that have existed in a namespace, in order of creation, and the overlaps between attempts.
func (h *podHistory) list(namespace string) (pods []*corev1.Pod, overlaps []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.pods[namespace] {
		pods = append(pods, r.Pod)
	}
	return pods, slices.Clone(h.overlaps[namespace])
}

// attemptLabel returns the value of a pod's attempt label, or 0 if it has none.
func attemptLabel(pod *corev1.Pod) int {
	attempt, _ := strconv.Atoi(pod.Labels[trainer.LabelAttempt])
	return attempt
}
