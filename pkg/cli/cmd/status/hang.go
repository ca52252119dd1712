package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/samples"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// hangCheckTimeout is how long the status command waits for the diagnosis of a hang.
const hangCheckTimeout = 2 * time.Second

// findHang asks one running pod for the worker hook's diagnosis of a hang, and returns "" if there
// is none. It returns an error if the user lacks the permission, or if the pod takes longer than
// hangCheckTimeout.
func findHang(ctx context.Context, c *cluster.Client, objects *inspect.Objects) (string, error) {
	pods := inspect.LatestPods(objects.Pods)
	i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool {
		return cluster.HasWorkerHook(pod) && pod.DeletionTimestamp == nil && cluster.GetContainerStatus(pod, trainer.ContainerNode).State.Running != nil
	})
	if i < 0 || objects.TrainJob.Status.State != trainer.TrainJobRunning {
		return "", nil
	}

	deadline := time.Now().Add(hangCheckTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	// Take one sample, and do not wait for a worker that is itself the one that hangs.
	workers, err := c.RunSampler(ctx, pods[i], "0", "0.5")
	if apierrors.IsForbidden(err) {
		return "", errors.New("permission to create pods/exec is required")
	}
	if err != nil && time.Now().After(deadline) { // The connection can time out just before the context does.
		return "", fmt.Errorf(`timed out after %s; "kubectl trainjob stacks %s %s" waits longer`, hangCheckTimeout, objects.TrainJob.Name, c.Scope())
	}

	return textutil.FirstLine(redact.Sanitize(samples.NewReport(workers).Hang)), nil
}
