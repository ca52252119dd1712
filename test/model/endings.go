package model

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/podstatus"
)

// This file has the endings of a pod in which the exit code or the phase does not show the result of training.

// finish ends a pod whose work is done. Its sidecar can take a while to stop.
func (r *rank) finish(ctx context.Context) {
	if r.hasSidecar && r.isTraining() && oneIn(r.random, 3) {
		r.count("sidecar outlasts training")
		r.exitMainContainer()
		if !sleep(ctx, randomDuration(r.random, r.gracePeriod)) {
			return
		}
	}

	r.exit(ctx, 0)
}

// exitMainContainer reports that the main container has exited with code 0. A sidecar keeps running.
func (r *rank) exitMainContainer() {
	r.updateStatus(func(pod *corev1.Pod) {
		podstatus.Exit(pod, containerName, corev1.ContainerStateTerminated{}, metav1.Now())
	})
}

// hideCrash exits with code 0 after an exception that the worker hook has recorded.
func (r *rank) hideCrash(ctx context.Context) {
	header := toJSON(map[string]any{"kind": "Exception", "rank": getIndex(r.pod), "time": time.Now().Unix(), "required": true})
	state := corev1.ContainerStateTerminated{Message: fmt.Sprintf("trainjob-hook/v1 %s\n%s", header, programError)}

	r.updateStatus(func(pod *corev1.Pod) { setTerminated(pod, state) })
	r.confirmDeletion(ctx)
}

// exceedStorage simulates the eviction of a pod that exceeds its ephemeral-storage limit. If the pod exits with code 0, only the
// Event shows that.
func (r *rank) exceedStorage(ctx context.Context) {
	r.recordStorageEviction()
	r.updateStatus(func(pod *corev1.Pod) {
		setTerminated(pod, corev1.ContainerStateTerminated{ExitCode: r.exitCodeOnSIGTERM()})
		podstatus.MarkStorageExceeded(pod)
	})
	r.confirmDeletion(ctx)
}

func (r *rank) recordStorageEviction() {
	r.create(actorKubelet, key{resource: events, name: r.pod.Name}, podstatus.StorageEvictionEvent(r.pod, metav1.Now()))
}
