package render

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/trainjob"
)

// applyPatches applies spec.runtimePatches to the JobSet in list order. Unlike a strategic merge of
// the whole object, it keeps the order of replicated jobs and containers, appends tolerations, and
// replaces environment variables, volumes and mounts atomically.
func applyPatches(js *jobset.JobSet, patches []trainer.RuntimePatch) field.ErrorList {
	var errs field.ErrorList
	for i := range patches {
		if isEmptyPatch(&patches[i]) {
			continue
		}
		template := patches[i].TrainingRuntimeSpec.Template.DeepCopy() // Avoid sharing memory with the JobSet.
		mergeMetadata(&js.ObjectMeta, template.Metadata)
		if template.Spec == nil {
			continue
		}
		path := field.NewPath("spec", "runtimePatches").Index(i).Child("trainingRuntimeSpec", "template", "spec", "replicatedJobs")
		for k := range template.Spec.ReplicatedJobs {
			errs = append(errs, applyJobPatch(&js.Spec, &template.Spec.ReplicatedJobs[k], path.Index(k))...)
		}
	}
	return errs
}

// isEmptyPatch reports whether an entry is a no-op. Kueue uses an empty entry as a placeholder
// to preserve its position in the list.
func isEmptyPatch(patch *trainer.RuntimePatch) bool {
	if patch.TrainingRuntimeSpec == nil || patch.TrainingRuntimeSpec.Template == nil {
		return true
	}
	metadata, spec := patch.TrainingRuntimeSpec.Template.Metadata, patch.TrainingRuntimeSpec.Template.Spec
	return (metadata == nil || len(metadata.Labels)+len(metadata.Annotations) == 0) &&
		(spec == nil || len(spec.ReplicatedJobs) == 0)
}

func applyJobPatch(spec *jobset.JobSetSpec, patch *trainer.ReplicatedJobPatch, path *field.Path) field.ErrorList {
	rjob := framework.FindReplicatedJob(spec, patch.Name)
	if rjob == nil {
		return field.ErrorList{newNotFoundError(path.Child("name"), patch.Name, fmt.Sprintf(
			"must be one of the runtime's replicatedJobs (%s)", framework.ReplicatedJobNames(spec)))}
	}
	if patch.Template == nil {
		return nil
	}
	path = path.Child("template")

	// A patch cannot change the ancestor step label, because Kueue uses the runtime's labels to count the training nodes.
	step := getStep(rjob)
	mergeMetadata(&rjob.Template.ObjectMeta, patch.Template.Metadata)
	if patched := getStep(rjob); patched != step {
		return field.ErrorList{field.Invalid(path.Child("metadata", "labels").Key(trainer.LabelAncestorStep),
			trainjob.TruncateValue(patched, maxValueBytes), "this label is reserved for the runtime and may not be patched")}
	}

	if patch.Template.Spec == nil || patch.Template.Spec.Template == nil {
		return nil
	}
	pod, template := patch.Template.Spec.Template, &rjob.Template.Spec.Template
	mergeMetadata(&template.ObjectMeta, pod.Metadata)
	if pod.Spec == nil {
		return nil
	}
	return applyPodPatch(&template.Spec, pod.Spec, path.Child("spec", "template", "spec"))
}

func mergeMetadata(base, patch *metav1.ObjectMeta) {
	if patch != nil {
		base.Labels = mergeMaps(base.Labels, patch.Labels)
		base.Annotations = mergeMaps(base.Annotations, patch.Annotations)
	}
}

func applyPodPatch(pod *corev1.PodSpec, patch *trainer.PodSpecPatch, path *field.Path) field.ErrorList {
	if name := ptr.Deref(patch.ServiceAccountName, ""); name != "" {
		pod.ServiceAccountName = name
		pod.DeprecatedServiceAccount = ""
	}
	if patch.TerminationGracePeriodSeconds != nil {
		pod.TerminationGracePeriodSeconds = patch.TerminationGracePeriodSeconds
	}
	pod.SchedulerName = cmp.Or(ptr.Deref(patch.SchedulerName, ""), pod.SchedulerName)
	pod.ResourceClaims = upsert(pod.ResourceClaims, patch.ResourceClaims, podClaimName)
	pod.Volumes = upsert(pod.Volumes, patch.Volumes, volumeName)
	pod.ImagePullSecrets = upsert(pod.ImagePullSecrets, patch.ImagePullSecrets, secretName)
	pod.NodeSelector = mergeMaps(pod.NodeSelector, patch.NodeSelector)
	pod.Tolerations = appendMissing(pod.Tolerations, patch.Tolerations, tolerationKey)
	pod.SchedulingGates = upsert(pod.SchedulingGates, patch.SchedulingGates, gateName)

	return slices.Concat(
		strategicMerge(&pod.Affinity, patch.Affinity, path.Child("affinity")),
		strategicMerge(&pod.SecurityContext, patch.SecurityContext, path.Child("securityContext")),
		applyContainerPatches(pod.InitContainers, patch.InitContainers, path, "initContainers"),
		applyContainerPatches(pod.Containers, patch.Containers, path, "containers"),
	)
}

func applyContainerPatches(
	containers []corev1.Container, patches []trainer.ContainerPatch, podPath *field.Path, fieldName string,
) field.ErrorList {
	path := podPath.Child(fieldName)
	var errs field.ErrorList
	byName := indexBy(containers, containerName)
	for i, patch := range patches {
		container := byName[patch.Name]
		if container == nil {
			errs = append(errs, newNotFoundError(path.Index(i).Child("name"), patch.Name, fmt.Sprintf(
				"must be one of the runtime's %s (%s); to fix an existing TrainJob, suspend it, "+
					"then remove and re-add the patch", fieldName, framework.ContainerNames(containers))))
			continue
		}
		container.Env = upsert(container.Env, patch.Env, envName)
		container.VolumeMounts = upsert(container.VolumeMounts, patch.VolumeMounts, mountPath)
		mergeResources(&container.Resources, patch.Resources)
		errs = append(errs, strategicMerge(&container.SecurityContext, patch.SecurityContext, path.Index(i).Child("securityContext"))...)
	}
	return errs
}

// strategicMerge applies patch to *target as a strategic merge patch.
func strategicMerge[T any](target **T, patch *T, path *field.Path) field.ErrorList {
	if *target == nil || patch == nil {
		*target = cmp.Or(patch, *target)
		return nil
	}
	original, originalErr := runtime.DefaultUnstructuredConverter.ToUnstructured(*target)
	changes, changesErr := runtime.DefaultUnstructuredConverter.ToUnstructured(patch)
	for _, union := range []string{"seccompProfile", "appArmorProfile"} {
		if changes[union] != nil {
			delete(original, union) // The union's type determines which other fields are valid.
		}
	}
	*target = new(T)
	merged, mergeErr := strategicpatch.StrategicMergeMapPatch(original, changes, *target)
	if err := cmp.Or(originalErr, changesErr, mergeErr, runtime.DefaultUnstructuredConverter.FromUnstructured(merged, *target)); err != nil {
		return field.ErrorList{field.InternalError(path, err)}
	}
	return nil
}
