package render

import (
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/util/textutil"
)

var namePath = field.NewPath("metadata", "name")

// validateNameLengths rejects names that are far too long to be valid. It runs first, because
// rendering and validation copy these names into an environment variable or an error for each entry
// of a list.
func validateNameLengths(spec *jobset.JobSetSpec) field.ErrorList {
	tooLong := func(name string) bool { return len(name) > validation.DNS1123SubdomainMaxLength }
	invalid := func(path *field.Path, name string) field.ErrorList {
		return field.ErrorList{field.Invalid(path, textutil.TruncateValue(name, maxValueBytes), "must be no more than 63 characters")}
	}
	if network := spec.Network; network != nil && tooLong(network.Subdomain) {
		return invalid(field.NewPath("spec", "template", "spec", "network", "subdomain"), network.Subdomain)
	}

	for i := range spec.ReplicatedJobs {
		rjob := &spec.ReplicatedJobs[i]
		path := replicatedJobsPath.Index(i)
		if tooLong(rjob.Name) {
			return invalid(path.Child("name"), rjob.Name)
		}

		pod := &rjob.Template.Spec.Template.Spec
		path = path.Child("template", "spec", "template", "spec")
		if k := slices.IndexFunc(pod.InitContainers, func(c corev1.Container) bool { return tooLong(c.Name) }); k >= 0 {
			return invalid(path.Child("initContainers").Index(k).Child("name"), pod.InitContainers[k].Name)
		}
		if k := slices.IndexFunc(pod.Containers, func(c corev1.Container) bool { return tooLong(c.Name) }); k >= 0 {
			return invalid(path.Child("containers").Index(k).Child("name"), pod.Containers[k].Name)
		}
	}

	return nil
}

// longestPodName returns the name of the pod with the highest indexes, with a placeholder for the
// random suffix.
func longestPodName(jobSet string, rjob *jobset.ReplicatedJob) string {
	name := fmt.Sprintf("%s-%s-%d", jobSet, rjob.Name, max(rjob.Replicas, 1)-1)
	if job := &rjob.Template.Spec; ptr.Deref(job.CompletionMode, batchv1.IndexedCompletion) == batchv1.IndexedCompletion {
		// If there are no pods, use the index -1 to match the JobSet webhook.
		pods := ptr.Deref(job.Completions, ptr.Deref(job.Parallelism, 1))
		name = fmt.Sprintf("%s-%d", name, pods-1)
	}
	return name + "-xxxxx"
}

// validatePodNames checks that all pod names are DNS labels. This also covers the Job and Service
// names, which are prefixes of the pod names.
func validatePodNames(js *jobset.JobSet) field.ErrorList {
	const limit = validation.DNS1035LabelMaxLength

	// Report the longest invalid name, so that the user needs to shorten the TrainJob's name only once.
	var invalid string
	for i := range js.Spec.ReplicatedJobs {
		name := longestPodName(js.Name, &js.Spec.ReplicatedJobs[i])
		if len(name) > len(invalid) && len(validation.IsDNS1035Label(name)) > 0 {
			invalid = name
		}
	}
	if invalid == "" {
		return nil
	}

	detail := "generated pod name " + textutil.TruncateValue(invalid, 2*maxValueBytes)
	if excess := len(invalid) - limit; excess > 0 {
		detail += fmt.Sprintf(" has %d characters and exceeds the limit of %d: shorten the name of the TrainJob or the replicatedJob by %d",
			len(invalid), limit, excess)
		if maxLength := len(js.Name) - excess; maxLength > 0 {
			detail = fmt.Sprintf("must be no more than %d characters, because the %s", maxLength, detail)
		}
	} else {
		detail += " must be a DNS-1035 label (lowercase alphanumeric characters or '-', starting with a letter)"
	}

	return field.ErrorList{field.Invalid(namePath, textutil.TruncateValue(js.Name, maxValueBytes), detail)}
}
