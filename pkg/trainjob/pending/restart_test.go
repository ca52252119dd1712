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
	const (
		noGPUs     = "0/2 nodes are available: 2 Insufficient nvidia.com/gpu."
		noDevices  = "0/2 nodes are available: 2 cannot allocate all claims. still not schedulable"
		noAffinity = "0/2 nodes are available: 1 Insufficient nvidia.com/gpu, 1 node(s) didn't match Pod's node affinity/selector."

		lost     = "lost its nodes in a restart"
		tooLarge = "smaller requests"
	)
	neverReady := func(job *trainer.TrainJob) { job.Status.Attempts[0].ReadyTime = nil }
	resumed := func(job *trainer.TrainJob) { job.Status.ResumeTime = new(metav1.NewTime(builders.Time(20))) }
	training := func(job *trainer.TrainJob) { job.Status.Training = &trainer.TrainingStatus{Attempt: 2} }
	excludesNode := func(job *trainer.TrainJob) {
		job.Status.Recovery = &trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "n1", Excluded: true}}}
	}
	type changes = []builders.TrainJobOption

	for name, tc := range map[string]struct {
		changes changes
		message string
		want    string
	}{
		"without a queue":                 {message: noGPUs, want: lost},
		"another job has claimed devices": {message: noDevices, want: lost},
		"it has never fitted":             {changes: changes{neverReady}, message: noGPUs, want: tooLarge},
		"resumed since":                   {changes: changes{resumed}, message: noGPUs, want: tooLarge},
		"queued":                          {changes: changes{builders.Queue("q")}, message: noGPUs, want: tooLarge},
		"another node pool":               {message: noAffinity, want: lost},
		"an excluded node":                {changes: changes{excludesNode}, message: noAffinity, want: "tries them again within ten minutes"},
		"an excluded node that is gone":   {changes: changes{excludesNode}, message: noGPUs, want: lost},
		"an excluded node while training": {
			changes: changes{excludesNode, training},
			message: noAffinity,
			want:    "excluded nodes after faults (see status.recovery.nodes). Free up",
		},
	} {
		t.Run(name, func(t *testing.T) {
			failed := metav1.NewTime(builders.Time(10))
			job := builders.TrainJob("a")
			job.Status.State = trainer.TrainJobPending
			job.Status.LastFailure = &trainer.Failure{Attempt: 1, FailureTime: failed}
			job.Status.Attempts = []trainer.AttemptRecord{{Attempt: 1, ReadyTime: &failed}}
			for _, change := range tc.changes {
				change(job)
			}

			js := builders.JobSet(job)
			pod := builders.Pod(js, "p", builders.MarkUnschedulable(tc.message))
			blocker, _ := Blocker(job, js, podinfo.Children{Pods: []*podinfo.Pod{podinfo.FromPod(pod)}}, builders.Time(60))
			if blocker == nil || !strings.Contains(blocker.Message, tc.want) {
				t.Errorf("Got blocker %+v, want a message that contains %q", blocker, tc.want)
			}
		})
	}
}
