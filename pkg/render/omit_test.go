package render

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestOmitFinishedSteps(t *testing.T) {
	const dataset, model = trainer.StepDatasetInitializer, trainer.StepModelInitializer
	after := func(name string) []jobset.DependsOn {
		return []jobset.DependsOn{{Name: name, Status: jobset.DependencyComplete}}
	}
	useHostPath := func(spec *jobset.JobSetSpec) {
		spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{}}
	}
	chain := func(spec *jobset.JobSetSpec) {
		spec.ReplicatedJobs[1].DependsOn = after(dataset)
		spec.ReplicatedJobs[2].DependsOn = after(model)
	}

	for name, tc := range map[string]struct {
		changes  []func(*jobset.JobSetSpec)
		finished []string
		// want lists each replicated job with its dependencies.
		want []string
	}{
		"one of two":                        {finished: []string{dataset}, want: []string{model, "node " + model}},
		"both":                              {finished: []string{dataset, model}, want: []string{"node"}},
		"not training without a later step": {finished: []string{dataset, model, "node"}, want: []string{"node"}},
		"an indirect dependency":            {changes: []func(*jobset.JobSetSpec){chain}, finished: []string{dataset, model}, want: []string{"node"}},
		"not with a hostPath": {
			changes:  []func(*jobset.JobSetSpec){useHostPath},
			finished: []string{dataset, model},
			want:     []string{dataset, "node " + dataset},
		},
		"not after a step that runs again": {
			changes:  []func(*jobset.JobSetSpec){chain, useHostPath},
			finished: []string{dataset, model},
			want:     []string{dataset, model + " " + dataset, "node " + model},
		},
		"not if training needs it to be ready": {
			changes:  []func(*jobset.JobSetSpec){func(spec *jobset.JobSetSpec) { spec.ReplicatedJobs[2].DependsOn[0].Status = jobset.DependencyReady }},
			finished: []string{dataset, model},
			want:     []string{dataset, "node " + dataset},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runtime := Runtime{Spec: builders.InitializerSpec()}
			runtime.Spec.Template.Spec.SuccessPolicy = &jobset.SuccessPolicy{TargetReplicatedJobs: []string{dataset, model, "node"}}
			for _, change := range tc.changes {
				change(&runtime.Spec.Template.Spec)
			}

			// Kueue's patch names every replicated job.
			job := trainJob()
			job.Spec.RuntimePatches = []trainer.RuntimePatch{{Manager: "m", TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{
				Template: &trainer.JobSetTemplatePatch{Spec: &trainer.JobSetSpecPatch{ReplicatedJobs: []trainer.ReplicatedJobPatch{
					{Name: dataset, Template: &trainer.JobTemplatePatch{Metadata: &metav1.ObjectMeta{Labels: map[string]string{"a": "b"}}}},
				}}},
			}}}
			objects, err := Render(job, runtime, tc.finished...)
			if err != nil {
				t.Fatal(err)
			}

			var got, names []string
			for _, rjob := range objects.JobSet.Spec.ReplicatedJobs {
				line := rjob.Name
				for _, dependency := range rjob.DependsOn {
					line += " " + dependency.Name
				}
				got = append(got, line)
				names = append(names, rjob.Name)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected replicated jobs (-want +got):\n%s", diff)
			}
			if targets := objects.JobSet.Spec.SuccessPolicy.TargetReplicatedJobs; !slices.Equal(targets, names) {
				t.Errorf("got success policy targets %v, want %v", targets, names)
			}
			if skipped := trainjob.SkippedSteps(objects.JobSet); len(skipped)+len(names) != 3 {
				t.Errorf("got skipped steps %v, want all that are not in %v", skipped, names)
			}
		})
	}
}

