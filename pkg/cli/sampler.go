package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/stacks"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
	"github.com/trainjob/controller/pkg/workerhook"
)

func hasWorkerHook(pod *corev1.Pod) bool {
	node := framework.FindContainer(pod.Spec.Containers, trainer.ContainerNode)

	return node != nil && slices.ContainsFunc(node.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == workerhook.MountPath })
}

// runSampler runs the worker hook's sampler in a pod, with the given arguments.
func (c *cluster) runSampler(ctx context.Context, pod *corev1.Pod, args ...string) ([]stacks.Worker, error) {
	output, err := c.exec(ctx, pod.Name, append([]string{"python3", "-S", workerhook.Sampler}, args...))
	if err != nil {
		return nil, err
	}

	var workers []stacks.Worker
	if err := json.Unmarshal(output, &workers); err != nil {
		return nil, fmt.Errorf("invalid response: %w", err)
	}
	if len(workers) == 0 {
		return nil, errors.New("no workers: torchrun has not started them yet, or the command does not use torchrun")
	}

	for i := range workers {
		workers[i].Node = pod.Spec.NodeName
	}

	return workers, nil
}

// hangCheckTimeout is how long the status command waits for the diagnosis of a hang.
const hangCheckTimeout = 2 * time.Second

// findHang asks one running pod for the worker hook's diagnosis of a hang, and returns "" if there is none. It returns an error
// if the user lacks the permission, or if the pod takes longer than hangCheckTimeout.
func (c *cluster) findHang(ctx context.Context, objects *inspect.Objects) (string, error) {
	pods := inspect.LatestPods(objects.Pods)
	i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool {
		return hasWorkerHook(pod) && pod.DeletionTimestamp == nil && getContainerStatus(pod, trainer.ContainerNode).State.Running != nil
	})
	if i < 0 || objects.Job.Status.State != trainer.TrainJobRunning {
		return "", nil
	}

	deadline := time.Now().Add(hangCheckTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	// Take one sample, and do not wait for a worker that is itself the one that hangs.
	workers, err := c.runSampler(ctx, pods[i], "0", "0.5")
	if apierrors.IsForbidden(err) {
		return "", errors.New("permission to create pods/exec is required")
	}
	if err != nil && time.Now().After(deadline) { // The connection can time out just before the context does.
		return "", fmt.Errorf(`timed out after %s; "kubectl trainjob stacks %s %s" waits longer`, hangCheckTimeout, objects.Job.Name, c.scope())
	}

	return textutil.FirstLine(redact.Sanitize(stacks.NewReport(workers).Hang)), nil
}
