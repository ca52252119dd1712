// Package liveruntime reads runtimes for the webhook and the snapshot controller, whose caches can be behind.
package liveruntime

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Get reads a TrainJob's TrainingRuntime or ClusterTrainingRuntime from the API server.
// It returns nil if the runtime does not exist, and any other API error unchanged. The caller must
// check undecodable.Err.
func Get(
	ctx context.Context, client trainerclient.TrainerV1alpha1Interface, job *trainer.TrainJob,
) (*runtimesnapshot.Runtime, error) {
	name := job.Spec.RuntimeRef.Name

	if trainjob.RuntimeKind(job).Kind == trainer.TrainingRuntimeKind {
		runtime, err := client.TrainingRuntimes(job.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return nil, ignoreNotFound(err)
		}

		return runtimesnapshot.FromTrainingRuntime(runtime), nil
	}

	runtime, err := client.ClusterTrainingRuntimes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, ignoreNotFound(err)
	}

	return runtimesnapshot.FromClusterTrainingRuntime(runtime), nil
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
