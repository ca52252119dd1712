package pending

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// jobSetReportTimeout is how long the JobSet controller may take to report a finished Job before
// the status names that controller.
const jobSetReportTimeout = 30 * time.Second

// UnreportedJob returns a blocker if the JobSet controller is late in reporting a finished Job.
// Until it does, the TrainJob neither restarts nor finishes. Otherwise, the result is nil and the
// time until the controller is late, or zero. js may be nil.
func UnreportedJob(js *jobset.JobSet, jobs []*podinfo.Job, now time.Time) (*trainer.Blocker, time.Duration) {
	if !trainjob.JobSetActive(js) || trainjob.JobSetSuspended(js) {
		return nil, 0
	}
	job := firstUnreportedJob(js, jobs)
	if job == nil {
		return nil, 0
	}

	late := job.FinishedAt.Add(jobSetReportTimeout)
	if now.Before(late) {
		return nil, late.Sub(now)
	}

	problem := fmt.Sprintf("Job %q has completed, but JobSet has not reported the completion.", job.Name)
	if job.Failed {
		problem = fmt.Sprintf("Job %q has failed, but JobSet has not reported the failure.", job.Name)
	}

	return &trainer.Blocker{
		Reason:     trainer.ReasonWaitingForJobSet,
		Kind:       trainer.BlockerKindJobSet,
		Name:       js.Name,
		Message:    problem + " Check that the JobSet controller is running, and read its log.",
		ReportTime: metav1.NewTime(late),
	}, 0
}

// firstUnreportedJob returns the first Job to finish that the JobSet's status does not count, or
// nil. That status has only totals, so it is assumed to count the Jobs that finished first.
func firstUnreportedJob(js *jobset.JobSet, jobs []*podinfo.Job) *podinfo.Job {
	var finished []*podinfo.Job
	for _, job := range jobs {
		// JobSet has already acted on a Job that it has deleted or restarted.
		isCurrent := job.DeletionTimestamp.IsZero() && job.Attempt == trainjob.JobSetAttempt(js)
		if job.Finished && isCurrent {
			finished = append(finished, job)
		}
	}
	slices.SortFunc(finished, func(a, b *podinfo.Job) int {
		return cmp.Or(a.FinishedAt.Compare(b.FinishedAt), cmp.Compare(a.Name, b.Name))
	})

	reported := map[string]int32{}
	for _, status := range js.Status.ReplicatedJobsStatus {
		reported[status.Name] = status.Succeeded + status.Failed
	}

	for _, job := range finished {
		if reported[job.ReplicatedJob] <= 0 {
			return job
		}
		reported[job.ReplicatedJob]--
	}

	return nil
}
