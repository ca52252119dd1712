package render

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
)

// omitFinishedSteps removes the replicated jobs that need not run again from the JobSet, and
// records them in an annotation.
func omitFinishedSteps(js *jobset.JobSet, finished []string) {
	if len(finished) == 0 {
		return
	}

	omitted := omittedBeforeTraining(js, finished)
	if trainjob.IncludesTraining(js, finished) {
		omitted = omittedAfterTraining(js)
		metav1.SetMetaDataAnnotation(&js.ObjectMeta, trainjob.AnnotationTrainingFinished, "true")
	}

	var skipped []trainjob.SkippedStep
	for i := range js.Spec.ReplicatedJobs {
		if rjob := &js.Spec.ReplicatedJobs[i]; omitted.Has(rjob.Name) {
			skipped = append(skipped, trainjob.SkippedStep{Name: rjob.Name, Replicas: rjob.Replicas})
		}
	}
	for _, step := range skipped {
		removeJob(&js.Spec, step.Name)
	}
	trainjob.SetSkippedSteps(js, skipped)
}

// omittedBeforeTraining returns the finished steps that an attempt omits if it trains. It keeps a
// step that mounts a hostPath, because the next pods can run on other nodes. It also keeps a step
// that depends on a remaining replicated job, because training would no longer wait for that job.
func omittedBeforeTraining(js *jobset.JobSet, finished []string) sets.Set[string] {
	roles := trainjob.Roles(js)
	omitted := sets.New[string]()
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		waits := slices.ContainsFunc(rjob.DependsOn, func(d jobset.DependsOn) bool { return !omitted.Has(d.Name) })
		isFinished := roles[rjob.Name] == trainjob.RoleBefore && slices.Contains(finished, rjob.Name)
		if isFinished && !waits && !mountsHostPath(&rjob.Template.Spec.Template.Spec) {
			omitted.Insert(rjob.Name)
		}
	}

	return omitted
}

// omittedAfterTraining returns all replicated jobs but the steps after training, and the servers
// that those wait for.
func omittedAfterTraining(js *jobset.JobSet) sets.Set[string] {
	roles := trainjob.Roles(js)
	required := trainjob.RequiredJobs(js)
	servers := sets.New[string]()
	omitted := sets.New[string]()

	// A replicated job can depend only on earlier ones.
	for i := range slices.Backward(js.Spec.ReplicatedJobs) {
		rjob := &js.Spec.ReplicatedJobs[i]
		if roles[rjob.Name] != trainjob.RoleAfter && !servers.Has(rjob.Name) {
			omitted.Insert(rjob.Name)
			continue
		}

		for _, dependency := range rjob.DependsOn {
			// Training has finished only once all jobs before and beside it that must complete have.
			hasFinished := required.Has(dependency.Name) || roles[dependency.Name] == trainjob.RoleTraining
			if !hasFinished {
				servers.Insert(dependency.Name)
			}
		}
	}

	return omitted
}
