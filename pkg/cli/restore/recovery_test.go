package restore

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestRestoreStalledJob(t *testing.T) {
	at := func(seconds int) metav1.Time { return metav1.NewTime(builders.Time(seconds)) }
	saved := savedJob(withStatus(trainer.TrainJobRunning, withZeroCounts, func(s *trainer.TrainJobStatus) {
		s.Attempt = &trainer.Attempt{ReadyTime: at(20)}
		s.LastProgressTime = new(at(100))
		s.LastFailure = &trainer.Failure{Reason: trainer.FailureError}
		s.Stall = &trainer.Stall{Reason: trainer.StallNoProgress, Since: at(100), DeadlineExceeded: true}
		s.TimeSpent = &trainer.TimeSpent{RunningSeconds: 80, LastUpdateTime: at(100)}
	}))
	restarted := saved.Status.DeepCopy()
	restarted.Attempt, restarted.Stall, restarted.TimeSpent.LastUpdateTime = nil, nil, at(5000)
	createdAt := func(seconds int) *jobset.JobSet {
		return makeJobSet(saved, func(js *jobset.JobSet) { js.CreationTimestamp = at(seconds) })
	}
	for name, tc := range map[string]struct {
		jobSet *jobset.JobSet
		want   *trainer.TrainJobStatus
	}{
		"no JobSet":        {want: restarted},
		"recreated JobSet": {jobSet: createdAt(4000), want: restarted},
		"original JobSet":  {jobSet: createdAt(10), want: &saved.Status},
	} {
		t.Run(name, func(t *testing.T) {
			observed := ClusterState{Job: newJob(), JobSet: tc.jobSet}
			observed.Job.CreationTimestamp = at(5000)
			got := desiredStatus(saved, observed)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Fatalf("unexpected status (-want +got):\n%s", diff)
			}
			observed.Simulate(Step{Action: ActionWriteStatus, Status: got}, newUID)
			if again := desiredStatus(saved, observed); again != nil {
				t.Errorf("desiredStatus() after the restore = %+v, want nil", again)
			}
		})
	}
}

func TestRestoreElapsedTime(t *testing.T) {
	status := &trainer.TrainJobStatus{
		State:            trainer.TrainJobRunning,
		LastProgressTime: new(metav1.NewTime(builders.Time(100))),
		TimeSpent:        &trainer.TimeSpent{LastUpdateTime: metav1.NewTime(builders.Time(20))},
	}
	clearAttempt(status, metav1.NewTime(builders.Time(5000)))
	if got := status.TimeSpent.RunningSeconds; got != 80 {
		t.Errorf("got %d running seconds, want 80", got)
	}
}
