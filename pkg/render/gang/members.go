package gang

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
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
	for i := range jobs {
		if !isSequential(spec) && sameDependencies(&jobs[i], &jobs[at]) {
			members.Insert(jobs[i].Name)
		}
	}

	return members
}

// gangMembers returns the members of the gang that the JobSet has.
func gangMembers(in Input) []*jobset.ReplicatedJob {
	var members []*jobset.ReplicatedJob
	for i := range in.JobSet.Spec.ReplicatedJobs {
		if rjob := &in.JobSet.Spec.ReplicatedJobs[i]; in.Members.Has(rjob.Name) {
			members = append(members, rjob)
		}
	}

	return members
}

// primaryJobName returns the name of the primary replicated job, which determines gang membership.
func primaryJobName(in Input) string {
	if in.GangJob != "" {
		return in.GangJob
	}
	return in.TrainerJob
}

// isSequential reports whether the replicated jobs are started in order.
func isSequential(spec *jobset.JobSetSpec) bool {
	return spec.StartupPolicy != nil && spec.StartupPolicy.StartupPolicyOrder == jobset.InOrder
}

// sameDependencies reports whether two replicated jobs have the same dependencies, in any order.
func sameDependencies(a, b *jobset.ReplicatedJob) bool {
	within := func(a, b []jobset.DependsOn) bool {
		return !slices.ContainsFunc(a, func(d jobset.DependsOn) bool { return !slices.Contains(b, d) })
	}
	return within(a.DependsOn, b.DependsOn) && within(b.DependsOn, a.DependsOn)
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
		followsGated := isSequential(&in.JobSet.Spec) && gated.Len() > 0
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
