package trainjob

import (
	"fmt"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// obstacleGrace is the delay before the first obstacle check: most jobs get their pods
// sooner.
const obstacleGrace = 5 * time.Second

// WaitsForPods says whether the status of a job says that its pods are waited for.
func WaitsForPods(job *trainer.TrainJob) bool {
	return job.Status.State == trainer.TrainJobPending && job.Status.Reason == trainer.ReasonWaitingForPods
}

// NextObstacleCheck is the time until the next check, 0 for now, with a backoff up to the
// poll period. `last` is the time of the last check, zero for none.
func NextObstacleCheck(job *trainer.TrainJob, last, now time.Time, pollPeriod time.Duration) time.Duration {
	wait := min(obstacleGrace, pollPeriod) - inState(job, now)
	if !last.IsZero() {
		wait = max(wait, last.Add(min(RecheckAfter(job, last), pollPeriod)).Sub(now))
	}
	return min(max(wait, 0), pollPeriod)
}

// isObstacle says whether there is one: its zero value says that there is none.
func isObstacle(o *trainer.Obstacle) bool { return o != nil && *o != trainer.Obstacle{} }

// nextObstacle is the obstacle that a job has in its next state, nil for none. One that has
// lasted until the job has failed is kept, for whoever asks why.
func nextObstacle(seen Observed, state trainer.TrainJobState, cause Cause) *trainer.Obstacle {
	o := seen.Obstacle
	if !isObstacle(o) {
		return nil
	}
	switch state {
	case trainer.TrainJobPending:
		if cause.Reason != trainer.ReasonWaitingForPods || seen.JobSet == nil {
			return nil
		}
	case trainer.TrainJobRunning:
		if o.Kind != trainer.ObstacleService {
			return nil // one job has its pods: it is no longer known to be so
		}
	case trainer.TrainJobFailed:
	default:
		return nil
	}
	return o
}

// readyMessage says which job has its pods. They may be ready and not find one another.
func readyMessage(name string, obstacle *trainer.Obstacle) string {
	message := fmt.Sprintf("all pods of job %q are ready", name)
	if isObstacle(obstacle) && obstacle.Kind == trainer.ObstacleService {
		message += ", but " + obstacle.Message
	}
	return message
}
