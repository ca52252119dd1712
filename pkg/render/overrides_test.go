package render

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/randfill"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestTrainerOverrides(t *testing.T) {
	base := corev1.Container{Name: "node", Image: "runtime", Command: []string{"run"}, Args: []string{"--fast"}}
	cases := map[string]struct {
		trainer *trainer.Trainer
		want    corev1.Container
	}{
		"nil trainer":   {nil, base},
		"empty trainer": {&trainer.Trainer{}, base},
		"image": {
			&trainer.Trainer{Image: new("mine")},
			corev1.Container{Name: "node", Image: "mine", Command: []string{"run"}, Args: []string{"--fast"}},
		},
		"empty image is ignored": {&trainer.Trainer{Image: new("")}, base},
		"command": {
			&trainer.Trainer{Command: []string{"mine"}},
			corev1.Container{Name: "node", Image: "runtime", Command: []string{"mine"}, Args: []string{"--fast"}},
		},
		"args": {
			&trainer.Trainer{Args: []string{"mine"}},
			corev1.Container{Name: "node", Image: "runtime", Command: []string{"run"}, Args: []string{"mine"}},
		},
		"empty list clears args": {
			&trainer.Trainer{Args: []string{}},
			corev1.Container{Name: "node", Image: "runtime", Command: []string{"run"}, Args: []string{}},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			sidecar := corev1.Container{Name: "sidecar", Image: "runtime"}
			runtime := torchRuntime(withoutPolicy, func(spec *trainer.TrainingRuntimeSpec) {
				*trainerContainer(spec) = base
				getPodSpec(&spec.Template.Spec.ReplicatedJobs[0]).Containers = []corev1.Container{sidecar, base}
			})
			got := trainerPod(t, mustRender(t, trainJob(func(s *trainer.TrainJobSpec) { s.Trainer = tc.trainer }), runtime))
			if diff := cmp.Diff([]corev1.Container{sidecar, tc.want}, got.Containers); diff != "" {
				t.Errorf("unexpected containers (-want +got):\n%s", diff)
			}
		})
	}
}

func TestTrainerEnv(t *testing.T) {
	secret := &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{Key: "k", Optional: new(true)}}
	sources := []corev1.EnvVar{
		{Name: "FIELD", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"}}},
		{
			Name:      "RESOURCE",
			ValueFrom: &corev1.EnvVarSource{ResourceFieldRef: &corev1.ResourceFieldSelector{Resource: "limits.cpu", Divisor: resource.MustParse("1")}},
		},
		{Name: "CONFIG", ValueFrom: &corev1.EnvVarSource{ConfigMapKeyRef: &corev1.ConfigMapKeySelector{Key: "k"}}},
		{Name: "SECRET", ValueFrom: secret},
		{Name: "FILE", ValueFrom: &corev1.EnvVarSource{FileKeyRef: &corev1.FileKeySelector{VolumeName: "v", Path: "p", Key: "k"}}},
	}
	cases := map[string]struct{ runtime, trainer, want []corev1.EnvVar }{
		"appended to the runtime's env": {
			[]corev1.EnvVar{{Name: "B", Value: "1"}, {Name: "A", Value: "1"}}, []corev1.EnvVar{{Name: "0", Value: "2"}},
			[]corev1.EnvVar{{Name: "B", Value: "1"}, {Name: "A", Value: "1"}, {Name: "0", Value: "2"}}},
		"variable with the same name is replaced in place": {
			[]corev1.EnvVar{{Name: "B", Value: "1"}, {Name: "A", Value: "1"}}, []corev1.EnvVar{{Name: "B", ValueFrom: secret}},
			[]corev1.EnvVar{{Name: "B", ValueFrom: secret}, {Name: "A", Value: "1"}}},
		"value replaces valueFrom": {
			[]corev1.EnvVar{{Name: "A", ValueFrom: secret}}, []corev1.EnvVar{{Name: "A", Value: "2"}},
			[]corev1.EnvVar{{Name: "A", Value: "2"}}},
		"duplicate in the runtime is dropped": {
			[]corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B"}, {Name: "A", Value: "2"}}, []corev1.EnvVar{{Name: "A", Value: "3"}},
			[]corev1.EnvVar{{Name: "A", Value: "3"}, {Name: "B"}}},
		"all sources are preserved": {nil, sources, sources},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			runtime := torchRuntime(withoutPolicy, func(spec *trainer.TrainingRuntimeSpec) { trainerContainer(spec).Env = tc.runtime })
			got := trainerPod(t, mustRender(t, trainJob(withTrainer(trainer.Trainer{Env: tc.trainer})), runtime)).Containers[0].Env
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected env (-want +got):\n%s", diff)
			}
		})
	}
}

