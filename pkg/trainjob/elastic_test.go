package trainjob

import (
	"strings"
	"testing"

	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

// elastic is a job of two to four nodes that has two and asks for so many.
func elastic(asks int32) *trainer.TrainJob {
	return builders.TrainJob("a", builders.Trainer(trainer.Trainer{NumNodes: &asks}), func(job *trainer.TrainJob) {
		job.Status.Nodes = ptr.To[int32](2)
		job.Status.Elastic = &trainer.ElasticStatus{MinNodes: 2, MaxNodes: 4}
	})
}

func TestRescaled(t *testing.T) {
	notElastic := elastic(3)
	notElastic.Status.Elastic = nil
	unknown := elastic(3)
	unknown.Status.Nodes = nil
	silent := elastic(3)
	silent.Spec.Trainer.NumNodes = nil
	without := elastic(3)
	without.Spec.Trainer = nil
	cases := map[string]struct {
		job  *trainer.TrainJob
		want bool
	}{
		"more nodes":                   {elastic(4), true},
		"as many nodes as before":      {elastic(2), false},
		"fewer than the job can have":  {elastic(1), false},
		"more than the job can have":   {elastic(5), false},
		"a job that is not elastic":    {notElastic, false},
		"a job that has not begun":     {unknown, false},
		"a job that does not say":      {silent, false},
		"a job without a trainer part": {without, false},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, got := Rescaled(tc.job)
			expect(t, "rescaled", tc.want, got)
		})
	}
	nodes, _ := Rescaled(elastic(4))
	expect(t, "nodes", int32(4), nodes)
}

func TestNotRescaledIsNewsOnce(t *testing.T) {
	job := elastic(3)
	first := NotRescaled(job, "refused")
	expect(t, "message", "refused", first.Message)
	expect(t, "the job's own", "", job.Status.Elastic.Message)
	job.Status.Elastic = first
	expect(t, "the same again", (*trainer.ElasticStatus)(nil), NotRescaled(job, "refused"))
	expect(t, "not any more", "", NotRescaled(job, "").Message)
	expect(t, "a long one", 4096, len(NotRescaled(job, strings.Repeat("a", 5000)).Message))
	expect(t, "of a job that is not elastic", (*trainer.ElasticStatus)(nil), NotRescaled(builders.TrainJob("b"), "refused"))
}

func TestAnElasticJobRunsWithAsManyNodesAsItNeeds(t *testing.T) {
	for ready, want := range map[int32]trainer.TrainJobState{0: trainer.TrainJobPending, 1: trainer.TrainJobPending, 2: trainer.TrainJobRunning, 3: trainer.TrainJobRunning} {
		job := elastic(4)
		next := Next(job, Observed{JobSet: builders.JobSetOf(job, builders.HeldBack(false)), ReadyNodes: ready}, builders.At(1))
		expect(t, "state", want, next.State)
	}
	fixed := builders.TrainJob("a")
	next := Next(fixed, Observed{JobSet: builders.JobSetOf(fixed, builders.HeldBack(false))}, builders.At(1))
	expect(t, "state of a job that is not elastic", trainer.TrainJobPending, next.State)
}

func TestWhatTheSchedulerSaysIsInTheMessage(t *testing.T) {
	job := builders.TrainJob("a")
	js := builders.JobSetOf(job, builders.HeldBack(false), builders.Jobs(jobset.ReplicatedJobStatus{Name: "node", Active: 1}))
	next := Next(job, Observed{JobSet: js, Scheduler: "Unschedulable: 2 of 3"}, builders.At(1))
	expect(t, "message", `waiting for the pods of job "node" to be ready; the scheduler says: Unschedulable: 2 of 3`, next.Message)
}
