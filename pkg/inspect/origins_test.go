package inspect

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/test/builders"
)

const runtimePatchesYAML = `
- manager: example.com/first
  trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {
    nodeSelector: {pool: a}, tolerations: [{key: gpu, operator: Exists, effect: NoSchedule}],
    containers: [{name: node, env: [{name: SHARED, value: first}]}]}}}}}]}}}
- manager: example.com/second
  trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {
    nodeSelector: {pool: b}}}}}}]}}}
`

func TestOrigins(t *testing.T) {
	spec := builders.TorchSpec()
	node := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0]
	node.Image, node.Args = "runtime:1", []string{"--epochs=1", "--verbose"}
	node.Env = []corev1.EnvVar{{Name: "KEPT", Value: "1"}, {Name: "SHARED", Value: "runtime"}, {Name: "PET_NNODES", Value: "7"},
		{Name: "TOKEN", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{Key: "token"}}}}
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{
		PodGroupPolicySource: trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}},
	}
	job := builders.TrainJob("bert", builders.Trainer(trainer.Trainer{
		Image: ptr.To("job:1"), NumNodes: ptr.To[int32](3), Env: []corev1.EnvVar{{Name: "MINE", Value: "x"}},
	}))
	if err := yaml.UnmarshalStrict([]byte(runtimePatchesYAML), &job.Spec.RuntimePatches); err != nil {
		t.Fatal(err)
	}
	all, err := Origins(job, render.Runtime{Kind: "ClusterTrainingRuntime", Name: "torch", Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]Origin{}
	for _, o := range all {
		key := o.Type + " " + o.Name
		if o.Container != "" && o.Container != "node" {
			continue
		}
		if _, duplicate := got[key]; duplicate {
			t.Errorf("duplicate setting %s", key)
		}
		got[key] = o
	}
	for key, want := range map[string]Origin{
		"image ":                              {Value: "job:1", Source: "TrainJob"},
		"pods ":                               {Value: "3", Source: "TrainJob"},
		"arg 1":                               {Value: "--verbose", Source: "runtime torch"},
		"env KEPT":                            {Value: "1", Source: "runtime torch"},
		"env SHARED":                          {Value: "first", Source: "patch example.com/first"},
		"env MINE":                            {Value: "x", Source: "TrainJob"},
		"env PET_NNODES":                      {Value: "3", Source: "framework"},
		"env TOKEN":                           {Value: `{"secretKeyRef":{"key":"token"}}`, Source: "runtime torch"},
		"port 29500/TCP":                      {Source: "framework"},
		"nodeSelector pool":                   {Value: "b", Source: "patch example.com/second"},
		"toleration gpu:NoSchedule":           {Value: `{"key":"gpu","operator":"Exists","effect":"NoSchedule"}`, Source: "patch example.com/first"},
		"label scheduling.x-k8s.io/pod-group": {Value: "bert", Source: "podGroupPolicy"},
	} {
		found, ok := got[key]
		if !ok || found.Source != want.Source || (want.Value != "" && found.Value != want.Value) {
			t.Errorf("%s: got %+v, want %q from %s", key, found, want.Value, want.Source)
		}
	}
}

func TestOriginsWithOverrides(t *testing.T) {
	spec := builders.PlainSpec()
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Args = []string{"a", "b", "c"}
	all, err := Origins(builders.TrainJob("bert", builders.Trainer(trainer.Trainer{Args: []string{"only"}})), render.Runtime{Name: "plain", Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	var args []Origin
	for _, o := range all {
		if o.Type == "arg" {
			args = append(args, o)
		}
	}
	if len(args) != 1 || args[0].Value != "only" || args[0].Source != "TrainJob" {
		t.Errorf("got args %+v, want a single argument from the TrainJob", args)
	}
}

func TestOriginsRenderError(t *testing.T) {
	if all, err := Origins(builders.TrainJob("bert"), render.Runtime{Name: "empty"}); err == nil {
		t.Errorf("got %+v, want an error for a runtime without replicated jobs", all)
	}
}