func TestInjectedEnvOrder(t *testing.T) {
	runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		trainerContainer(spec).Env = []corev1.EnvVar{{Name: "PET_MASTER_PORT", Value: "1"}, {Name: "A", Value: "runtime"}}
	})
	job := trainJob(withTrainer(trainer.Trainer{Env: []corev1.EnvVar{
		{Name: "RDZV", Value: "$(PET_MASTER_ADDR):$(PET_MASTER_PORT)"}, {Name: "PET_NNODES", Value: "9"},
	}}))
	want := []string{"PET_NNODES=2", "PET_NPROC_PER_NODE=1", "PET_NODE_RANK=", "PET_MASTER_ADDR=bert-node-0-0.bert",
		"PET_MASTER_PORT=29500", "A=runtime", "RDZV=$(PET_MASTER_ADDR):$(PET_MASTER_PORT)"}
	var got []string
	for _, env := range trainerPod(t, mustRender(t, job, runtime)).Containers[0].Env {
		got = append(got, env.Name+"="+env.Value)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected env (-want +got):\n%s", diff)
	}
}

func TestInitializers(t *testing.T) {
	fromSecret := func(name, prefix string) corev1.EnvFromSource {
		return corev1.EnvFromSource{Prefix: prefix, SecretRef: &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: name}}}
	}
	runtime := runtimeWithInitializers()
	dataset := &getPodSpec(&runtime.Spec.Template.Spec.ReplicatedJobs[0]).Containers[0]
	dataset.Env = []corev1.EnvVar{{Name: "CACHE", Value: "1"}, {Name: "STORAGE_URI", Value: "runtime"}}
	dataset.EnvFrom = []corev1.EnvFromSource{fromSecret("token", "HUB_"), fromSecret("other", "")}

	cases := map[string]struct {
		initializer *trainer.DatasetInitializer
		wantEnv     []corev1.EnvVar
		wantFrom    []corev1.EnvFromSource
	}{
		"nil initializer":   {nil, dataset.Env, dataset.EnvFrom},
		"empty initializer": {&trainer.DatasetInitializer{}, dataset.Env, dataset.EnvFrom},
		"storageUri comes first and overrides env": {
			&trainer.DatasetInitializer{
				StorageURI: new("hf://a/b"),
				Env:        []corev1.EnvVar{{Name: "STORAGE_URI", Value: "x"}, {Name: "NEW", Value: "$(STORAGE_URI)"}},
			},
			[]corev1.EnvVar{{Name: "STORAGE_URI", Value: "hf://a/b"}, {Name: "CACHE", Value: "1"}, {Name: "NEW", Value: "$(STORAGE_URI)"}}, dataset.EnvFrom},
		"STORAGE_URI in env without storageUri": {
			&trainer.DatasetInitializer{Env: []corev1.EnvVar{{Name: "STORAGE_URI", Value: "x"}}},
			[]corev1.EnvVar{{Name: "CACHE", Value: "1"}, {Name: "STORAGE_URI", Value: "x"}}, dataset.EnvFrom},
		"a Secret is added": {
			&trainer.DatasetInitializer{SecretRef: &corev1.LocalObjectReference{Name: "token"}},
			dataset.Env, []corev1.EnvFromSource{fromSecret("token", "HUB_"), fromSecret("other", ""), fromSecret("token", "")}},
		"an existing Secret is not duplicated": {
			&trainer.DatasetInitializer{SecretRef: &corev1.LocalObjectReference{Name: "other"}}, dataset.Env, dataset.EnvFrom},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := trainJob(func(s *trainer.TrainJobSpec) { s.Initializer = &trainer.Initializer{Dataset: tc.initializer} })
			got := getPodSpec(&mustRender(t, job, runtime).JobSet.Spec.ReplicatedJobs[0]).Containers[0]
			if diff := cmp.Diff(tc.wantEnv, got.Env); diff != "" {
				t.Errorf("unexpected env (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.wantFrom, got.EnvFrom); diff != "" {
				t.Errorf("unexpected envFrom (-want +got):\n%s", diff)
			}
		})
	}
}

