package validation

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// minPlausibleSize is the size in bytes below which a request or a limit lacks its unit, or has the wrong one.
const minPlausibleSize = 1 << 20

// tinySize is a request or a limit that is above zero and below minPlausibleSize.
type tinySize struct {
	path *field.Path
	size resource.Quantity
}

// describe returns the problem and its fix.
func (t tinySize) describe() string {
	// A small number probably stands for gibibytes, and a larger one for mebibytes.
	// One that is larger still was written with k instead of M.
	const (
		maxLikelyGibibytes = 256
		maxLikelyMebibytes = 99_999
	)

	switch milli := t.size.MilliValue(); {
	case milli%1000 != 0:
		return fmt.Sprintf("%s is less than 1Mi, because m means thousandths of a byte; you probably mean %dMi", &t.size, milli)
	case t.size.Format == resource.BinarySI:
		return fmt.Sprintf("%s is less than 1Mi; you probably mean %dMi", &t.size, max(t.size.Value()>>10, 1))
	case t.size.Value() > maxLikelyMebibytes:
		return fmt.Sprintf("%s is less than 1Mi; you probably mean %dMi", &t.size, t.size.Value()/1000)
	case t.size.Value() <= maxLikelyGibibytes:
		return fmt.Sprintf("%d is a number of bytes; you probably mean %[1]dGi", t.size.Value())
	}

	return fmt.Sprintf("%d is a number of bytes; you probably mean %[1]dMi", t.size.Value())
}

func (r *Review) warnAboutSizes(sizes []tinySize) {
	for _, size := range sizes {
		r.warn(size.path, "%s", size.describe())
	}
}

// warnAboutInheritedSizes warns about a size that a TrainJob gets from its runtime. Without the
// webhook, nothing else validates the runtime.
func (r *Review) warnAboutInheritedSizes(job *trainer.TrainJob, rendered *jobset.JobSetSpec) {
	// The rendered pods also have the TrainJob's own sizes, which have their own warnings.
	if len(tinySizesOfTrainJob(job)) > 0 {
		return
	}
	if sizes := tinySizesOfJobSet(rendered); len(sizes) > 0 {
		r.warn(runtimeNamePath, "in %s, %s: %s", describeRuntime(job), sizes[0].path, sizes[0].describe())
	}
}

func tinySizesOfTrainJob(job *trainer.TrainJob) []tinySize {
	sizes := appendTinySizes(nil, trainerPath.Child("resourcesPerNode"), getTrainer(job).ResourcesPerNode)
	for _, container := range flattenPatches(job).containers {
		sizes = appendTinySizes(sizes, container.path.Child("resources"), container.value.Resources)
	}

	return sizes
}

func tinySizesOfJobSet(spec *jobset.JobSetSpec) []tinySize {
	var sizes []tinySize
	for i := range spec.ReplicatedJobs {
		pod := &spec.ReplicatedJobs[i].Template.Spec.Template.Spec
		path := jobsPath.Key(spec.ReplicatedJobs[i].Name).Child("template", "spec", "template", "spec")

		sizes = appendTinySizes(sizes, path.Child("resources"), pod.Resources)
		for _, c := range pod.InitContainers {
			sizes = appendTinySizes(sizes, path.Child("initContainers").Key(c.Name).Child("resources"), &c.Resources)
		}
		for _, c := range pod.Containers {
			sizes = appendTinySizes(sizes, path.Child("containers").Key(c.Name).Child("resources"), &c.Resources)
		}
	}

	return sizes
}

// appendTinySizes appends those of resources, which may be nil.
func appendTinySizes(sizes []tinySize, path *field.Path, resources *corev1.ResourceRequirements) []tinySize {
	if resources == nil {
		return sizes
	}

	check := func(listName string, list corev1.ResourceList) {
		for _, name := range []corev1.ResourceName{corev1.ResourceMemory, corev1.ResourceEphemeralStorage} {
			if size := list[name]; size.Sign() > 0 && size.CmpInt64(minPlausibleSize) < 0 {
				sizes = append(sizes, tinySize{path: path.Child(listName).Key(string(name)), size: size})
			}
		}
	}
	check("requests", resources.Requests)
	check("limits", resources.Limits)

	return sizes
}
