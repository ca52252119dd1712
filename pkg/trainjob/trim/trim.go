// Package trim reduces TrainJobs, JobSets and ConfigMaps to the fields that an informer cache needs.
// Its functions can modify their arguments.
package trim

import (
	"runtime"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/workerhook"
)

// Strip removes managedFields and kubectl's last-applied annotation in place. They are often
// larger than the rest of the object.
func Strip[T metav1.Object](obj T) T {
	obj.SetManagedFields(nil)
	annotations := obj.GetAnnotations()
	delete(annotations, corev1.LastAppliedConfigAnnotation)
	if len(annotations) == 0 {
		obj.SetAnnotations(nil) // Deleting all keys does not free the map's memory.
	}
	return obj
}

// TrainJob applies Strip. Most TrainJobs in a cluster have finished, so of those it keeps only
// what the TTL, the cleanup, status.jobsStatus, late progress reports and the metrics depend on. It
// modifies the TrainJob in place.
func TrainJob(job *trainer.TrainJob) *trainer.TrainJob {
	if !trainjob.IsFinished(job) {
		return Strip(job)
	}

	if origin, found := job.Labels[trainer.LabelMultiKueueOrigin]; found {
		job.Labels = map[string]string{trainer.LabelMultiKueueOrigin: origin}
	} else {
		job.Labels = nil
	}
	job.Annotations = nil
	job.ManagedFields = nil
	job.OwnerReferences = nil
	job.Spec.Trainer = nil
	job.Spec.Initializer = nil
	job.Spec.RuntimePatches = nil

	ref := &job.Spec.RuntimeRef
	intern(&job.Namespace, &ref.Name, ref.APIGroup, ref.Kind, job.Spec.ManagedBy)

	status := &job.Status
	status.Training = nil
	status.FinishedSteps = nil
	status.Preflight = nil
	status.BlockedBy = nil
	status.Elastic = nil
	status.FirstStartTime = nil
	status.FirstRunningTime = nil
	status.ResumeTime = nil
	status.Recovery = nil
	status.RuntimeSnapshot = nil
	status.Attempts = nil
	intern(&status.Reason)

	if status.LastFailure != nil {
		status.LastFailure.Message = ""
	}

	// If another client has changed the state, the controller restores it and its message from the condition.
	if status.State == trainjob.TerminalState(job) {
		status.Message = ""
		for i := range status.Conditions {
			status.Conditions[i].Message = ""
			intern(&status.Conditions[i].Type, &status.Conditions[i].Reason)
		}
	}

	return job
}

// intern makes strings share their memory with equal strings that were interned recently. It
// ignores nil pointers.
func intern(values ...*string) {
	for _, value := range values {
		if value != nil {
			*value = unique.Make(*value).Value()
		}
	}
}

// JobSet returns a JobSet without its pod templates. It keeps the metadata, success policy,
// retention policies and status, and the name, size, dependencies, step label and template generation
// of each replicated job. If the JobSet is not controlled by a TrainJob, only its basic metadata is kept.
func JobSet(js *jobset.JobSet) *jobset.JobSet {
	if trainjob.GetTrainJobOwner(js) == nil {
		return &jobset.JobSet{ObjectMeta: identityMetadata(&js.ObjectMeta)}
	}

	trimmed := &jobset.JobSet{ObjectMeta: Strip(js).ObjectMeta, Status: js.Status}
	trimmed.Spec.Suspend = js.Spec.Suspend
	trimmed.Spec.ManagedBy = js.Spec.ManagedBy
	trimmed.Spec.Network = js.Spec.Network
	trimmed.Spec.SuccessPolicy = js.Spec.SuccessPolicy
	for _, policy := range js.Spec.VolumeClaimPolicies {
		trimmed.Spec.VolumeClaimPolicies = append(trimmed.Spec.VolumeClaimPolicies, jobset.VolumeClaimPolicy{RetentionPolicy: policy.RetentionPolicy})
	}

	trimmed.Spec.ReplicatedJobs = make([]jobset.ReplicatedJob, len(js.Spec.ReplicatedJobs))
	for i := range js.Spec.ReplicatedJobs {
		from := &js.Spec.ReplicatedJobs[i]
		to := &trimmed.Spec.ReplicatedJobs[i]
		to.Name = from.Name
		to.Replicas = from.Replicas
		to.DependsOn = from.DependsOn
		to.Template.Spec.Parallelism = from.Template.Spec.Parallelism

		if trainjob.HasTrainerLabel(from) {
			to.Template.Labels = trainerStepLabels
		}
		if generation := from.Template.Spec.Template.Annotations[trainer.AnnotationTemplateGeneration]; generation != "" {
			to.Template.Spec.Template.Annotations = map[string]string{trainer.AnnotationTemplateGeneration: generation}
		}
	}

	return trimmed
}

// trainerStepLabels is shared by all cached JobSets.
var trainerStepLabels = map[string]string{trainer.LabelAncestorStep: trainer.StepTrainer}

// maxConfigMapKeys far exceeds the number of keys in each ConfigMap that the controller creates.
const maxConfigMapKeys = 100

// ConfigMap keeps the fields that the controller reads, and deduplicates identical snapshots in
// memory. Any tenant can set the label that the informer selects on, so the data is kept only if a
// TrainJob controls the ConfigMap, or if it can be the worker hook. The label is not kept.
func ConfigMap(full *corev1.ConfigMap) *corev1.ConfigMap {
	cm := &corev1.ConfigMap{ObjectMeta: identityMetadata(&full.ObjectMeta)}

	if workerhook.IsConfigMapName(cm.Name) && len(full.BinaryData) == 0 {
		cm.Immutable = full.Immutable
	} else if trainjob.GetTrainJobOwner(cm) == nil {
		return cm
	}
	cm.Data = full.Data
	if len(cm.Data) > maxConfigMapKeys {
		cm.Data = map[string]string{runtimesnapshot.DataKey: cm.Data[runtimesnapshot.DataKey]}
	}
	for key, value := range cm.Data {
		handle := unique.Make(value)
		cm.Data[key] = handle.Value()
		// A string stays interned only while a handle is reachable. Keep the handle alive as long
		// as the ConfigMap.
		runtime.AddCleanup(cm, func(unique.Handle[string]) {}, handle)
	}
	return cm
}

// identityMetadata returns the metadata that identifies an object and its controller.
func identityMetadata(meta *metav1.ObjectMeta) metav1.ObjectMeta {
	var owners []metav1.OwnerReference
	if owner := metav1.GetControllerOfNoCopy(meta); owner != nil {
		owners = append(owners, *owner)
		intern(&owners[0].APIVersion, &owners[0].Kind)
	}
	return metav1.ObjectMeta{
		Name:              meta.Name,
		Namespace:         meta.Namespace,
		UID:               meta.UID,
		ResourceVersion:   meta.ResourceVersion,
		OwnerReferences:   owners,
		CreationTimestamp: meta.CreationTimestamp,
		DeletionTimestamp: meta.DeletionTimestamp,
	}
}
