package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestAttempt(t *testing.T) {
	term := func(key string) corev1.NodeSelectorTerm {
		return corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpExists}}}
	}
	job := trainJob(withPodSpecPatch(trainer.PodSpecPatch{Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term("a"), term("b")}},
	}}}))
	job.Status.Restarts = 2
	job.Status.Recovery = &trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "n1", Excluded: true}, {Name: "n2", Excluded: true}}}
	objects := mustRender(t, job, loadRuntime(t, job, "torch-distributed"))

	template, pod := objects.JobSet.Spec.ReplicatedJobs[0].Template, trainerPod(t, objects)
	got := []string{
		objects.JobSet.Labels[trainer.LabelAttempt], template.Labels[trainer.LabelAttempt], template.Spec.Template.Labels[trainer.LabelAttempt],
		envValues(pod.Containers[0])[trainer.EnvAttempt],
	}
	for _, term := range pod.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		got = append(got, fmt.Sprint(term.MatchExpressions, term.MatchFields))
	}
	const avoid = " [{metadata.name NotIn [n1]} {metadata.name NotIn [n2]}]"
	if diff := cmp.Diff([]string{"3", "3", "3", "3", "[{a Exists []}]" + avoid, "[{b Exists []}]" + avoid}, got); diff != "" {
		t.Errorf("unexpected attempt numbers and node selector terms (-want +got):\n%s", diff)
	}
}

func TestAvoidedNodes(t *testing.T) {
	job := trainJob(withPodSpecPatch(trainer.PodSpecPatch{Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{Weight: 50}},
	}}}))
	job.Status.Recovery = &trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "n1"}, {Name: "n2"}}}
	pod := trainerPod(t, mustRender(t, job, loadRuntime(t, job, "torch-distributed")))

	want := &corev1.NodeAffinity{PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{
		{Weight: 50},
		{Weight: 1, Preference: corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{notOnNode("n1"), notOnNode("n2")}}},
	}}
	if diff := cmp.Diff(want, pod.Affinity.NodeAffinity); diff != "" {
		t.Errorf("unexpected node affinity (-want +got):\n%s", diff)
	}
}

func TestAttemptLabelRequiresBackoffLimit(t *testing.T) {
	runtime := loadRuntime(t, trainJob(), "torch-distributed")
	runtime.Spec.RunPolicy = nil
	forged := map[string]string{trainer.LabelAttempt: "7"}
	runtime.Spec.Template.Labels = forged
	runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Labels = forged
	manifest, err := mustRender(t, trainJob(), runtime).YAML()
	if err != nil || strings.Contains(strings.ToLower(string(manifest)), "attempt") {
		t.Errorf("got error %v and manifest:\n%s\nwant no attempt number", err, manifest)
	}
}

func TestBackoffLimitConflicts(t *testing.T) {
	job := trainJob(func(spec *trainer.TrainJobSpec) { spec.BackoffLimit = new(int32(5)) })
	runtime := loadRuntime(t, job, "torch-distributed")
	runtime.Spec.Template.Spec.FailurePolicy = &jobset.FailurePolicy{MaxRestarts: 3}
	_, err := Render(job, runtime)
	for _, want := range []string{"spec.backoffLimit: Invalid value: 5", "remove spec.backoffLimit or failurePolicy"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}

// Rendering copies these values many times.
func TestAmplification(t *testing.T) {
	for want, edit := range map[string]func(*trainer.TrainJob, *corev1.PodSpec){
		"too many nodeSelectorTerms": func(job *trainer.TrainJob, pod *corev1.PodSpec) {
			job.Status.Recovery = &trainer.RecoveryStatus{Nodes: slices.Repeat([]trainer.AvoidedNode{{Excluded: true}}, 64)}
			pod.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
				RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: make([]corev1.NodeSelectorTerm, 1000)},
			}}
		},
		"containers[1].name": func(_ *trainer.TrainJob, pod *corev1.PodSpec) {
			pod.Containers = append(pod.Containers, corev1.Container{Name: strings.Repeat("x", 1000)})
		},
		"the JobSet is too large": func(job *trainer.TrainJob, pod *corev1.PodSpec) {
			job.Spec.Trainer = &trainer.Trainer{Args: []string{strings.Repeat("x", 1<<20)}}
			pod.Volumes = make([]corev1.Volume, 9000)
		},
	} {
		job := trainJob()
		runtime := loadRuntime(t, job, "torch-distributed")
		edit(job, &runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec)
		if _, err := Render(job, runtime); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}

func TestPatchedFieldsTruncatesNames(t *testing.T) {
	job := trainJob(withPodSpecPatch(trainer.PodSpecPatch{NodeSelector: map[string]string{"zone": "a"}}))
	patch := &job.Spec.RuntimePatches[0]
	patch.TrainingRuntimeSpec.Template.Spec.ReplicatedJobs[0].Name = strings.Repeat("x", 200_000)
	want := map[string]any{"replicatedJobs[" + strings.Repeat("x", 253) + "].nodeSelector.zone": "a"}
	if got := PatchedFields(patch); !cmp.Equal(want, got) {
		t.Errorf("got %.400s, want %v", fmt.Sprint(got), want)
	}
}
