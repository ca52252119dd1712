package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/tools/cache"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/termination"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/podstatus"
)

// enlargeNodes gives the simulated nodes enough capacity for thousands of training pods. With a node for each pod, the
// nodes' Leases would take a large part of the API server's time.
func (env *environment) enlargeNodes(ctx context.Context) error {
	nodes, err := env.core.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	// The scheduler's scores overflow above 80Pi.
	const size = `{"memory":"10Pi","nvidia.com/gpu":"1M","pods":"100k"}`
	patch := []byte(`{"status":{"capacity":` + size + `,"allocatable":` + size + `}}`)
	for _, node := range nodes.Items {
		if _, err := env.core.CoreV1().Nodes().PatchStatus(ctx, node.Name, patch); err != nil {
			return fmt.Errorf("failed to set the capacity of node %s: %w", node.Name, err)
		}
	}
	return nil
}

// podTracker follows the pods of the only TrainJob in a namespace.
type podTracker struct {
	store cache.Store

	mu       sync.Mutex
	attempts map[int32]attemptPods
}

// attemptPods counts the pods of one attempt.
type attemptPods struct {
	existing, scheduled, started int
	firstCreated, lastStarted    time.Time
}

// stepsToStart returns how many creations, bindings and container starts remain until n pods have started.
func (a attemptPods) stepsToStart(n int) int { return 3*n - a.existing - a.scheduled - a.started }

// trackPods watches the pods in a namespace until ctx is done.
func (env *environment) trackPods(ctx context.Context, namespace string) (*podTracker, error) {
	t := &podTracker{attempts: map[int32]attemptPods{}}
	store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(env.core.CoreV1().RESTClient(), "pods", namespace, fields.Everything()),
		ObjectType:    &corev1.Pod{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc:    func(pod any) { t.onUpdate(&corev1.Pod{}, pod.(*corev1.Pod)) },
			UpdateFunc: func(old, pod any) { t.onUpdate(old.(*corev1.Pod), pod.(*corev1.Pod)) },
			DeleteFunc: t.onDelete,
		},
	})
	t.store = store
	go informer.RunWithContext(ctx)
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		return nil, errors.New("failed to wait for the pod cache to sync")
	}
	return t, nil
}

func (t *podTracker) onUpdate(old, pod *corev1.Pod) {
	t.count(pod, func(a *attemptPods) {
		if old.UID == "" {
			a.existing++
			setOnce(&a.firstCreated, true, time.Now())
		}
		if old.Spec.NodeName == "" && pod.Spec.NodeName != "" {
			a.scheduled++
		}
		if old.Status.Phase != corev1.PodRunning && pod.Status.Phase == corev1.PodRunning {
			a.started++
			a.lastStarted = time.Now()
		}
	})
}

func (t *podTracker) onDelete(object any) {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		object = tombstone.Obj
	}
	t.count(object.(*corev1.Pod), func(a *attemptPods) { a.existing-- })
}

// count updates the counts of a pod's attempt.
func (t *podTracker) count(pod *corev1.Pod, update func(*attemptPods)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	number := trainjob.AttemptFromLabels(pod.Labels)
	a := t.attempts[number]
	update(&a)
	t.attempts[number] = a
}

// attempt returns the counts of an attempt. The first attempt has the number 1.
func (t *podTracker) attempt(number int32) attemptPods {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.attempts[number]
}

// list returns the pods in no particular order.
func (t *podTracker) list() []*corev1.Pod {
	var pods []*corev1.Pod
	for _, pod := range t.store.List() {
		pods = append(pods, pod.(*corev1.Pod))
	}
	return pods
}

// failPods fails the first pod with an exception, and then all others because they have lost their peer. It returns the
// name of the first pod.
func (env *environment) failPods(ctx context.Context, pods []*corev1.Pod) (string, error) {
	const (
		exception = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB"
		peerError = "torch.distributed.DistBackendError: NCCL error: remote process exited or there was a network error"
	)
	exitTime := metav1.Now()
	if err := env.failPod(ctx, pods[0], termination.KindException, exception, exitTime); err != nil {
		return "", err
	}
	peers := pods[1:]
	return pods[0].Name, env.parallelize(ctx, len(peers), func(ctx context.Context, i int) error {
		return env.failPod(ctx, peers[i], termination.KindPeerError, peerError, exitTime)
	})
}

// tracebackFrame is repeated to fill a termination message.
const tracebackFrame = `  File "/opt/conda/lib/python3.12/site-packages/torch/nn/modules/module.py", line 1786, in _call_impl
    return forward_call(*args, **kwargs)
`

// failPod reports the exit of a pod's container as its kubelet would, with a termination message from the worker hook. The
// Job may have deleted the pod by now, so the pod is held until this request.
func (env *environment) failPod(ctx context.Context, pod *corev1.Pod, kind termination.Kind, summary string, exitTime metav1.Time) error {
	header := fmt.Sprintf(`trainjob-hook/v1 {"kind": %q, "rank": %d, "time": %d}`, kind, podinfo.Index(pod)*gpusPerNode, exitTime.Unix())
	traceback := "Traceback (most recent call last):\n" + strings.Repeat(tracebackFrame, 12) + summary
	patch, err := exitPatch(pod, header+"\n"+summary+"\n"+traceback, exitTime)
	if err != nil {
		return err
	}

	_, err = env.core.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		return fmt.Errorf("failed to update the status of pod %s: %w", pod.Name, err)
	}
	return nil
}

// exitPatch returns a strategic merge patch that fails a pod's container and releases the pod. It
// has only the changes, because the cached pod can be outdated, and the API server merges pod IPs.
func exitPatch(pod *corev1.Pod, message string, exitTime metav1.Time) ([]byte, error) {
	failed := pod.DeepCopy()
	podstatus.Exit(failed, pod.Spec.Containers[0].Name, corev1.ContainerStateTerminated{ExitCode: 1, Message: message}, exitTime)
	podstatus.Finish(failed, exitTime)
	delete(failed.Annotations, cluster.HoldAnnotation)

	before, beforeErr := json.Marshal(pod)
	after, afterErr := json.Marshal(failed)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return nil, err
	}

	return strategicpatch.CreateTwoWayMergePatch(before, after, corev1.Pod{})
}