func TestOmitFinishedTraining(t *testing.T) {
	const dataset, model = trainer.StepDatasetInitializer, trainer.StepModelInitializer
	on := func(name string, status jobset.DependsOnStatus) jobset.DependsOn {
		return jobset.DependsOn{Name: name, Status: status}
	}
	newJob := func(name string, dependencies ...jobset.DependsOn) jobset.ReplicatedJob {
		rjob := builders.ReplicatedJob(name, "", name)
		rjob.DependsOn = dependencies
		return rjob
	}

	runtime := Runtime{Spec: builders.InitializerSpec()}
	runtime.Spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 1, MaxNodes: 4}
	runtime.Spec.PodGroupPolicy = &trainer.PodGroupPolicy{}
	runtime.Spec.PodGroupPolicy.Coscheduling = &trainer.CoschedulingPodGroupPolicySource{}
	spec := &runtime.Spec.Template.Spec
	spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{}}
	spec.ReplicatedJobs[2].DependsOn = append(spec.ReplicatedJobs[2].DependsOn, on("feeder", jobset.DependencyReady), on("proxy", jobset.DependencyReady))
	spec.ReplicatedJobs = slices.Concat(
		[]jobset.ReplicatedJob{newJob("feeder"), newJob("proxy"), newJob("board"), newJob("report")},
		spec.ReplicatedJobs,
		[]jobset.ReplicatedJob{
			newJob("convert", on("node", jobset.DependencyComplete), on(model, jobset.DependencyComplete), on("report", jobset.DependencyReady)),
			newJob("upload", on("convert", jobset.DependencyComplete), on("proxy", jobset.DependencyReady)),
		})
	spec.SuccessPolicy = &jobset.SuccessPolicy{TargetReplicatedJobs: []string{"feeder", "report", "node", "upload"}}

	objects, err := Render(trainJob(), runtime, dataset, model, "node")
	if err != nil {
		t.Fatal(err)
	}

	js := objects.JobSet
	want := []jobset.ReplicatedJob{newJob("proxy"), newJob("convert"), spec.ReplicatedJobs[8]}
	isSame := func(a, b jobset.ReplicatedJob) bool {
		return a.Name == b.Name && slices.Equal(a.DependsOn, b.DependsOn)
	}
	if !slices.EqualFunc(js.Spec.ReplicatedJobs, want, isSame) {
		t.Errorf("got the omitted jobs %v, want only proxy, convert and upload to remain", trainjob.SkippedSteps(js))
	}
	if diff := cmp.Diff([]string{"upload"}, js.Spec.SuccessPolicy.TargetReplicatedJobs); diff != "" {
		t.Errorf("unexpected success policy targets (-want +got):\n%s", diff)
	}
	if _, _, elastic := trainjob.ElasticBounds(js); elastic || len(objects.Gang) > 0 {
		t.Errorf("got elastic bounds or the gang %v for a JobSet without training pods", objects.Gang)
	}
}

func TestFinishedStepNamedLauncher(t *testing.T) {
	runtime := Runtime{Spec: builders.TorchSpec()}
	spec := &runtime.Spec.Template.Spec
	spec.ReplicatedJobs[0].DependsOn = []jobset.DependsOn{{Name: "launcher", Status: jobset.DependencyComplete}}
	spec.ReplicatedJobs = slices.Insert(spec.ReplicatedJobs, 0,
		builders.ReplicatedJob("launcher", "", "launcher"), builders.ReplicatedJob("report", "", "report"))

	objects, err := Render(trainJob(), runtime, "launcher")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]trainjob.SkippedStep{{Name: "launcher", Replicas: 1}}, trainjob.SkippedSteps(objects.JobSet)); diff != "" {
		t.Errorf("unexpected omitted jobs (-want +got):\n%s", diff)
	}
}

// A side job starts before the initializers have finished, and so does not belong to the gang.
func TestSideJobDoesNotJoinGang(t *testing.T) {
	runtime := Runtime{Spec: builders.InitializerSpec()}
	runtime.Spec.Scheduling = &trainer.Scheduling{}
	spec := &runtime.Spec.Template.Spec
	spec.ReplicatedJobs[2].Template.Spec.Template.Spec.PriorityClassName = "high"
	spec.ReplicatedJobs = append(spec.ReplicatedJobs, builders.ReplicatedJob("board", "", "board"))

	second, err := Render(trainJob(), runtime, trainer.StepDatasetInitializer, trainer.StepModelInitializer)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(mustRender(t, trainJob(), runtime).Gang, second.Gang); diff != "" {
		t.Errorf("the gang of the second attempt differs (-first +second):\n%s", diff)
	}
}

// MPI workers do not wait for an initializer, which therefore belongs to their gang.
func TestFinishedStepLeavesGang(t *testing.T) {
	const step = trainer.StepDatasetInitializer
	runtime := Runtime{Spec: builders.MPISpec()}
	runtime.Spec.PodGroupPolicy = &trainer.PodGroupPolicy{}
	runtime.Spec.PodGroupPolicy.Coscheduling = &trainer.CoschedulingPodGroupPolicySource{}
	spec := &runtime.Spec.Template.Spec
	launcher, workers := spec.ReplicatedJobs[0], spec.ReplicatedJobs[1]
	launcher.DependsOn = []jobset.DependsOn{{Name: step, Status: jobset.DependencyComplete}, {Name: workers.Name, Status: jobset.DependencyReady}}
	spec.ReplicatedJobs = []jobset.ReplicatedJob{builders.ReplicatedJob(step, step, step), workers, launcher}

	size := func(finished ...string) int64 {
		objects, err := Render(trainJob(), runtime, finished...)
		if err != nil {
			t.Fatal(err)
		}
		return objects.Gang[0].Object["spec"].(map[string]any)["minMember"].(int64)
	}
	if before, after := size(), size(step); after != before-1 {
		t.Errorf("got gangs of %d and %d pods, want one fewer without the initializer", before, after)
	}
}
