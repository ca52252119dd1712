package trainjob

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestObstacleChecksBackOffToAMinute(t *testing.T) {
	job := builders.TrainJob("a")
	job.Status.LastTransitionTime = &metav1.Time{Time: builders.At(0)}
	for name, tc := range map[string]struct {
		last, now time.Time
		want      time.Duration
	}{
		"the first waits for the grace period": {time.Time{}, builders.At(2), 3 * time.Second},
		"the first is due after it":            {time.Time{}, builders.At(6), 0},
		"the delay doubles":                    {builders.At(20), builders.At(21), 19 * time.Second},
		"the delay ends at a minute":           {builders.At(600), builders.At(600), time.Minute},
	} {
		if got := NextObstacleCheck(job, tc.last, tc.now, MaxPollPeriod); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
	expect(t, "the first, with a short period", time.Second, NextObstacleCheck(job, time.Time{}, builders.At(1), 2*time.Second))
	expect(t, "a later one", time.Second, NextObstacleCheck(job, builders.At(20), builders.At(21), 2*time.Second))
}

func TestAnObstacleIsKeptOnlyInStatesThatItExplains(t *testing.T) {
	for name, tc := range map[string]struct {
		state        trainer.TrainJobState
		reason, kind string
		kept         bool
	}{
		"waiting for pods":            {trainer.TrainJobPending, trainer.ReasonWaitingForPods, trainer.ObstaclePod, true},
		"pending for something else":  {trainer.TrainJobPending, trainer.ReasonCreationFailed, trainer.ObstaclePod, false},
		"running with its pods":       {trainer.TrainJobRunning, "", trainer.ObstaclePod, false},
		"running without its Service": {trainer.TrainJobRunning, "", trainer.ObstacleService, true},
		"failed":                      {trainer.TrainJobFailed, "", trainer.ObstaclePod, true},
		"suspended":                   {trainer.TrainJobSuspended, "", trainer.ObstaclePod, false},
	} {
		seen := Observed{JobSet: &jobset.JobSet{}, Obstacle: &trainer.Obstacle{Kind: tc.kind}}
		if got := nextObstacle(seen, tc.state, Cause{Reason: tc.reason}); (got != nil) != tc.kept {
			t.Errorf("%s: %v, want kept: %t", name, got, tc.kept)
		}
	}
}

func TestPodsAreAwaitedUntilOneJobIsReady(t *testing.T) {
	js := &jobset.JobSet{Status: jobset.JobSetStatus{ReplicatedJobsStatus: []jobset.ReplicatedJobStatus{{Active: 1}}}}
	ready, suspended := js.DeepCopy(), js.DeepCopy()
	ready.Status.ReplicatedJobsStatus[0].Ready = 1
	suspended.Spec.Suspend = new(true)
	for js, want := range map[*jobset.JobSet]bool{js: true, ready: false, suspended: false, nil: false} {
		if got := AwaitsPods(js); got != want {
			t.Errorf("%+v: %t, want %t", js, got, want)
		}
	}
}
