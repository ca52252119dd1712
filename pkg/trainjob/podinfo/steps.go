package podinfo

import (
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
)

// FinishedSteps returns the trainjob.Steps of a JobSet that have succeeded, in the JobSet's order. js may be nil.
//
// A Job's success is not enough, because it also counts a pod that was stopped and exited with code 0. Each of the pods that
// it counts must therefore be seen to have succeeded undisturbed.
func FinishedSteps(js *jobset.JobSet, children Children) []string {
	if js == nil {
		return nil
	}

	steps := trainjob.Steps(js)
	if steps.Len() == 0 {
		return nil
	}

	succeededPods := map[Member]int32{}
	for _, pod := range children.Pods {
		if pod.Terminated && pod.Succeeded && pod.DeletionTimestamp.IsZero() {
			succeededPods[pod.Member]++
		}
	}

	succeededJobs := map[string]int32{}
	for _, job := range children.Jobs {
		if job.Finished && !job.Failed && succeededPods[job.Member] >= job.Succeeded {
			succeededJobs[job.ReplicatedJob]++
		}
	}

	var finished []string
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		if steps.Has(rjob.Name) && succeededJobs[rjob.Name] >= rjob.Replicas {
			finished = append(finished, rjob.Name)
		}
	}

	return finished
}
