package controller

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	group = "slurm.example.com"
	// pollTimeout exceeds the maximum retry interval of one minute, with a margin for busy machines.
	pollTimeout = 2 * time.Minute
)

// externalKindsFlag lists the external runtime kinds for the controller. GoneRuntime is never installed.
const externalKindsFlag = "--external-runtime-kinds=SlurmRuntime.slurm.example.com,ClusterSlurmRuntime.slurm.example.com," +
	"LateRuntime.late.example.com,GoneRuntime.gone.example.com"

var startSlurmController = sync.OnceValue(func() error {
	binary, err := harness.BuildBinary(context.Background(), "./artifacts/examples/slurm", false)
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, "--kubeconfig", env.Cluster.Kubeconfig())
	cmd.Stderr = os.Stderr
	return cluster.StartChild(cmd)
})

// setUpSlurmNamespace is like setUpWithoutRuntime, but enables the external runtime kinds and ensures that the SlurmRuntime
// controller is running. That controller exits with the test process.
func setUpSlurmNamespace(t *testing.T) (*harness.Env, string) {
	t.Helper()
	if err := startSlurmController(); err != nil {
		t.Fatal(err)
	}
	return setUpWithoutRuntime(t, externalKindsFlag)
}

// runtimeClient returns a client for an external runtime resource. An empty namespace means cluster scope.
func runtimeClient(resource, namespace string) dynamic.ResourceInterface {
	client := env.Dynamic.Resource(schema.GroupVersionResource{Group: group, Version: "v1", Resource: resource})
	if namespace == "" {
		return client
	}
	return client.Namespace(namespace)
}

// createFromYAML creates an object from a YAML document.
func createFromYAML(t *testing.T, client dynamic.ResourceInterface, document string) *unstructured.Unstructured {
	t.Helper()
	created, err := client.Create(t.Context(), parseYAML(t, document), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return created
}

// parseYAML decodes YAML like an unstructured client does, preserving integers.
func parseYAML(t *testing.T, document string) *unstructured.Unstructured {
	t.Helper()
	raw, err := yaml.YAMLToJSONStrict([]byte(document))
	if err != nil {
		t.Fatalf("failed to parse YAML: %v\n%s", err, document)
	}
	object := map[string]any{}
	if err := utiljson.Unmarshal(raw, &object); err != nil {
		t.Fatal(err)
	}
	return &unstructured.Unstructured{Object: object}
}

func newJob(namespace, name, kind string, opts ...builders.TrainJobOption) *trainer.TrainJob {
	job := builders.TrainJob(name, append([]builders.TrainJobOption{builders.ExternalRuntime(group, kind, "big")}, opts...)...)
	job.Namespace = namespace
	return job
}

const slurmRuntime = `
apiVersion: slurm.example.com/v1
kind: SlurmRuntime
metadata: {name: big}
spec: {image: "slurm:1", command: [srun, train], nodes: 2}
`

// getBatchJob returns the Job that the SlurmRuntime controller created for a TrainJob, or nil.
func getBatchJob(t *testing.T, namespace, name string) *batchv1.Job {
	t.Helper()
	job, err := env.Core.BatchV1().Jobs(namespace).Get(t.Context(), name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	return job
}

// setPodPhase simulates the kubelet. It waits until a TrainJob has the given number of pods and sets their
// phase.
func setPodPhase(t *testing.T, namespace, name string, phase corev1.PodPhase, pods int) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		list, err := env.Core.CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{LabelSelector: "slurm.example.com/trainjob=" + name})
		if err != nil {
			return err.Error()
		}
		done := 0
		for _, pod := range list.Items {
			if pod.DeletionTimestamp != nil {
				continue
			}
			pod.Status.Phase = phase
			ready := corev1.ConditionFalse
			if phase == corev1.PodRunning {
				ready = corev1.ConditionTrue
			}
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}
			if _, err := env.Core.CoreV1().Pods(namespace).UpdateStatus(t.Context(), &pod, metav1.UpdateOptions{}); err != nil {
				return err.Error()
			}
			done++
		}
		if done != pods {
			return fmt.Sprintf("TrainJob %s has %d pods, want %d", name, done, pods)
		}
		return ""
	})
}

// waitForCleanup waits until a TrainJob and the external controller's Job are deleted.
func waitForCleanup(t *testing.T, namespace, name string) {
	t.Helper()
	env.WaitForDeleted(t, namespace, name)
	harness.Eventually(t, pollTimeout, func() string {
		if getBatchJob(t, namespace, name) != nil {
			return "the external controller's Job still exists"
		}
		return ""
	})
}