func TestResourcesPerNode(t *testing.T) {
	list := func(pairs ...string) corev1.ResourceList {
		l := corev1.ResourceList{}
		for i := 0; i < len(pairs); i += 2 {
			l[corev1.ResourceName(pairs[i])] = resource.MustParse(pairs[i+1])
		}
		return l
	}
	type req = corev1.ResourceRequirements
	cases := map[string]struct {
		base      req
		overrides *req
		want      req
	}{
		"no override": {req{Limits: list("cpu", "2")}, nil, req{Limits: list("cpu", "2")}},
		"no resources in the runtime": {
			req{},
			&req{Limits: list("cpu", "2"), Requests: list("cpu", "1")},
			req{Limits: list("cpu", "2"), Requests: list("cpu", "1")},
		},
		"memory override preserves GPUs": {
			req{Limits: list("nvidia.com/gpu", "4")},
			&req{Requests: list("memory", "8Gi")},
			req{Limits: list("nvidia.com/gpu", "4"), Requests: list("memory", "8Gi")},
		},
		"a higher limit preserves the request": {
			req{Limits: list("cpu", "2"), Requests: list("cpu", "1")},
			&req{Limits: list("cpu", "4")},
			req{Limits: list("cpu", "4"), Requests: list("cpu", "1")},
		},
		"a limit below the request lowers the request": {
			req{Limits: list("cpu", "4"), Requests: list("cpu", "4")}, &req{Limits: list("cpu", "2")},
			req{Limits: list("cpu", "2"), Requests: list("cpu", "2")}},
		"a request above the limit raises the limit": {
			req{Limits: list("cpu", "4"), Requests: list("cpu", "4")}, &req{Requests: list("cpu", "8")},
			req{Limits: list("cpu", "8"), Requests: list("cpu", "8")}},
		"a request below the limit preserves the limit": {
			req{Limits: list("cpu", "4")}, &req{Requests: list("cpu", "2")},
			req{Limits: list("cpu", "4"), Requests: list("cpu", "2")}},
		"a CPU request does not add a limit": {req{}, &req{Requests: list("cpu", "2")}, req{Requests: list("cpu", "2")}},
		"a GPU request adds a limit": {
			req{}, &req{Requests: list("nvidia.com/gpu", "2")},
			req{Limits: list("nvidia.com/gpu", "2"), Requests: list("nvidia.com/gpu", "2")}},
		"a lower GPU request lowers the limit": {
			req{Limits: list("nvidia.com/gpu", "4")}, &req{Requests: list("nvidia.com/gpu", "2")},
			req{Limits: list("nvidia.com/gpu", "2"), Requests: list("nvidia.com/gpu", "2")}},
		"a higher GPU limit raises the request": {
			req{Limits: list("nvidia.com/gpu", "4"), Requests: list("nvidia.com/gpu", "4")}, &req{Limits: list("nvidia.com/gpu", "8")},
			req{Limits: list("nvidia.com/gpu", "8"), Requests: list("nvidia.com/gpu", "8")}},
		"explicit request and limit are kept": {
			req{}, &req{Limits: list("cpu", "1"), Requests: list("cpu", "2")}, req{Limits: list("cpu", "1"), Requests: list("cpu", "2")}},
		"claims are merged by name": {
			req{Claims: []corev1.ResourceClaim{{Name: "a"}, {Name: "b"}}}, &req{Claims: []corev1.ResourceClaim{{Name: "c"}, {Name: "a", Request: "r"}}},
			req{Claims: []corev1.ResourceClaim{{Name: "a", Request: "r"}, {Name: "b"}, {Name: "c"}}}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) { trainerContainer(spec).Resources = tc.base })
			got := trainerPod(t, mustRender(t, trainJob(withTrainer(trainer.Trainer{ResourcesPerNode: tc.overrides})), runtime)).Containers[0].Resources
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected resources (-want +got):\n%s", diff)
			}
		})
	}
}

func TestNumProcPerNodeUsesMergedResources(t *testing.T) {
	runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		trainerContainer(spec).Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("4")}
	})
	job := trainJob(withTrainer(trainer.Trainer{ResourcesPerNode: &corev1.ResourceRequirements{
		Requests: corev1.ResourceList{"memory": resource.MustParse("64Gi")},
	}}))
	got := trainerPod(t, mustRender(t, job, runtime)).Containers[0].Env[1]
	if diff := cmp.Diff(corev1.EnvVar{Name: "PET_NPROC_PER_NODE", Value: "auto"}, got); diff != "" {
		t.Errorf("unexpected env (-want +got):\n%s", diff)
	}
}

// A field of spec.trainer must not be ignored silently if the runtime has no trainer job.
func TestEveryTrainerFieldIsForbiddenWithoutTrainerJob(t *testing.T) {
	overrides := &trainer.Trainer{}
	randfill.NewWithSeed(1).NilChance(0).NumElements(1, 1).Funcs(func(s *string, _ randfill.Continue) { *s = "value" }).Fill(overrides)
	errs := forbidTrainerOverrides(&jobset.JobSetSpec{}, overrides)

	for f := range reflect.TypeFor[trainer.Trainer]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		isForbidden := slices.ContainsFunc(errs, func(err *field.Error) bool { return err.Field == "spec.trainer."+name })
		if !isForbidden && name != "numNodes" { // numNodes does not configure the container.
			t.Errorf("spec.trainer.%s is ignored: add it to forbidTrainerOverrides", name)
		}
	}
}
