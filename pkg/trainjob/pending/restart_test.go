package pending

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
)

func TestNodesLostInRestart(t *testing.T) {
	const lost, tooLarge = "lost its nodes in a restart", "smaller requests"

	for name, tc := range map[string]struct {
		change builders.TrainJobOption
		want   string
	}{
		"without a queue":     {change: func(*trainer.TrainJob) {}, want: lost},
		"it has never fitted": {change: func(job *trainer.TrainJob) { job.Status.Attempts[0].ReadyTime = nil }, want: tooLarge},
		"resumed since":       {change: func(job *trainer.TrainJob) { job.Status.ResumeTime = new(metav1.NewTime(builders.Time(20))) }, want: tooLarge},
		"queued":              {change: func(job *trainer.TrainJob) { job.Labels = map[string]string{trainer.LabelKueueQueueName: "q"} }, want: tooLarge},
		"excluded node": {
			change: func(job *trainer.TrainJob) {
				job.Status.Recovery = &trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "n1", Excluded: true}}}
			},
			want: "has excluded nodes",
		},
	} {
		t.Run(name, func(t *testing.T) {
			failed := metav1.NewTime(builders.Time(10))
			job := builders.TrainJob("a")
			job.Status.State = trainer.TrainJobPending
			job.Status.LastFailure = &trainer.Failure{Attempt: 1, FailureTime: failed}
			job.Status.Attempts = []trainer.AttemptRecord{{Attempt: 1, ReadyTime: &failed}}
			tc.change(job)

			js := builders.JobSet(job)
			const message = "0/2 nodes are available: 1 Insufficient nvidia.com/gpu, 1 node(s) didn't match Pod's node affinity/selector."
			pod := builders.Pod(js, "p", builders.MarkUnschedulable(message))
			blocker, _ := Blocker(job, js, podinfo.Children{Pods: []*podinfo.Pod{podinfo.FromPod(pod)}}, builders.Time(60))
			if blocker == nil || !strings.Contains(blocker.Message, tc.want) {
				t.Errorf("Got blocker %+v, want a message that contains %q", blocker, tc.want)
			}
		})
	}
}
