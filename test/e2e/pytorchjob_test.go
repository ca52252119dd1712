//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/pytorchjob"
	"github.com/trainjob/controller/test/e2e/testbed"
)

// testConvertedPyTorchJobs converts PyTorchJobs, and verifies that every rank trains with the right world size.
func testConvertedPyTorchJobs(t *testing.T) {
	script, err := os.ReadFile("testdata/pytorchjob.py")
	if err != nil {
		t.Fatal(err)
	}
	python := []string{"python", "-c", string(script)}
	torchrun := slices.Concat([]string{"torchrun", "--no-python"}, python)
	for _, tc := range []struct {
		name    string
		command []string
		// spec is the PyTorchJob's spec, in which %[1]s stands for the pod spec.
		spec      string
		worldSize int
	}{{
		name:      "Python",
		command:   python,
		spec:      `pytorchReplicaSpecs: {Master: {template: {spec: %[1]s}}, Worker: {replicas: 2, template: {spec: %[1]s}}}`,
		worldSize: 3,
	}, {
		name:      "Torchrun",
		command:   torchrun,
		spec:      `nprocPerNode: "2", pytorchReplicaSpecs: {Master: {template: {spec: %[1]s}}, Worker: {template: {spec: %[1]s}}}`,
		worldSize: 4,
	}, {
		name:    "Elastic",
		command: torchrun,
		spec: `elasticPolicy: {minReplicas: 2, maxReplicas: 3, rdzvBackend: etcd, rdzvConf: [{key: last_call_timeout, value: "1"}]}, ` +
			`pytorchReplicaSpecs: {Worker: {replicas: 2, template: {spec: %[1]s}}}`,
		worldSize: 2,
	}, {
		name:    "DifferentTemplates",
		command: python,
		spec: `pytorchReplicaSpecs: {Master: {template: {metadata: {labels: {role: master}}, spec: %[1]s}}, ` +
			`Worker: {replicas: 2, template: {spec: %[1]s}}}`,
		worldSize: 3,
	}} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			_, example := testbed.Example("torch")
			tr := newTrainingWithSpec(t, "a converted PyTorchJob", nil, example)
			pod := *example.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.DeepCopy()
			pod.Containers[0].Name, pod.Containers[0].Command = "pytorch", tc.command
			tr.submitPyTorchJob(tc.spec, pod)

			tr.waitForState(trainer.TrainJobComplete, trainingTimeout)
			for rank := range tc.worldSize {
				tr.waitForLine(fmt.Sprintf("rank %d of %d learned 3.0", rank, tc.worldSize))
			}
			tr.checkRestarts(0)
		})
	}
}

// submitPyTorchJob converts a PyTorchJob and creates the result. In spec, %[1]s stands for the pod spec.
func (tr *training) submitPyTorchJob(spec string, pod corev1.PodSpec) {
	t := tr.t
	t.Helper()
	podJSON, err := json.Marshal(pod)
	if err != nil {
		t.Fatal(err)
	}
	data, err := yaml.YAMLToJSON(fmt.Appendf(nil, `{apiVersion: kubeflow.org/v1, kind: PyTorchJob, metadata: {name: %s}, spec: {%s}}`,
		tr.job, fmt.Sprintf(spec, podJSON)))
	if err != nil {
		t.Fatal(err)
	}
	result, err := pytorchjob.PyTorchJob(data, pytorchjob.Options{})
	if err != nil {
		t.Fatal(err)
	}
	client := env.Trainer.TrainerV1alpha1()
	if _, err := client.TrainingRuntimes(tr.namespace).Create(t.Context(), result.Runtime, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.TrainJobs(tr.namespace).Create(t.Context(), result.Job, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}
