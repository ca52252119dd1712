package gang

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
)

// Members returns the names of the replicated jobs that start at the same time as the primary one.
// Including pods that start earlier or later would make the gang unschedulable.
func Members(spec *jobset.JobSetSpec, primary string) sets.Set[string] {
	jobs := spec.ReplicatedJobs
	at := slices.IndexFunc(jobs, func(r jobset.ReplicatedJob) bool { return r.Name == primary })
	if at < 0 {
		return nil
	}

	members := sets.New(primary)
	dependencies := sets.New(jobs[at].DependsOn...)
	for i := range jobs {
		if !trainjob.StartsInOrder(spec) && dependencies.Equal(sets.New(jobs[i].DependsOn...)) {
			members.Insert(jobs[i].Name)
		}
	}

	return members
}

// gangMembers returns the members of the gang that the JobSet has.
func gangMembers(in Input) []*jobset.ReplicatedJob {
	return matchingJobs(in, in.Members.Has)
}

// matchingJobs returns the JobSet's replicated jobs whose names match.
func matchingJobs(in Input, matches func(name string) bool) []*jobset.ReplicatedJob {
	var members []*jobset.ReplicatedJob
	for i := range in.JobSet.Spec.ReplicatedJobs {
		if rjob := &in.JobSet.Spec.ReplicatedJobs[i]; matches(rjob.Name) {
			members = append(members, rjob)
		}
	}

	return members
}

// primaryJobName returns the name of the primary replicated job, which determines gang membership.
func primaryJobName(in Input) string {
	return cmp.Or(in.GangJob, in.TrainerJob)
}

// podCount returns the initial number of pods in a replicated job.
func podCount(rjob *jobset.ReplicatedJob) int64 {
	job := &rjob.Template.Spec
	pods := ptr.Deref(job.Parallelism, 1)
	if job.Completions != nil {
		pods = min(pods, *job.Completions)
	}
	return int64(max(rjob.Replicas, 1)) * int64(pods)
}

// requiredPods returns the number of pods that a replicated job contributes to the minimum gang size.
func requiredPods(in Input, rjob *jobset.ReplicatedJob) int64 {
	if rjob.Name == primaryJobName(in) {
		return max(podCount(rjob)-in.ExtraPods, 0)
	}
	return podCount(rjob)
}

// gangSize returns the minimum number of pods required to schedule a gang. It excludes members that
// depend, directly or transitively, on another member, because JobSet creates their pods only after
// the gang has been scheduled.
func gangSize(in Input, members []*jobset.ReplicatedJob) int64 {
	var size int64
	isMember := sets.New(members...)
	gated := sets.New[string]() // Replicated jobs that cannot become ready before the gang is scheduled.

	// Dependencies always appear earlier in the list, so a single pass is sufficient.
	for i := range in.JobSet.Spec.ReplicatedJobs {
		rjob := &in.JobSet.Spec.ReplicatedJobs[i]
		followsGated := trainjob.StartsInOrder(&in.JobSet.Spec) && gated.Len() > 0
		dependsOnGated := slices.ContainsFunc(rjob.DependsOn, func(d jobset.DependsOn) bool { return gated.Has(d.Name) })

		switch {
		case followsGated || dependsOnGated:
			gated.Insert(rjob.Name)
		case isMember.Has(rjob) && podCount(rjob) > 0:
			gated.Insert(rjob.Name)
			size += requiredPods(in, rjob)
		}
	}

	return size
}
