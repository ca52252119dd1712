package main

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/hack/demo/story"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/podstatus"
)

// simulatedTraining implements story.Training with pods that run until the demo releases them.
type simulatedTraining struct{ *story.Demo }

func (s simulatedTraining) Submit(ctx context.Context) error {
	return s.Shell(ctx, "kubectl apply -f hack/demo/digits.yaml")
}

func (simulatedTraining) WaitForProgress(context.Context) error { return nil }

func (simulatedTraining) CopyResults(context.Context) error { return nil }

// BreakGPU writes the status that a kubelet would report.
func (s simulatedTraining) BreakGPU(ctx context.Context, pod *corev1.Pod) error {
	pod = pod.DeepCopy()
	pod.ResourceVersion = ""
	state := corev1.ContainerStateTerminated{ExitCode: 1, Message: "RuntimeError: CUDA error: uncorrectable ECC error encountered"}
	podstatus.Exit(pod, pod.Spec.Containers[0].Name, state, metav1.Now())
	podstatus.Finish(pod, metav1.Now())

	_, err := s.Env.Core.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})

	return err
}

func (s simulatedTraining) Finish(ctx context.Context) error {
	story.Heading("The training finishes")
	out, err := s.Env.TryKubectl(ctx, "annotate", "pods", "--selector", story.PodSelector, "--field-selector=status.phase=Running",
		cluster.HoldAnnotation+"-")
	if err != nil {
		return fmt.Errorf("failed to release the pods: %w: %s", err, out)
	}

	return nil
}
