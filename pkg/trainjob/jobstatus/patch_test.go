package jobstatus

import (
	"math"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestStatusPatch(t *testing.T) {
	type status = trainer.TrainJobStatus
	job := newJob()
	job.ResourceVersion = "7"
	job.Status = status{
		State:         trainer.TrainJobPending,
		JobsStatus:    []trainer.JobStatus{{Name: "node", Active: 1}},
		TrainerStatus: &trainer.TrainerStatus{ProgressPercentage: new(int32(50))},
		Elastic:       &trainer.ElasticStatus{MinNodes: 1, Message: "rejected"},
	}
	for name, tc := range map[string]struct {
		change func(*status)
		want   string
	}{
		"no change":            {func(*status) {}, ""},
		"changed field":        {func(s *status) { s.State = trainer.TrainJobRunning }, `{"state":"Running"}`},
		"added field":          {func(s *status) { s.Resources.NumNodes = new(int32) }, `{"resources":{"numNodes":0}}`},
		"emptied list":         {func(s *status) { s.JobsStatus = nil }, `{"jobsStatus":null}`},
		"removed nested field": {func(s *status) { s.Elastic.Message = "" }, `{"elastic":{"message":null}}`},
		"zero counters": {
			func(s *status) { s.JobsStatus[0].Active = 0 },
			`{"jobsStatus":[{"name":"node","ready":0,"succeeded":0,"failed":0,"active":0,"suspended":0}]}`,
		},
		"large number": {
			func(s *status) {
				s.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(math.MaxInt64))}
			},
			`{"lifecycle":{"activeDeadlineSeconds":9223372036854775807}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			next := job.Status.DeepCopy()
			tc.change(next)
			patch, err := StatusPatch(job, next)
			if err != nil {
				t.Fatal(err)
			}
			want := tc.want
			if want != "" {
				want = `{"metadata":{"resourceVersion":"7","uid":"a-uid"},"status":` + want + `}`
			}
			expectEqual(t, "patch", want, string(patch))
		})
	}
}
