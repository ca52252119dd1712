// Package story has the steps that the demos with simulated and with real nodes share. Each step prints what it does, and
// returns an error unless the TrainJob behaves as described.
package story

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// The names of the demo's objects.
const (
	Namespace = metav1.NamespaceDefault
	TrainJob  = "digits"
	Runtime   = "torch-distributed"
)

const brokenImage = "registry.example.com/broken"

// Training is the part of the story that differs between simulated and real nodes.
type Training interface {
	// Submit creates the TrainJob, with two pods and a TTL.
	Submit(ctx context.Context) error
	// WaitForProgress returns once the current attempt has trained.
	WaitForProgress(ctx context.Context) error
	// BreakGPU makes the pod with index 1 fail with an uncorrectable ECC error.
	BreakGPU(ctx context.Context, pod *corev1.Pod) error
	// Finish lets the training succeed.
	Finish(ctx context.Context) error
	// CopyResults copies the model of the finished TrainJob, if it has one.
	CopyResults(ctx context.Context) error
}

// Run follows one TrainJob from its submission to its deletion. It restores the runtime and the nodes before it returns.
func (d *Demo) Run(ctx context.Context, training Training) (err error) {
	Heading("A user submits a TrainJob")
	if err := training.Submit(ctx); err != nil {
		return err
	}
	pods, err := d.waitForTraining(ctx, training, 1)
	if err != nil {
		return err
	}
	image := pods[0].Spec.Containers[0].Image

	Heading("An administrator changes the runtime's image to %s", brokenImage)
	edit := fmt.Sprintf("kubectl patch clustertrainingruntime %s --type json \\\n    --patch '%s'", Runtime, imagePatch(brokenImage))
	if err := d.Shell(ctx, edit); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.restoreRuntimeImage(context.WithoutCancel(ctx), image)) }()

	pods, err = d.drain(ctx, training, pods[1].Spec.NodeName)
	if err != nil {
		return err
	}
	if got := pods[0].Spec.Containers[0].Image; got != image {
		return fmt.Errorf("got the image %s after the runtime was edited, want %s", got, image)
	}
	fmt.Printf("The new pods still use %s, from the TrainJob's snapshot of the runtime.\n", image)

	if err := d.breakNode(ctx, training, &pods[1]); err != nil {
		return err
	}

	return d.finish(ctx, training)
}

// imagePatch returns a JSON patch that sets the image of the runtime.
func imagePatch(image string) []byte {
	const path = "/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image"

	return fmt.Appendf(nil, `[{"op": "replace", "path": %q, "value": %q}]`, path, image)
}

func (d *Demo) restoreRuntimeImage(ctx context.Context, image string) error {
	patch := imagePatch(image)
	_, err := d.Env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Patch(ctx, Runtime, types.JSONPatchType, patch, metav1.PatchOptions{})

	return err
}

// drain returns the pods of the second attempt.
func (d *Demo) drain(ctx context.Context, training Training, node string) (_ []corev1.Pod, err error) {
	Heading("An administrator drains node %s", node)
	defer func() { err = errors.Join(err, d.Shell(context.WithoutCancel(ctx), "kubectl uncordon "+node)) }()

	if err := d.Shell(ctx, fmt.Sprintf("kubectl drain %s --delete-emptydir-data --pod-selector %s", node, PodSelector)); err != nil {
		return nil, err
	}

	return d.waitForTraining(ctx, training, 2)
}

func (d *Demo) breakNode(ctx context.Context, training Training, victim *corev1.Pod) error {
	Heading("A GPU of node %s breaks (simulated)", victim.Spec.NodeName)
	if err := training.BreakGPU(ctx, victim); err != nil {
		return err
	}

	pods, err := d.waitForTraining(ctx, training, 3)
	if err != nil {
		return err
	}
	for _, pod := range pods {
		if pod.Spec.NodeName == victim.Spec.NodeName {
			return fmt.Errorf("pod %s returned to the broken node %s", pod.Name, pod.Spec.NodeName)
		}
	}

	return nil
}

func (d *Demo) finish(ctx context.Context, training Training) error {
	if err := training.Finish(ctx); err != nil {
		return err
	}
	isComplete := func(status *trainer.TrainJobStatus) bool { return status.State == trainer.TrainJobComplete }
	job, err := d.Follow(ctx, TrainJob, isComplete)
	if err != nil {
		return err
	}

	Heading("The user finds out what happened")
	if err := d.Shell(ctx, "kubectl trainjob status "+TrainJob); err != nil {
		return err
	}
	if err := training.CopyResults(ctx); err != nil {
		return err
	}

	Heading("The TTL of %d seconds expires", *job.Spec.TTLSecondsAfterFinished)
	never := func(*trainer.TrainJobStatus) bool { return false }
	if _, err := d.Follow(ctx, TrainJob, never); !apierrors.IsNotFound(err) {
		return err
	}

	return d.Shell(ctx, "kubectl get trainjobs")
}

// waitForTraining waits until an attempt trains without having used a retry, and returns its pods in the order of their indexes.
func (d *Demo) waitForTraining(ctx context.Context, training Training, attempt int32) ([]corev1.Pod, error) {
	job, err := d.Follow(ctx, TrainJob, func(status *trainer.TrainJobStatus) bool {
		return status.State == trainer.TrainJobRunning && status.Restarts == attempt-1
	})
	if err != nil {
		return nil, err
	}
	if recovery := job.Status.Recovery; recovery != nil && recovery.CountedFailures > 0 {
		return nil, fmt.Errorf("the TrainJob has used %d retries, want none", recovery.CountedFailures)
	}

	// A restart can be over before Follow reads the status, so print what the status has recorded.
	if attempt > 1 {
		d.Printf("All pods have restarted as attempt %d, without using a retry. Cause: %s", attempt, trainjob.DescribeFailure(job.Status.LastFailure))
	}

	selector := fmt.Sprintf("%s,%s=%d", PodSelector, trainer.LabelAttempt, attempt)
	pods, err := d.Env.Core.CoreV1().Pods(Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, err
	}
	if len(pods.Items) != 2 {
		return nil, fmt.Errorf("got %d pods in attempt %d, want 2", len(pods.Items), attempt)
	}
	d.Printf("Pod 0 is on node %s, and pod 1 on node %s", pods.Items[0].Spec.NodeName, pods.Items[1].Spec.NodeName)

	return pods.Items, training.WaitForProgress(ctx)
}
