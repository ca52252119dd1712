package validation

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
)

// This file keeps a queued TrainJob within the quota that Kueue reserves. Admission cannot tell
// Kueue's version, so it rejects what Kueue 0.21 miscounts, and warns about older versions.

const fixRequestAndLimit = "set both the request and the limit"

// validateQuota rejects a queued TrainJob whose pods request more than Kueue would reserve, or that
// Kueue would never admit.
func validateQuota(job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec, objects *render.Objects) field.ErrorList {
	if !trainjob.IsQueued(job) {
		return nil
	}
	if len(getTrainer(job).ResourceClaimsPerNode) > 0 {
		return field.ErrorList{field.Forbidden(trainerPath.Child("resourceClaimsPerNode"), "may not be set when Kueue manages the TrainJob, "+
			"because Kueue does not count it toward quota; define the claims in the runtime or in spec.runtimePatches")}
	}

	podSets := render.KueuePodSets(job, runtime)
	reserved := corev1.ResourceList{}
	requested := corev1.ResourceList{}
	for _, set := range podSets {
		if err := validateKueueLimits(job, set); err != nil {
			return field.ErrorList{err}
		}
		addRequests(reserved, set.Pod, set.Count)

		if rjob := trainjob.FindReplicatedJob(&objects.JobSet.Spec, set.Name); rjob != nil {
			addRequests(requested, &rjob.Template.Spec.Template.Spec, render.CreatedPods(rjob))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(requested)) {
		if want, got := requested[name], reserved[name]; want.Cmp(got) > 0 {
			path, fix := fixQuota(job, runtime, objects, podSets, name)
			return field.ErrorList{field.Forbidden(path, fmt.Sprintf("the pods request %s %s, but Kueue would reserve %s; %s",
				&want, name, &got, fix))}
		}
	}

	return nil
}

// validateKueueLimits rejects a request that exceeds its limit in Kueue's view of a pod.
func validateKueueLimits(job *trainer.TrainJob, set render.KueuePodSet) *field.Error {
	for _, container := range slices.Concat(set.Pod.InitContainers, set.Pod.Containers) {
		for _, name := range slices.Sorted(maps.Keys(container.Resources.Limits)) {
			if request, limit := container.Resources.Requests[name], container.Resources.Limits[name]; request.Cmp(limit) > 0 {
				return field.Forbidden(overridePath(job, name), fmt.Sprintf("Kueue would never admit the TrainJob, because with the runtime's "+
					"resources, container %s has a %s request of %s and a limit of %s; "+fixRequestAndLimit, container.Name, name, &request, &limit))
			}
		}
	}

	return nil
}

// addRequests adds the requests of a number of pods to total. The pods themselves count as a
// resource, and so does each ResourceClaimTemplate.
func addRequests(total corev1.ResourceList, pod *corev1.PodSpec, count int64) {
	add := func(name corev1.ResourceName, quantity resource.Quantity) {
		quantity.Mul(count)
		quantity.Add(total[name])
		total[name] = quantity
	}

	add(corev1.ResourcePods, resource.MustParse("1"))
	for name, quantity := range gang.PodRequests(pod) {
		add(name, quantity)
	}
	for _, claim := range pod.ResourceClaims {
		if template := claim.ResourceClaimTemplateName; template != nil {
			add(corev1.ResourceName("claims of ResourceClaimTemplate "+*template), resource.MustParse("1"))
		}
	}
}

// fixQuota returns the field that makes Kueue reserve too little of a resource, and how to change it.
func fixQuota(
	job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec, objects *render.Objects, podSets []render.KueuePodSet, name corev1.ResourceName,
) (*field.Path, string) {
	const fixLauncher = "use an MPI runtime that enables runLauncherAsNode and has the label " +
		trainer.LabelAncestorStep + "=" + trainer.StepTrainer + " on its launcher"

	path := overridePath(job, name)
	for _, set := range podSets {
		rjob := trainjob.FindReplicatedJob(&objects.JobSet.Spec, set.Name)
		lacksPods := rjob != nil && render.CreatedPods(rjob) > set.Count
		lacksResources := path != patchesPath && slices.Contains(objects.ResourceJobs, set.Name) && !set.HasResourcesPerNode

		switch {
		case lacksPods && trainjob.FindReplicatedJob(&runtime.Template.Spec, set.Name).Replicas < 1:
			return runtimeNamePath, fmt.Sprintf("in the runtime, remove replicatedJob %s or set its replicas to 1, as 0 also runs one", set.Name)
		case lacksPods && getTrainer(job).NumNodes == nil:
			return trainerPath.Child("numNodes"), fmt.Sprintf("set it to %d, so that Kueue counts all MPI workers", objects.Nodes)
		case lacksPods:
			return runtimeNamePath, fixLauncher
		case lacksResources && runtime.MLPolicy == nil:
			return path, "set the resources in the runtime instead, or set its mlPolicy.numNodes"
		case lacksResources:
			return path, "set the resources in the runtime instead, or " + fixLauncher
		}
	}

	// Kueue uses a limit only if there is no request, so the runtime's request hides a new limit.
	return path, fixRequestAndLimit
}

// overridePath returns the field with which a TrainJob overrides a resource of its runtime.
func overridePath(job *trainer.TrainJob, name corev1.ResourceName) *field.Path {
	if overrides := getTrainer(job).ResourcesPerNode; overrides != nil && resourceNames(overrides).Has(name) {
		return trainerPath.Child("resourcesPerNode")
	}
	return patchesPath
}

// warnAboutOlderKueue warns about the settings of a queued TrainJob that only Kueue 0.21 and later count.
func (r *Review) warnAboutOlderKueue(job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec, objects *render.Objects) {
	if !trainjob.IsQueued(job) {
		return
	}
	warn := func(path *field.Path, setting string) {
		r.warn(path, "Kueue 0.21 or later is required to count %s toward quota", setting)
	}

	patches := flattenPatches(job)
	for _, pod := range patches.pods {
		if len(pod.value.ResourceClaims) > 0 {
			warn(pod.path.Child("resourceClaims"), "these claims")
		}
	}
	for _, container := range patches.containers {
		if resources := container.value.Resources; resources != nil && resourceNames(resources).Len() > 0 {
			warn(container.path.Child("resources"), "these resources")
		}
	}

	for _, rjob := range objects.JobSet.Spec.ReplicatedJobs {
		if rjob.Replicas > 1 && rjob.Template.Labels[trainer.LabelAncestorStep] != "" {
			warn(runtimeNamePath, fmt.Sprintf("the %d replicas of replicatedJob %s", rjob.Replicas, rjob.Name))
		}
	}

	overrides := getTrainer(job).ResourcesPerNode
	if overrides == nil || objects.TrainerJob == "" {
		return
	}
	if hasUncountedWorkers(runtime) {
		warn(trainerPath.Child("resourcesPerNode"), "the resources of the MPI workers")
	}
	// Kueue 0.19 replaces the runtime's resources instead of merging them.
	if node := trainjob.FindNodeContainer(&objects.JobSet.Spec, objects.ResourceJobs[0]); node != nil {
		for _, name := range sets.List(resourceNames(&node.Resources).Difference(resourceNames(overrides))) {
			if render.IsDevice(name) {
				warn(trainerPath.Child("resourcesPerNode"), fmt.Sprintf("the runtime's %s, which this field omits,", name))
			}
		}
	}
}

// hasUncountedWorkers reports whether a runtime has MPI workers to which Kueue before 0.21 does not
// apply resourcesPerNode.
func hasUncountedWorkers(runtime *trainer.TrainingRuntimeSpec) bool {
	if framework.NameOf(runtime.MLPolicy) != framework.MPI || ptr.Deref(runtime.MLPolicy.MPI.RunLauncherAsNode, false) {
		return false
	}
	return slices.ContainsFunc(runtime.Template.Spec.ReplicatedJobs, func(rjob jobset.ReplicatedJob) bool {
		return rjob.Name == trainjob.MPIWorkers && !trainjob.HasTrainerLabel(&rjob)
	})
}
