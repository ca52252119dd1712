package model

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/podstatus"
)

// pickFault returns the fault to inject into the pod and its time, or never.
func (r *rank) pickFault() (kind string, at time.Duration) {
	if r.lateFaults && getJobName(r.pod) != uploadJob && !oneIn(r.random, 6) {
		return "", never
	}

	if r.reporting && r.isFirstRank() && oneIn(r.random, 2) {
		kind = pick(r.random, podStoppedReporting, podStoppedReporting, podUnready, podUnready, podCrashed)
		if at = r.elapsed() + randomDuration(r.random, time.Minute); at < trainingFaultPeriod {
			return kind, at
		}
	} else if len(r.podFaults) > 0 && !oneIn(r.random, 3) {
		kind = pick(r.random, r.podFaults...)
		if kind == crashHidden && !r.isTraining() {
			kind = podCrashed // Only training has the worker hook.
		}
		if at = r.elapsed() + randomDuration(r.random, 8*time.Second); at < podFaultPeriod {
			return kind, at
		}
	}

	if r.brokenProgram && r.isTraining() && getIndex(r.pod) == r.execution.brokenIndex {
		return podCrashed, r.elapsed() + randomDuration(r.random, 8*time.Second)
	}

	return "", never
}

// injectFault injects a fault into a running pod. It returns false if it has also simulated the rest of the pod's life.
func (r *rank) injectFault(ctx context.Context, kind string, reporter *reporter) (running bool) {
	if slices.Contains(hangs, kind) {
		r.hang(ctx, kind, reporter)
		return true
	}

	r.recordFault(kind, reporter.last)
	switch kind {
	case podEvicted:
		r.drain()
		return true
	case podDeleted:
		r.delete(actorAdmin, r.key, deleteBackground)
		return true
	case podCrashed:
		r.leave()
		r.fail(ctx, corev1.ContainerStateTerminated{ExitCode: exitCodeCrash, Message: r.describeException("Exception", programError)})
	case crashHidden:
		r.leave()
		r.hideCrash(ctx)
	case storageExceeded:
		r.leave()
		r.exceedStorage(ctx)
	case gpuFailed:
		r.leave()
		r.fail(ctx, corev1.ContainerStateTerminated{ExitCode: 1, Message: r.describeException("Exception", hardwareError)})
	case podOOMKilled:
		r.leave()
		r.fail(ctx, corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"})
	case nodeShutDown:
		r.shutDown(ctx)
	case nodeLost:
		r.leave()
		r.loseNode(ctx)
	}

	return false
}

// recordFault records a fault in a pod that was last known to be healthy at the given time.
func (r *rank) recordFault(kind string, healthyAt time.Time) {
	r.addFault(&podFault{kind: kind, pod: r.pod, execution: r.execution, healthyAt: healthyAt})
}

// reject fails the pod before its container starts.
func (r *rank) reject(ctx context.Context) {
	r.recordFault(podRejected, time.Now())
	r.updateStatus(func(pod *corev1.Pod) { podstatus.Reject(pod, podstatus.NoHealthyDevices, metav1.Now()) })

	r.confirmDeletion(ctx)
}

// evict marks the pod as disrupted and deletes it.
func (r *rank) evict(reason, message string) {
	modify(r.simulation, actorAdmin, r.key, func(pod *corev1.Pod) { podstatus.MarkDisrupted(pod, reason, message, metav1.Now()) })
	r.delete(actorAdmin, r.key, deleteBackground)
}

// drain evicts the pod through the eviction API.
func (r *rank) drain() { r.evict("EvictionByEvictionAPI", "Eviction API: evicting") }

// shutDown simulates a graceful node shutdown. The kubelet marks the pod only after its container has exited, and does not
// delete it.
func (r *rank) shutDown(ctx context.Context) {
	exitedAt := metav1.Now()
	code := r.exitCodeOnSIGTERM()
	r.leave()

	if !sleep(ctx, randomDuration(r.random, 3*time.Second)) {
		return
	}

	r.updateStatus(func(pod *corev1.Pod) {
		setTerminated(pod, corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: exitedAt})
		podstatus.MarkKilled(pod, podstatus.NodeShutdown, metav1.Now())
	})

	r.confirmDeletion(ctx)
}

// loseNode simulates the node lifecycle controller, with short timeouts. The pod stays in Terminating unless an
// administrator deletes the node.
func (r *rank) loseNode(ctx context.Context) {
	if !sleep(ctx, randomDuration(r.random, 8*time.Second)) {
		return
	}
	r.markNodeNotReady()

	if !sleep(ctx, randomDuration(r.random, 10*time.Second)) {
		return
	}
	r.expireToleration()

	if oneIn(r.random, 3) && sleep(ctx, randomDuration(r.random, 45*time.Second)) {
		r.deleteNode(ctx)
	}
}

func (r *rank) markNodeNotReady() {
	modify(r.simulation, actorNode, r.key, func(pod *corev1.Pod) {
		podstatus.SetCondition(pod, corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse}, metav1.Now())
	})
}

func (r *rank) expireToleration() {
	if !r.isDeleted() {
		r.evict("DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint")
	}
}

// deleteNode simulates the pod garbage collector after the deletion of the pod's node.
func (r *rank) deleteNode(ctx context.Context) {
	modify(r.simulation, actorNode, r.key, func(pod *corev1.Pod) {
		pod.Status.Phase = corev1.PodFailed
		podstatus.MarkDisrupted(pod, "DeletionByPodGC", "PodGC: node no longer exists", metav1.Now())
	})
	r.confirmDeletion(ctx)
}
