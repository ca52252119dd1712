package validation

import (
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/framework"
)

// maxObjectBytes is etcd's default request size limit.
const maxObjectBytes = 3 << 19

// validateJobSet checks the size of a JobSet. It also validates cross-field references, as the
// JobSet webhook does.
func validateJobSet(js *jobset.JobSet) field.ErrorList {
	spec := &js.Spec
	errs := render.ValidateVolumeClaims(spec)
	jobs := sets.New[string]()
	for _, rjob := range spec.ReplicatedJobs {
		for k, dependency := range rjob.DependsOn {
			if !jobs.Has(dependency.Name) && len(errs) < framework.MaxErrors {
				errs = append(errs, invalidf(jobsPath.Key(rjob.Name).Child("dependsOn").Index(k).Child("name"), dependency.Name,
					"must refer to a replicatedJob that is listed earlier"))
			}
		}
		jobs.Insert(rjob.Name)
	}

	checkReferences := func(path *field.Path, names ...string) {
		for _, name := range names {
			if !jobs.Has(name) && len(errs) < framework.MaxErrors {
				errs = append(errs, invalidf(path, name, "must be one of the template's replicatedJobs: %s", framework.ReplicatedJobNames(spec)))
			}
		}
	}

	if policy := spec.SuccessPolicy; policy != nil {
		checkReferences(templatePath.Child("successPolicy", "targetReplicatedJobs"), policy.TargetReplicatedJobs...)
	}

	if policy := spec.FailurePolicy; policy != nil {
		for i, rule := range policy.Rules {
			checkReferences(templatePath.Child("failurePolicy", "rules").Index(i).Child("targetReplicatedJobs"), rule.TargetReplicatedJobs...)
		}
	}

	if spec.Coordinator != nil {
		checkReferences(templatePath.Child("coordinator", "replicatedJob"), spec.Coordinator.ReplicatedJob)
	}

	// The rendered JobSet can exceed the etcd size limit even if the runtime and the TrainJob are
	// each within it.
	if data, _ := json.Marshal(js); len(data) > maxObjectBytes {
		errs = append(errs, field.Invalid(templatePath, len(data), fmt.Sprintf(
			"the JobSet would exceed the API server's limit of %d bytes: shorten the commands, arguments and environment variables",
			maxObjectBytes)))
	}

	return errs
}
