package render

import (
	"cmp"

	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// Adopted is Render for a TrainJob whose JobSet Kubeflow Trainer has created. It returns a copy of
// that JobSet with the current runtime patches, and the objects that its pods need to resume.
//
// The JobSet is immutable except for the fields that UpdateSuspended copies, so only those are
// rendered. The rules for a new JobSet do not apply, because the user could not satisfy them.
func Adopted(job *trainer.TrainJob, runtime Runtime, existing *jobset.JobSet) (*Objects, error) {
	objects, errs := adopt(job, &runtime.Spec, existing)
	if len(errs) > 0 {
		return nil, &Error{Runtime: runtime.Kind + " " + runtime.Name, Errs: errs}
	}

	// A resume restores a deleted MPI hostfile or Flux script.
	if rendered, err := Render(job, runtime); err == nil {
		objects.ConfigMaps = rendered.ConfigMaps
	}

	return objects, nil
}

func adopt(job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec, existing *jobset.JobSet) (*Objects, field.ErrorList) {
	if errs := tooLarge(field.NewPath("spec"), "the TrainJob", untrusted.CheckSize(&job.Spec)); len(errs) > 0 {
		return nil, errs
	}

	patched := newJobSet(job, runtime)
	if errs := applyPatches(patched, mutablePatches(job.Spec.RuntimePatches)); len(errs) > 0 {
		return nil, errs
	}
	setControllerMetadata(patched, job)

	js := existing.DeepCopy()
	js.Annotations = mergeMaps(js.Annotations, map[string]string{trainer.AnnotationPatchesHash: PatchesHash(job.Spec.RuntimePatches)})
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		if source := trainjob.FindReplicatedJob(&patched.Spec, rjob.Name); source != nil {
			copyMutableFields(&rjob.Template.Spec.Template, &source.Template.Spec.Template)
		}
	}

	trainerJob := trainjob.DefaultTrainerJob
	if rjob := cmp.Or(findMPILauncher(&js.Spec, runtime.MLPolicy), trainjob.TrainerJob(&js.Spec)); rjob != nil {
		trainerJob = rjob.Name
	}
	annotateIndexes(&js.Spec, runtime.MLPolicy, trainerJob)

	// Kubeflow Trainer deletes the PodGroups of a suspended TrainJob.
	gangJob := adoptedGangJob(&js.Spec, runtime.MLPolicy, trainerJob)
	groups, errs := gang.Build(gang.Input{
		JobSet:     js,
		Owner:      trainjob.OwnerReference(job),
		Runtime:    runtime,
		TrainerJob: trainerJob,
		GangJob:    gangJob,
		Members:    gang.Members(&js.Spec, gangJob),
	})

	return &Objects{JobSet: js, Gang: groups}, errs
}

// adoptedGangJob returns the replicated job that determines the members of an adopted JobSet's gang.
func adoptedGangJob(spec *jobset.JobSetSpec, policy *trainer.MLPolicy, trainerJob string) string {
	switch {
	case framework.NameOf(policy) == framework.MPI && trainjob.FindReplicatedJob(spec, trainjob.MPIWorkers) != nil:
		return trainjob.MPIWorkers // The launcher can wait for them.
	case trainjob.FindReplicatedJob(spec, trainerJob) == nil && len(spec.ReplicatedJobs) > 0:
		return spec.ReplicatedJobs[0].Name // Kubeflow Trainer also forms a gang without a trainer job.
	}

	return trainerJob
}

// mutablePatches returns copies of the patches that have only the fields that copyMutableFields copies.
func mutablePatches(patches []trainer.RuntimePatch) []trainer.RuntimePatch {
	var mutable []trainer.RuntimePatch
	for i := range patches {
		patch := patches[i].DeepCopy()
		if isEmptyPatch(patch) || patch.TrainingRuntimeSpec.Template.Spec == nil {
			continue
		}

		for _, rjob := range patch.TrainingRuntimeSpec.Template.Spec.ReplicatedJobs {
			if rjob.Template != nil {
				rjob.Template.Metadata = nil
			}
			if pod := podSpecPatch(&rjob); pod != nil {
				*pod = trainer.PodSpecPatch{
					NodeSelector:    pod.NodeSelector,
					Tolerations:     pod.Tolerations,
					SchedulingGates: pod.SchedulingGates,
				}
			}
		}
		mutable = append(mutable, *patch)
	}

	return mutable
}
