package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/hack/demo/story"
	"github.com/trainjob/controller/test/util/harness"
)

// The manifests of the steps in this file, relative to the repository root.
const (
	checkedManifest = "hack/demo/checked.yaml"
	endlessManifest = "hack/demo/endless.yaml"
)

// showEnvInjection shows that an init container gets the environment variables of torchrun.
func showEnvInjection(ctx context.Context, demo *story.Demo) error {
	story.Heading("Another runtime uses envInjection, so that an init container can test the pods together")
	if err := demo.Shell(ctx, "grep -A 1 envInjection "+checkedManifest); err != nil {
		return err
	}
	if err := demo.Shell(ctx, "kubectl apply -f "+checkedManifest); err != nil {
		return err
	}
	pods, err := waitForPods(ctx, demo, "checked", 2)
	if err != nil {
		return err
	}

	pod := pods[1]
	isMasterAddress := func(v corev1.EnvVar) bool { return v.Name == "PET_MASTER_ADDR" }
	if !slices.ContainsFunc(pod.Spec.InitContainers[0].Env, isMasterAddress) {
		return fmt.Errorf("the init container of pod %s has no PET_MASTER_ADDR", pod.Name)
	}

	return demo.Shell(ctx, "kubectl set env pod/"+pod.Name+" --containers network-check --list --resolve")
}

// showDeadline shows that a deadline fails a TrainJob and deletes its pods.
func showDeadline(ctx context.Context, demo *story.Demo) error {
	story.Heading("A TrainJob that never finishes has a deadline of 5 seconds")
	if err := demo.Shell(ctx, "kubectl apply -f "+endlessManifest); err != nil {
		return err
	}
	hasFailed := func(status *trainer.TrainJobStatus) bool { return status.State == trainer.TrainJobFailed }
	job, err := demo.Follow(ctx, "endless", hasFailed)
	if err != nil {
		return err
	}
	if job.Status.Reason != trainer.ReasonDeadlineExceeded {
		return fmt.Errorf("the TrainJob failed with the reason %s, want %s", job.Status.Reason, trainer.ReasonDeadlineExceeded)
	}

	if _, err := waitForPods(ctx, demo, "endless", 0); err != nil {
		return err
	}
	demo.Printf("The TrainJob has no pods left")

	return nil
}

// waitForPods waits until a TrainJob has exactly count pods, and returns them.
func waitForPods(ctx context.Context, demo *story.Demo, trainJob string, count int) ([]corev1.Pod, error) {
	options := metav1.ListOptions{LabelSelector: jobset.JobSetNameKey + "=" + trainJob}
	var pods []corev1.Pod
	err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, story.Timeout, true, func(ctx context.Context) (bool, error) {
		list, err := demo.Env.Core.CoreV1().Pods(story.Namespace).List(ctx, options)
		if err != nil {
			return false, err
		}
		pods = list.Items

		return len(pods) == count, nil
	})
	if err != nil {
		return nil, fmt.Errorf("TrainJob %s has %d pods, want %d: %w", trainJob, len(pods), count, err)
	}

	return pods, nil
}

// deleteExamples returns the arguments of kubectl that delete the objects of these steps.
func deleteExamples(cascadeFlag string) []string {
	return []string{
		"delete", "--ignore-not-found", cascadeFlag,
		"--filename", filepath.Join(harness.SourceDir(), checkedManifest),
		"--filename", filepath.Join(harness.SourceDir(), endlessManifest),
	}
}
