// Package life builds the changes that the history server records during the life of a TrainJob.
package life

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/test/util/builders"
)

// Life is a TrainJob with a backoffLimit, and a clock that each step advances.
type Life struct {
	Job *trainer.TrainJob

	now     metav1.Time
	version int
	// pods holds the pods of the current attempt, and stopped the earlier ones that Change has not returned yet.
	pods, stopped []corev1.Pod
	transitions   []history.Transition
}

// New returns a TrainJob without pods.
func New(namespace, name string, nodes, gpusPerNode int32, created time.Time) *Life {
	l := &Life{Job: builders.TrainJob(name), now: metav1.NewTime(created)}
	l.Job.Namespace = namespace
	l.Job.CreationTimestamp = l.now
	l.Job.Status.Resources = trainer.ResourcesStatus{NumNodes: &nodes, GPUsPerNode: gpusPerNode}
	l.Job.Status.Lifecycle = &trainer.LifecycleLimits{BackoffLimit: new(int32(100))}

	return l
}

// SetState records a transition.
func (l *Life) SetState(state trainer.TrainJobState, reason string) *Life {
	l.Job.Status.Conditions = nil
	builders.State(state, reason, l.now.Time)(l.Job)
	l.transitions = append(l.transitions, timeline.CurrentTransition(l.Job))

	return l
}

// Wait lets time pass.
func (l *Life) Wait(d time.Duration) *Life {
	l.now = metav1.NewTime(l.now.Add(d))
	return l
}

// Start schedules the pods of an attempt, which are ready after d.
func (l *Life) Start(d time.Duration) *Life {
	l.SetState(trainer.TrainJobPending, trainer.ReasonWaitingForPods)
	attempt := strconv.Itoa(int(l.Job.Status.Restarts) + 1)
	running := &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(l.now.Add(d))}
	for index := range int(*l.Job.Status.Resources.NumNodes) {
		l.pods = append(l.pods, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(l.Job.Name, "-", index, "-", l.now.Unix()), CreationTimestamp: l.now, Labels: map[string]string{
				jobset.ReplicatedJobNameKey: "node", batchv1.JobCompletionIndexAnnotation: strconv.Itoa(index), trainer.LabelAttempt: attempt,
			}},
			Status: corev1.PodStatus{
				Phase:             corev1.PodRunning,
				Conditions:        []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: l.now}},
				ContainerStatuses: []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Running: running}}},
			},
		})
	}

	return l.Wait(d).SetState(trainer.TrainJobRunning, trainer.ReasonPodsReady)
}

// Crash reports the root cause of the attempt's end.
func (l *Life) Crash(node, reason string) *Life {
	status := &l.Job.Status
	status.LastFailure = &trainer.Failure{Reason: reason, Index: new(int32(0)), NodeName: node, Attempt: status.Restarts + 1, FailureTime: l.now}

	return l
}

// Hang reports a hang after it has lasted for d.
func (l *Life) Hang(d time.Duration, node string) *Life {
	start := l.now
	l.Wait(d).Crash(node, string(trainer.StallNoProgress)).Job.Status.LastFailure.StallStartTime = &start

	return l
}

// Stop ends the pods after d.
func (l *Life) Stop(d time.Duration) *Life {
	l.Wait(d)
	for _, pod := range l.pods {
		terminated := &corev1.ContainerStateTerminated{StartedAt: pod.Status.ContainerStatuses[0].State.Running.StartedAt, FinishedAt: l.now}
		pod.Status.Phase = corev1.PodFailed
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Terminated: terminated}}}
		l.stopped = append(l.stopped, pod)
	}
	l.pods = nil

	return l
}

// Restart ends the attempt.
func (l *Life) Restart() *Life {
	l.Job.Status.Restarts++
	return l.SetState(trainer.TrainJobPending, trainer.ReasonRestarting)
}

// Finish makes the TrainJob Complete, or Failed because of its last failure.
func (l *Life) Finish(state trainer.TrainJobState) *Life {
	l.Job.Status.CompletionTime = new(l.now)
	if state == trainer.TrainJobFailed {
		return l.SetState(state, l.Job.Status.LastFailure.Reason)
	}

	return l.SetState(state, "AllJobsCompleted")
}

// Change returns the TrainJob, and what has changed since the last call.
func (l *Life) Change() history.Change {
	l.version++
	job := l.Job.DeepCopy()
	job.ResourceVersion = strconv.Itoa(l.version)

	c := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Transitions: l.transitions}
	c.Pods = slices.Concat(l.stopped, l.pods)
	for i := range c.Pods {
		c.Pods[i].ResourceVersion = job.ResourceVersion
	}
	l.stopped = nil
	l.transitions = nil

	return c
}
