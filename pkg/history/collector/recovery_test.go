package collector

import (
	"encoding/json"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestProgressTimeUpdateDoesNotRecordTransition(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Epoch))
	for i := range 3 {
		job = job.DeepCopy()
		setVersion(job, i+1)
		job.Status.LastProgressTime = new(metav1.NewTime(builders.Time(i)))
		f.onTrainJob(job, false)
		if record := f.flushAndGetRecord(job.UID); len(record.Transitions) != 1 || len(record.ProgressHistory) != 0 {
			t.Fatalf("got transitions %+v and progress %+v, want one transition", record.Transitions, record.ProgressHistory)
		}
	}
}

func TestTerminationMessageMasking(t *testing.T) {
	const message = "ValueError: HF_TOKEN=hunter2"
	job := builders.TrainJob("a", builders.State(trainer.TrainJobFailed, "FailedJobs", builders.Epoch))
	job.Status.Message, job.Status.Conditions[0].Message = message, message
	job.Status.LastFailure, job.Status.Stall = &trainer.Failure{Message: message}, &trainer.Stall{Message: message}
	f := newFixture(t)
	f.onTrainJob(f.applyTransform(job), false)
	record := f.flushAndGetRecord(job.UID)
	stored, err := json.Marshal(record)
	if err != nil || strings.Contains(string(stored), "hunter2") || record.Job.Status.LastFailure.Message != "ValueError: HF_TOKEN=(masked)" {
		t.Errorf("got record %s and error %v, want the secret masked", stored, err)
	}
}
