package logs

import (
	"fmt"
	"slices"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
)

// Pod 0 can be deleted at any time after a failure, and can print until then, for example about a last checkpoint. Its log is
// therefore read once in each of these stages, and the latest successful read is saved.
const (
	stageRunning     = "running"
	stageTerminating = "terminating"
	stageTerminated  = "terminated"
	// stageAttemptEnds is the last chance to read a pod that has not terminated.
	stageAttemptEnds = "end"
)

// requestFirstPod requests the log of pod 0 in its current stage, unless the pod has no log that can be read.
func (c *Controller) requestFirstPod(a Attempt) {
	pod := findFirstPod(a)
	if pod == nil || pod.NodeNotReady() {
		return
	}

	stage := stageRunning
	switch {
	case pod.Terminated:
		stage = stageTerminated
	case a.Decision.EndsWithFailure():
		stage = stageAttemptEnds
	case pod.DeletionTimestamp != nil:
		stage = stageTerminating
	}

	c.add(a, fmt.Sprintf("%s/%s", pod.Name, stage), &request{
		kind:   savedlogs.FirstPod,
		source: source{pod: pod.Name},
		cause:  &trainer.Failure{Attempt: pod.Attempt},
	})
}

// findFirstPod returns the newest pod with index 0, or MPI launcher, that has started. It returns nil if there is none.
func findFirstPod(a Attempt) *podinfo.Pod {
	i := trainjob.TrainerIndex(a.JobSet)
	if i < 0 {
		return nil
	}

	var newest *podinfo.Pod
	for _, pod := range a.Children.Pods {
		isFirst := pod.Index == 0 || pod.ReplicatedJob == "launcher"
		if !isFirst || pod.NotStarted || pod.ReplicatedJob != a.JobSet.Spec.ReplicatedJobs[i].Name {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp) {
			newest = pod
		}
	}

	return newest
}

// bestRead returns the latest request that has succeeded, or else the latest. It returns nil if there are none.
func bestRead(requests []*request) *request {
	for _, r := range slices.Backward(requests) {
		if result := r.result.Load(); result != nil && result.err == nil {
			return r
		}
	}
	if len(requests) == 0 {
		return nil
	}

	return requests[len(requests)-1]
}
