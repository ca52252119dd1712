package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// trainerJobSet returns a JobSet as Kubeflow Trainer creates it, with two pods in each replicated job.
func trainerJobSet(runtime Runtime) *jobset.JobSet {
	js := &jobset.JobSet{ObjectMeta: metav1.ObjectMeta{Name: "bert", Namespace: "research"}, Spec: *runtime.Spec.Template.Spec.DeepCopy()}
	for i := range js.Spec.ReplicatedJobs {
		setPodCount(&js.Spec.ReplicatedJobs[i], 2)
	}

	return js
}

func mustAdopt(t *testing.T, job *trainer.TrainJob, runtime Runtime, existing *jobset.JobSet) *Objects {
	t.Helper()
	objects, err := Adopted(job, runtime, existing)
	if err != nil {
		t.Fatalf("Adopted() failed: %v", err)
	}

	return objects
}

func TestAdoptedIgnoresRulesForNewJobSets(t *testing.T) {
	selector := map[string]string{"flavor": "spot"}
	admitted := withPodSpecPatch(trainer.PodSpecPatch{NodeSelector: selector})

	for name, tc := range map[string]struct {
		job     *trainer.TrainJob
		runtime Runtime
	}{
		"no DNS host names": {trainJob(admitted), torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
			spec.Template.Spec.Network = &jobset.Network{EnableDNSHostnames: new(false)}
		})},
		"a reference to the process ID": {
			trainJob(admitted, withTrainer(trainer.Trainer{Command: []string{"train", "$(JAX_PROCESS_ID)"}})),
			torchRuntime(withFramework(trainer.MLPolicySource{JAX: &trainer.JAXMLPolicySource{}}), withTwoReplicas),
		},
		"an initializer that the runtime has not labeled": {
			trainJob(admitted, func(spec *trainer.TrainJobSpec) {
				spec.Initializer = &trainer.Initializer{Dataset: &trainer.DatasetInitializer{}}
			}),
			torchRuntime(),
		},
		"a step label in the same patch": {
			trainJob(admitted, func(spec *trainer.TrainJobSpec) {
				rjob := spec.RuntimePatches[0].TrainingRuntimeSpec.Template.Spec.ReplicatedJobs[0]
				rjob.Template.Metadata = &metav1.ObjectMeta{Labels: map[string]string{trainer.LabelAncestorStep: "other"}}
			}),
			torchRuntime(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Render(tc.job, tc.runtime); err == nil {
				t.Fatal("invalid test setup: the TrainJob can get a new JobSet")
			}

			existing := trainerJobSet(tc.runtime)
			getPodSpec(&existing.Spec.ReplicatedJobs[0]).NodeSelector = map[string]string{"previous": "flavor"}
			want := existing.DeepCopy()
			getPodSpec(&want.Spec.ReplicatedJobs[0]).NodeSelector = selector

			got := UpdateSuspended(existing, mustAdopt(t, tc.job, tc.runtime, existing).JobSet)
			if diff := cmp.Diff(getPodSpec(&want.Spec.ReplicatedJobs[0]), getPodSpec(&got.Spec.ReplicatedJobs[0])); diff != "" {
				t.Errorf("unexpected pod spec (-want +got):\n%s", diff)
			}
			if hash := got.Annotations[trainer.AnnotationPatchesHash]; hash != PatchesHash(tc.job.Spec.RuntimePatches) {
				t.Errorf("got the hash %q, want that of all patches", hash)
			}
		})
	}
}

func TestAdoptedKeepsPodGroupNames(t *testing.T) {
	entry := func(target string) trainer.ReplicatedJobScheduling {
		return trainer.ReplicatedJobScheduling{TargetReplicatedJobs: []string{target}}
	}

	for name, tc := range map[string]struct {
		scheduling trainer.Scheduling
		unlabeled  bool
		// assigned holds the PodGroup of each replicated job, and want the Workload and the PodGroups.
		assigned, want []string
	}{
		"one gang":       {assigned: []string{"theirs", "theirs"}, want: []string{"bert-u1", "theirs"}},
		"no trainer job": {unlabeled: true, assigned: []string{"theirs", "theirs"}, want: []string{"bert-u1", "theirs"}},
		"a gang for each replicated job": {
			scheduling: trainer.Scheduling{ReplicatedJobs: []trainer.ReplicatedJobScheduling{entry("workers"), entry("server")}},
			assigned:   []string{"first", "second"},
			want:       []string{"bert-u1", "first", "second"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
				spec.Scheduling = &tc.scheduling
				spec.Template.Spec.ReplicatedJobs = []jobset.ReplicatedJob{
					replicatedJob("workers", trainer.StepTrainer, "node"), replicatedJob("server", "", "main"),
				}
				if tc.unlabeled {
					spec.Template.Spec.ReplicatedJobs[0].Template.Labels = nil
				}
			})
			existing := trainerJobSet(runtime)
			for i, group := range tc.assigned {
				getPodSpec(&existing.Spec.ReplicatedJobs[i]).SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: &group}
			}

			var got []string
			for _, object := range mustAdopt(t, trainJob(), runtime, existing).Gang {
				got = append(got, object.GetName())
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected gang scheduling objects (-want +got):\n%s", diff)
			}
		})
	}
}

// Only the pod templates' metadata marks the members of these gangs, and a resume replaces it.
func TestAdoptedKeepsGangMembers(t *testing.T) {
	runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		spec.PodGroupPolicy = &trainer.PodGroupPolicy{}
		spec.PodGroupPolicy.Volcano = &trainer.VolcanoPodGroupPolicySource{}
	})
	want := mustRender(t, trainJob(), runtime)
	got := mustAdopt(t, trainJob(), runtime, trainerJobSet(runtime))

	if diff := cmp.Diff(want.Gang, got.Gang); diff != "" {
		t.Errorf("unexpected PodGroup (-want +got):\n%s", diff)
	}
	metadata := func(objects *Objects) metav1.ObjectMeta {
		return objects.JobSet.Spec.ReplicatedJobs[0].Template.Spec.Template.ObjectMeta
	}
	if diff := cmp.Diff(metadata(want), metadata(got)); diff != "" {
		t.Errorf("unexpected pod metadata (-want +got):\n%s", diff)
	}
}
