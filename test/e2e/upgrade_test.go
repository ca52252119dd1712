//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/trainerv23"
)

// Until a release exists, the previous release is this source under another image tag.
func TestUpgradeAndRollback(t *testing.T) {
	skipIfShort(t)
	restoreOnCleanup(t, func(ctx context.Context) error { return testbed.Deploy(ctx, env, testbed.DeployDir()) })
	rollOut := func(dir string) {
		t.Helper()
		if err := testbed.Deploy(t.Context(), env, dir); err != nil {
			t.Fatal(err)
		}
	}
	rollOut(previousReleaseDir())
	var before []string
	var generation int64
	waiting := given(t, "a suspended TrainJob created under the previous release", torchRuntime(), withTwoProcs("-steps=10"), builders.Suspend(true))
	given(t, "a long-running TrainJob", torchRuntime(), withTwoProcs("-steps=1000000")).
		when("it is running", expectRunning).
		when("the controller is upgraded, rolled back, and upgraded again", func(s *scenario) {
			before, generation = s.uids(), env.GetJobSet(s.t, s.namespace, s.job).Generation
			for _, dir := range []string{testbed.DeployDir(), previousReleaseDir(), testbed.DeployDir()} {
				rollOut(dir)
			}
		}).
		then("its pods and its JobSet are unchanged", func(s *scenario) {
			if diff := cmp.Diff(before, s.uids()); diff != "" {
				s.t.Errorf("unexpected change in pods (-before +after):\n%s", diff)
			}
			if now := env.GetJobSet(s.t, s.namespace, s.job).Generation; now != generation {
				s.t.Errorf("JobSet generation is %d, want %d", now, generation)
			}
		}).
		then("training continues without a restart", expectUninterrupted).
		when("it is suspended", suspend).
		then("the upgraded controller deletes its pods", expectNoPods)
	waiting.
		when("the suspended TrainJob is resumed", resume).
		then("it completes", expectComplete).
		then("it ran all steps", expectTrainingRuns(1, 4, 10))
}

// useFakeTrainer modifies a test fixture so that its pods run the fake trainer indefinitely.
func useFakeTrainer(object *unstructured.Unstructured) {
	data, err := json.Marshal(object)
	if err != nil {
		panic(err)
	}
	text := strings.ReplaceAll(string(data), `"image":"torch:test"`, `"image":"`+trainerImage+`","args":["-steps=1000000"]`)
	text = strings.ReplaceAll(text, "image: torch:test", "image: "+trainerImage)
	if err := json.Unmarshal([]byte(text), object); err != nil {
		panic(err)
	}
}

// TestMigrationFromTrainer verifies that the controller adopts TrainJobs from Kubeflow Trainer v2.3 without restarting their pods.
func TestMigrationFromTrainer(t *testing.T) {
	s := &scenario{t: t, namespace: env.Namespace(t), job: trainerv23.RunningJobName}
	t.Cleanup(s.dumpOnFailure)
	env.Kubectl(t, "-n", harness.SystemNamespace, "scale", "deployment/"+deployment, "--replicas=0")
	env.Kubectl(t, "delete", "-k", filepath.Join(harness.SourceDir(), "artifacts", "webhook"))
	t.Cleanup(func() { // Restore the controller for later tests.
		if out, err := env.TryKubectl(context.Background(), "apply", "-k", testbed.DeployDir()); err != nil {
			t.Logf("%v\n%s", err, out)
		}
	})
	harness.Eventually(t, defaultTimeout, func() string { // A terminating replica may still reconcile.
		return env.Kubectl(t, "-n", harness.SystemNamespace, "get", "pods", "-l", "app.kubernetes.io/name="+deployment, "-o", "name")
	})
	if err := trainerv23.CreateRuntimes(t.Context(), env.Dynamic, s.namespace); err != nil {
		t.Fatal(err)
	}
	for _, job := range []string{trainerv23.RunningJobName, trainerv23.QueuedJobName} {
		if err := trainerv23.Create(t.Context(), env.Dynamic, s.namespace, job, trainerv23.Options{MutateFunc: useFakeTrainer}); err != nil {
			t.Fatal(err)
		}
	}
	t.Log("given a running and a suspended TrainJob from Trainer v2.3")
	harness.Eventually(t, defaultTimeout, func() string {
		for _, pod := range s.pods() {
			if pod.Status.Phase != "Running" {
				return fmt.Sprintf("pod %s is %s", pod.Name, pod.Status.Phase)
			}
		}
		if n := len(s.pods()); n != 2 {
			return fmt.Sprintf("got %d pods, want 2", n)
		}
		return ""
	})
	before := s.uids()
	t.Log("when this controller is deployed")
	env.Kubectl(t, "apply", "-k", testbed.DeployDir())
	waitForReplicas(t)
	expectRunning(s)
	env.WaitForSnapshot(t, s.getJob())
	if diff := cmp.Diff(before, s.uids()); diff != "" {
		t.Errorf("unexpected change in pods (-before +after):\n%s", diff)
	}
	for _, pod := range s.pods() {
		for _, status := range pod.Status.ContainerStatuses {
			if status.RestartCount != 0 {
				t.Errorf("pod %s was restarted", pod.Name)
			}
		}
	}
	t.Log("then the suspended TrainJob can be resumed, and deleting both TrainJobs deletes their pods")
	queued := &scenario{t: t, namespace: s.namespace, job: trainerv23.QueuedJobName}
	resume(queued)
	harness.Eventually(t, defaultTimeout, func() string {
		js := env.GetJobSet(t, s.namespace, trainerv23.QueuedJobName)
		if js == nil || js.Spec.Suspend == nil || *js.Spec.Suspend {
			return "the JobSet is suspended"
		}
		return ""
	})
	for _, job := range []string{trainerv23.RunningJobName, trainerv23.QueuedJobName} {
		if err := env.Trainer.TrainerV1alpha1().TrainJobs(s.namespace).Delete(t.Context(), job, metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	expectNoPods(s)
}
