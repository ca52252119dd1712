package jobstatus

import (
	"slices"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxClaimsDigest is the API's limit for status.finishedSteps.claimsDigest.
const maxClaimsDigest = 64

// recordFinishedSteps updates status.finishedSteps. A step stays recorded after its pods are gone, until a JobSet has other claims.
func recordFinishedSteps(next *trainer.TrainJobStatus, observed Observed) {
	if !trainjob.IsSingleAttempt(observed.JobSet) || trainjob.JobSetCompleted(observed.JobSet) {
		return
	}

	digest := textutil.Truncate(observed.JobSet.Annotations[trainer.AnnotationClaimsDigest], maxClaimsDigest)

	var names []string
	if next.FinishedSteps != nil && next.FinishedSteps.ClaimsDigest == digest {
		names = next.FinishedSteps.ReplicatedJobs
	}
	for _, name := range observed.FinishedSteps {
		if len(names) < trainer.MaxFinishedSteps && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	next.FinishedSteps = nil
	if len(names) > 0 {
		next.FinishedSteps = &trainer.FinishedSteps{ReplicatedJobs: names, ClaimsDigest: digest}
	}
}

// isInitializing reports whether a TrainJob is Running although its trainer job has not started.
func isInitializing(observed Observed, next *trainer.TrainJobStatus) bool {
	rjob, s := trainerJob(observed.JobSet, next)
	if next.State != trainer.TrainJobRunning || rjob.Name == "" {
		return false
	}

	return s.Active+s.Ready+s.Succeeded+s.Failed+observed.Pods.Succeeded[rjob.Name] == 0 && next.Training == nil
}
