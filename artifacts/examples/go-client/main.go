// Command go-client submits a TrainJob with the generated clientset, and waits until it finishes.
// It uses the context and namespace of kubectl, and exits with code 1 unless the TrainJob completes.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/clientcmd"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
)

const script = `import torch.distributed as dist
dist.init_process_group("gloo")
print("rank", dist.get_rank(), "of", dist.get_world_size())`

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	kubeconfig := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil)
	config, err := kubeconfig.ClientConfig()
	if err != nil {
		return err
	}
	namespace, _, err := kubeconfig.Namespace()
	if err != nil {
		return err
	}
	client, err := versioned.NewForConfig(config)
	if err != nil {
		return err
	}
	trainJobs := client.TrainerV1alpha1().TrainJobs(namespace)

	job, err := trainJobs.Create(ctx, &trainer.TrainJob{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "hello-"},
		Spec: trainer.TrainJobSpec{
			RuntimeRef: trainer.RuntimeRef{Name: "torch-distributed"},
			Trainer: &trainer.Trainer{
				NumNodes: new(int32(2)),
				Command:  []string{"torchrun", "--no-python", "python", "-c", script},
			},
			// The deadline also ends the wait below if the pods never start.
			ActiveDeadlineSeconds: new(int64(3600)),
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("failed to create the TrainJob: %w", err)
	}
	fmt.Printf("Created TrainJob %s\n", job.Name)

	// To follow many TrainJobs, use an informer instead of polling.
	return wait.PollUntilContextCancel(ctx, 2*time.Second, true, func(ctx context.Context) (bool, error) {
		current, err := trainJobs.Get(ctx, job.Name, metav1.GetOptions{})
		if err != nil {
			return false, err
		}

		conditions := current.Status.Conditions
		if meta.IsStatusConditionTrue(conditions, trainer.TrainJobFailed) {
			return false, fmt.Errorf("TrainJob %s failed: %s", job.Name, current.Status.Message)
		}
		if meta.IsStatusConditionTrue(conditions, trainer.TrainJobComplete) {
			fmt.Printf("TrainJob %s is complete\n", job.Name)
			return true, nil
		}
		return false, nil
	})
}
