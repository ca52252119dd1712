package run

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
)

func TestIsKnownToBeStored(t *testing.T) {
	now := time.Now()
	job := func(age time.Duration, exitCode int32) trainer.TrainJob {
		job := trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(now.Add(-age))}}
		if exitCode != 0 {
			job.Status.LastFailure = &trainer.Failure{ExitCode: &exitCode}
		}
		return job
	}

	for name, tc := range map[string]struct {
		jobs []trainer.TrainJob
		want bool
	}{
		"the first run":          {},
		"a sweep":                {jobs: []trainer.TrainJob{job(24*time.Hour, 0), job(time.Minute, 0)}, want: true},
		"a crash of the script":  {jobs: []trainer.TrainJob{job(time.Minute, 1)}, want: true},
		"the runs of yesterday":  {jobs: []trainer.TrainJob{job(24*time.Hour, 0)}},
		"a run could not unpack": {jobs: []trainer.TrainJob{job(time.Minute, 0), job(time.Minute, launch.ExitNotUnpacked)}},
	} {
		if got := isKnownToBeStored(tc.jobs, now); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
