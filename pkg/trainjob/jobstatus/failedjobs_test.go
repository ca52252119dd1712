package jobstatus

import (
	"testing"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
)

// failedJobs returns the name of the replicated job for each failed Job in a status.
func failedJobs(status *trainer.TrainJobStatus) []string {
	var names []string
	for _, s := range status.JobsStatus {
		for range s.Failed {
			names = append(names, s.Name)
		}
	}

	return names
}

func TestFailedJobs(t *testing.T) {
	active := builders.ActiveStatus
	succeeded := builders.SucceededStatus
	twoFailed := func(name string) jobset.ReplicatedJobStatus { return jobset.ReplicatedJobStatus{Name: name, Failed: 2} }
	ended := func(action recovery.Action, statuses ...jobset.ReplicatedJobStatus) Observed {
		return Observed{JobSet: makeJobSet(statuses...), Decision: recovery.Decision{Action: action}}
	}
	atDeadline := func(statuses ...jobset.ReplicatedJobStatus) Observed {
		return Observed{JobSet: makeJobSet(statuses...), Failure: errDeadline}
	}

	halfTrained := atDeadline(active("board"), succeeded("train"))
	halfTrained.JobSet.Spec.ReplicatedJobs[1].Replicas = 2
	pipeline := []trainer.JobStatus{{Name: "init"}, {Name: "node"}, {Name: "upload"}}

	for name, tc := range map[string]struct {
		current  []trainer.JobStatus
		finished []string
		observed Observed
		want     []string
	}{
		"a Job fails before the attempt ends": {observed: Observed{JobSet: makeJobSet(twoFailed("train"))}},
		"a restart":                           {observed: ended(recovery.ActionRestart, twoFailed("train"))},
		"completion beside a failed Job":      {observed: ended(recovery.ActionComplete, succeeded("train"), twoFailed("board"))},
		"the deadline before any JobSet":      {observed: Observed{Failure: errDeadline}},
		"the JobSet counts failed Jobs": {
			observed: ended(recovery.ActionFail, twoFailed("init"), builders.EmptyStatus("train")),
			want:     []string{"init", "init"},
		},
		"a sidecar keeps the Job active": {
			observed: ended(recovery.ActionFail, active("train")),
			want:     []string{"train"},
		},
		"every Job has succeeded": {
			observed: ended(recovery.ActionFail, succeeded("init"), succeeded("train")),
			want:     []string{"train"},
		},
		"the deadline during training": {
			observed: atDeadline(succeeded("init"), active("board"), active("train"), builders.EmptyStatus("upload")),
			want:     []string{"train"},
		},
		"the deadline after one of two replicas": {
			observed: halfTrained,
			want:     []string{"train"},
		},
		"the deadline during the upload": {
			observed: atDeadline(succeeded("train"), active("upload")),
			want:     []string{"upload"},
		},
		"the deadline between attempts": {
			current:  pipeline,
			observed: Observed{Failure: errDeadline},
			want:     []string{"node"},
		},
		"the deadline between attempts to upload": {
			current:  pipeline,
			finished: []string{"init", "node"},
			observed: Observed{Failure: errDeadline},
			want:     []string{"upload"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			job := newJob()
			job.Spec.BackoffLimit = new(int32(3))
			job.Status = *Next(job, Observed{}, builders.Epoch)
			job.Status.JobsStatus = tc.current
			job.Status.FinishedSteps = &trainer.FinishedSteps{ReplicatedJobs: tc.finished}

			job.Status = *Next(job, tc.observed, builders.Epoch)

			expectEqual(t, "failed Jobs", tc.want, failedJobs(&job.Status))
			expectEqual(t, "in the next sync", tc.want, failedJobs(Next(job, Observed{JobSet: tc.observed.JobSet}, builders.Epoch)))
			expectEqual(t, "without the JobSet", tc.want, failedJobs(Next(job, Observed{}, builders.Epoch)))
		})
	}

	t.Run("without a backoff limit, the counts are the JobSet's", func(t *testing.T) {
		failing := Observed{JobSet: makeJobSet(twoFailed("train"))}
		expectEqual(t, "before the end", []string{"train", "train"}, failedJobs(Next(newJob(), failing, builders.Epoch)))
		expectEqual(t, "at the deadline", nil, failedJobs(Next(newJob(), atDeadline(active("train")), builders.Epoch)))
	})
}
