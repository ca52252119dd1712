package render

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestPodSpecPatch(t *testing.T) {
	claim := func(name string, readOnly bool) corev1.VolumeSource {
		return corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name, ReadOnly: readOnly}}
	}
	container := func(c corev1.Container) corev1.PodSpec {
		c.Name, c.Image = "node", "runtime"
		return corev1.PodSpec{Containers: []corev1.Container{c}}
	}
	patch := func(p trainer.ContainerPatch) trainer.PodSpecPatch {
		p.Name = "node"
		return trainer.PodSpecPatch{Containers: []trainer.ContainerPatch{p}}
	}
	fromField := &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}
	fromKey := &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{Key: "token"}}
	gpu, spot := corev1.Toleration{Key: "gpu"}, corev1.Toleration{Key: "spot", TolerationSeconds: new(int64(5))}

	cases := map[string]struct {
		base  corev1.PodSpec
		patch trainer.PodSpecPatch
		want  corev1.PodSpec
	}{
		"node selectors are merged per key": {
			corev1.PodSpec{NodeSelector: map[string]string{"a": "1", "b": "1"}},
			trainer.PodSpecPatch{NodeSelector: map[string]string{"b": "2", "c": "2"}},
			corev1.PodSpec{NodeSelector: map[string]string{"a": "1", "b": "2", "c": "2"}}},
		"tolerations are combined without duplicates": {
			corev1.PodSpec{Tolerations: []corev1.Toleration{gpu, spot}},
			trainer.PodSpecPatch{Tolerations: []corev1.Toleration{*spot.DeepCopy(), {Key: "gpu", Operator: corev1.TolerationOpExists}}},
			corev1.PodSpec{Tolerations: []corev1.Toleration{spot, {Key: "gpu", Operator: corev1.TolerationOpExists}, gpu}}},
		"scheduling gates and pull secrets are merged by name": {
			corev1.PodSpec{SchedulingGates: []corev1.PodSchedulingGate{{Name: "a"}}, ImagePullSecrets: []corev1.LocalObjectReference{{Name: "a"}}},
			trainer.PodSpecPatch{
				SchedulingGates:  []corev1.PodSchedulingGate{{Name: "b"}, {Name: "a"}},
				ImagePullSecrets: []corev1.LocalObjectReference{{Name: "a"}, {Name: "b"}},
			},
			corev1.PodSpec{
				SchedulingGates:  []corev1.PodSchedulingGate{{Name: "b"}, {Name: "a"}},
				ImagePullSecrets: []corev1.LocalObjectReference{{Name: "a"}, {Name: "b"}},
			}},
		"serviceAccountName clears the deprecated serviceAccount field": {
			corev1.PodSpec{ServiceAccountName: "a", DeprecatedServiceAccount: "a"}, //nolint:staticcheck // A runtime can still set it.
			trainer.PodSpecPatch{ServiceAccountName: new("b")},
			corev1.PodSpec{ServiceAccountName: "b"}},
		"termination grace period is replaced": {
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(30))},
			trainer.PodSpecPatch{TerminationGracePeriodSeconds: new(int64(600))},
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(600))}},
		"termination grace period can be set to zero": {
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(30))},
			trainer.PodSpecPatch{TerminationGracePeriodSeconds: new(int64(0))},
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(0))}},
		"termination grace period is kept if unset": {
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(30))},
			trainer.PodSpecPatch{},
			corev1.PodSpec{TerminationGracePeriodSeconds: new(int64(30))}},
		"a security context is merged by field": {
			corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{
				RunAsUser:      new(int64(1)),
				SELinuxOptions: &corev1.SELinuxOptions{User: "u", Role: "r"},
			}},
			trainer.PodSpecPatch{
				SecurityContext: &corev1.PodSecurityContext{
					RunAsNonRoot:       new(true),
					SELinuxOptions:     &corev1.SELinuxOptions{Role: "s"},
					SupplementalGroups: []int64{},
				},
			},
			corev1.PodSpec{
				SecurityContext: &corev1.PodSecurityContext{
					RunAsUser:      new(int64(1)),
					RunAsNonRoot:   new(true),
					SELinuxOptions: &corev1.SELinuxOptions{User: "u", Role: "s"},
				},
			}},
		"a seccomp profile is replaced as a whole": {
			corev1.PodSpec{
				SecurityContext: &corev1.PodSecurityContext{
					SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeLocalhost, LocalhostProfile: new("p")},
				},
			},
			trainer.PodSpecPatch{SecurityContext: &corev1.PodSecurityContext{
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			}},
			corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			}}},
		"a security context is added": {
			corev1.PodSpec{},
			trainer.PodSpecPatch{SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true)}},
			corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true)}}},
		"affinity is merged by field": {
			corev1.PodSpec{
				Affinity: &corev1.Affinity{
					PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: "zone"}}},
				},
			},
			trainer.PodSpecPatch{
				Affinity: &corev1.Affinity{
					PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: "host"}}},
				},
			},
			corev1.PodSpec{Affinity: &corev1.Affinity{
				PodAffinity:     &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: "zone"}}},
				PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: "host"}}}}}},
		"a new claim name keeps readOnly": {
			corev1.PodSpec{Volumes: []corev1.Volume{{Name: "data", VolumeSource: claim("old", true)}, {Name: "other"}}},
			trainer.PodSpecPatch{Volumes: []corev1.Volume{
				{Name: "new", VolumeSource: claim("new", false)},
				{Name: "data", VolumeSource: claim("mine", false)},
			}},
			corev1.PodSpec{
				Volumes: []corev1.Volume{{Name: "new", VolumeSource: claim("new", false)}, {Name: "data", VolumeSource: claim("mine", true)}, {Name: "other"}},
			}},
		"a volume source is replaced": {
			corev1.PodSpec{Volumes: []corev1.Volume{{Name: "data", VolumeSource: claim("old", true)}}},
			trainer.PodSpecPatch{
				Volumes: []corev1.Volume{
					{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: new(resource.MustParse("1Gi"))}}},
				},
			},
			corev1.PodSpec{
				Volumes: []corev1.Volume{
					{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: new(resource.MustParse("1Gi"))}}},
				},
			}},
		"environment variables follow the patch's order, so that references expand": {
			container(corev1.Container{Env: []corev1.EnvVar{{Name: "OUT", Value: "/tmp"}, {Name: "B", Value: "1"}}}),
			patch(trainer.ContainerPatch{Env: []corev1.EnvVar{{Name: "RUN", Value: "7"}, {Name: "OUT", Value: "/data/$(RUN)"}}}),
			container(corev1.Container{Env: []corev1.EnvVar{{Name: "RUN", Value: "7"}, {Name: "OUT", Value: "/data/$(RUN)"}, {Name: "B", Value: "1"}}})},
		"the source of an environment variable is replaced": {
			container(corev1.Container{Env: []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", ValueFrom: fromField}, {Name: "C", ValueFrom: fromField}}}),
			patch(trainer.ContainerPatch{Env: []corev1.EnvVar{{Name: "A", ValueFrom: fromKey}, {Name: "B", Value: "2"}, {Name: "C", ValueFrom: fromKey}}}),
			container(corev1.Container{Env: []corev1.EnvVar{{Name: "A", ValueFrom: fromKey}, {Name: "B", Value: "2"}, {Name: "C", ValueFrom: fromKey}}})},
		"a repeated mount keeps readOnly and subPath": {
			container(corev1.Container{VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/a", SubPath: "x", ReadOnly: true}}}),
			patch(trainer.ContainerPatch{VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/a"}, {Name: "data", MountPath: "/b"}}}),
			container(corev1.Container{VolumeMounts: []corev1.VolumeMount{
				{Name: "data", MountPath: "/a", SubPath: "x", ReadOnly: true},
				{Name: "data", MountPath: "/b"},
			}})},
		"a container's security context is merged by field": {
			container(corev1.Container{
				SecurityContext: &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"A"}, Drop: []corev1.Capability{"D"}}},
			}),
			patch(trainer.ContainerPatch{
				SecurityContext: &corev1.SecurityContext{Privileged: new(false), Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"B"}}},
			}),
			container(corev1.Container{
				SecurityContext: &corev1.SecurityContext{
					Privileged:   new(false),
					Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"B"}, Drop: []corev1.Capability{"D"}},
				},
			})},
		"init containers keep their order": {
			corev1.PodSpec{InitContainers: []corev1.Container{{Name: "z"}, {Name: "a"}, {Name: "m"}}},
			trainer.PodSpecPatch{InitContainers: []trainer.ContainerPatch{{Name: "m", Env: []corev1.EnvVar{{Name: "A"}}}, {Name: "z"}}},
			corev1.PodSpec{InitContainers: []corev1.Container{{Name: "z"}, {Name: "a"}, {Name: "m", Env: []corev1.EnvVar{{Name: "A"}}}}}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if tc.base.Containers == nil {
				tc.base.Containers, tc.want.Containers = []corev1.Container{{Name: "node"}}, []corev1.Container{{Name: "node"}}
			}
			runtime := torchRuntime(withoutPolicy, func(spec *trainer.TrainingRuntimeSpec) {
				*getPodSpec(&spec.Template.Spec.ReplicatedJobs[0]) = tc.base
			})
			got := trainerPod(t, mustRender(t, trainJob(withPodSpecPatch(tc.patch)), runtime))
			if diff := cmp.Diff(&tc.want, got); diff != "" {
				t.Errorf("unexpected pod (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPatchOrder(t *testing.T) {
	pool := func(name string) func(*trainer.TrainJobSpec) {
		return withPodSpecPatch(trainer.PodSpecPatch{NodeSelector: map[string]string{"pool": name}})
	}
	for want, job := range map[string]*trainer.TrainJob{
		"b": trainJob(pool("a"), pool("b")),
		"a": trainJob(pool("b"), pool("a")),
	} {
		got := trainerPod(t, mustRender(t, job, torchRuntime())).NodeSelector
		if diff := cmp.Diff(map[string]string{"pool": want}, got); diff != "" {
			t.Errorf("unexpected node selector (-want +got):\n%s", diff)
		}
	}
}

func TestTrainerPatchPrecedence(t *testing.T) {
	job := trainJob(
		withPodSpecPatch(trainer.PodSpecPatch{Containers: []trainer.ContainerPatch{{Name: "node", Env: []corev1.EnvVar{{Name: "A", Value: "patch"}}}}}),
		withTrainer(trainer.Trainer{Env: []corev1.EnvVar{{Name: "A", Value: "trainer"}}}))
	got := trainerPod(t, mustRender(t, job, torchRuntime(withoutPolicy))).Containers[0].Env
	if diff := cmp.Diff([]corev1.EnvVar{{Name: "A", Value: "trainer"}}, got); diff != "" {
		t.Errorf("unexpected env (-want +got):\n%s", diff)
	}
}

func TestMetadataPatch(t *testing.T) {
	meta := func(name string) *metav1.ObjectMeta {
		return &metav1.ObjectMeta{Name: "ignored", Labels: map[string]string{name: "label"}, Annotations: map[string]string{name: "annotation"}}
	}
	job := trainJob(func(spec *trainer.TrainJobSpec) {
		spec.RuntimePatches = []trainer.RuntimePatch{{Manager: "m", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{
			Template: &trainer.JobSetTemplatePatch{Metadata: meta("jobset"), Spec: &trainer.JobSetSpecPatch{
				ReplicatedJobs: []trainer.ReplicatedJobPatch{{Name: "node", Template: &trainer.JobTemplatePatch{
					Metadata: meta("job"),
					Spec:     &trainer.JobSpecPatch{Template: &trainer.PodTemplatePatch{Metadata: meta("pod")}},
				}}},
			}}}}}
	})
	js := mustRender(t, job, torchRuntime()).JobSet
	template := js.Spec.ReplicatedJobs[0].Template
	type pair struct{ labels, annotations map[string]string }
	want := []pair{
		{map[string]string{"jobset": "label", trainer.LabelTrainJobName: "bert"},
			map[string]string{"jobset": "annotation", trainer.AnnotationPatchesHash: PatchesHash(job.Spec.RuntimePatches)}},
		{map[string]string{"job": "label", trainer.LabelAncestorStep: "trainer"}, map[string]string{"job": "annotation"}},
		{map[string]string{"pod": "label"}, map[string]string{"pod": "annotation"}},
	}
	got := []pair{
		{js.Labels, js.Annotations}, {template.Labels, template.Annotations},
		{template.Spec.Template.Labels, template.Spec.Template.Annotations},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(pair{})); diff != "" {
		t.Errorf("unexpected JobSet, Job or pod metadata (-want +got):\n%s", diff)
	}
}

func TestEmptyPatches(t *testing.T) {
	spec := func(s *trainer.TrainingRuntimeSpecPatch) *trainer.TrainJob {
		return trainJob(func(spec *trainer.TrainJobSpec) {
			spec.RuntimePatches = []trainer.RuntimePatch{{Manager: "kueue.x-k8s.io/manager", TrainingRuntimeSpec: s}}
		})
	}
	template := func(t *trainer.JobTemplatePatch) *trainer.TrainJob {
		return spec(&trainer.TrainingRuntimeSpecPatch{Template: &trainer.JobSetTemplatePatch{
			Spec: &trainer.JobSetSpecPatch{ReplicatedJobs: []trainer.ReplicatedJobPatch{{Name: "node", Template: t}}}}})
	}
	cases := map[string]*trainer.TrainJob{
		"only a manager":    spec(nil),
		"no template":       spec(&trainer.TrainingRuntimeSpecPatch{}),
		"an empty template": spec(&trainer.TrainingRuntimeSpecPatch{Template: &trainer.JobSetTemplatePatch{}}),
		"only a metadata name": spec(&trainer.TrainingRuntimeSpecPatch{
			Template: &trainer.JobSetTemplatePatch{Metadata: &metav1.ObjectMeta{Name: "x"}, Spec: &trainer.JobSetSpecPatch{}},
		}),
		"no Job template": template(nil),
		"no Job spec":     template(&trainer.JobTemplatePatch{}),
		"no pod template": template(&trainer.JobTemplatePatch{Spec: &trainer.JobSpecPatch{}}),
		"no pod spec":     template(&trainer.JobTemplatePatch{Spec: &trainer.JobSpecPatch{Template: &trainer.PodTemplatePatch{}}}),
		"an empty pod spec": template(&trainer.JobTemplatePatch{
			Spec: &trainer.JobSpecPatch{Template: &trainer.PodTemplatePatch{Spec: &trainer.PodSpecPatch{ServiceAccountName: new("")}}},
		}),
	}
	want := mustRender(t, trainJob(), torchRuntime())
	for name, job := range cases {
		t.Run(name, func(t *testing.T) {
			got := mustRender(t, job, torchRuntime())
			if diff := cmp.Diff(want.JobSet.Spec, got.JobSet.Spec); diff != "" {
				t.Errorf("unexpected JobSet spec (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPatchErrors(t *testing.T) {
	const prefix = "spec.runtimePatches[0].trainingRuntimeSpec.template.spec.replicatedJobs[0]"
	stepLabel := func(value string) *trainer.TrainJob {
		job := trainJob(withPodPatch("node", trainer.PodTemplatePatch{}))
		job.Spec.RuntimePatches[0].TrainingRuntimeSpec.Template.Spec.ReplicatedJobs[0].Template.Metadata =
			&metav1.ObjectMeta{Labels: map[string]string{trainer.LabelAncestorStep: value}}
		return job
	}
	cases := map[string]struct {
		job  *trainer.TrainJob
		want []string
	}{
		"unknown replicated job": {trainJob(withPodPatch("worker", trainer.PodTemplatePatch{})),
			[]string{prefix + `.name: Not found: "worker": must be one of the runtime's replicatedJobs (node)`}},
		"unknown containers": {
			trainJob(withPodSpecPatch(trainer.PodSpecPatch{
				InitContainers: []trainer.ContainerPatch{{Name: "node"}},
				Containers:     []trainer.ContainerPatch{{Name: "node"}, {Name: "x"}},
			})),
			[]string{
				prefix + `.template.spec.template.spec.initContainers[0].name: Not found: "node": ` +
					`must be one of the runtime's initContainers (none); ` +
					`to fix an existing TrainJob, suspend it, then remove and re-add the patch`,
				prefix + `.template.spec.template.spec.containers[1].name: Not found: "x": must be one of the runtime's ` +
					`containers (node); to fix an existing TrainJob, suspend it, ` +
					`then remove and re-add the patch`,
			}},
		"changed step label": {stepLabel("model-initializer"),
			[]string{prefix + `.template.metadata.labels[trainer.kubeflow.org/trainjob-ancestor-step]: Invalid value: "model-initializer": ` +
				`this label is reserved for the runtime and may not be patched`}},
		"unchanged step label": {stepLabel("trainer"), nil},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := Render(tc.job, torchRuntime())
			var got []string
			if rendered := (*Error)(nil); errors.As(err, &rendered) {
				for _, e := range rendered.Errs {
					got = append(got, e.Error())
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected errors (-want +got):\n%s", diff)
			}
		})
	}
}
