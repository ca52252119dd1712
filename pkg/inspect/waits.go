package inspect

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// PendingReason describes why a TrainJob or some of its pods are not running.
type PendingReason struct {
	// Reason is a CamelCase reason, such as Unschedulable, ImagePullBackOff, FailedCreate or Queued.
	Reason string `json:"reason"`
	// Message contains the details from the component that reported the reason.
	Message string `json:"message,omitempty"`
	// Pods lists the names of the affected pods. It is empty if the reason does not apply to specific pods.
	Pods []string `json:"pods,omitempty"`
}

// pendingReasons returns the pending reasons of an unfinished TrainJob.
func pendingReasons(o *Objects, s *Status) []PendingReason {
	if trainjob.IsSuspended(o.Job) {
		return []PendingReason{suspendedReason(o)}
	}
	if s.State != trainer.TrainJobPending {
		return podReasons(o.Pods) // Events do not apply, because they outlast the problems that they report.
	}
	if s.Reason == trainer.ReasonRestarting { // Any remaining pods and events belong to the attempt that ended.
		return []PendingReason{{Reason: s.Reason, Message: s.Message}}
	}
	var all []PendingReason
	if s.Reason != "" && s.Reason != trainer.ReasonWaitingForPods {
		all = append(all, PendingReason{Reason: s.Reason, Message: s.Message})
	}
	all = append(all, podReasons(o.Pods)...)
	if len(o.Pods) == 0 || len(all) == 0 {
		all = append(all, reasonsFromEvents(o)...)
	}
	return all
}

func suspendedReason(o *Objects) PendingReason {
	queue := o.Queue
	if queue == nil {
		if name := o.Job.Labels[trainer.LabelKueueQueueName]; name != "" {
			queue = &Queue{Name: name}
		}
	}
	if queue == nil {
		return PendingReason{Reason: "Suspended", Message: fmt.Sprintf(`spec.suspend is true: run "kubectl trainjob resume %s" to resume it`, o.Job.Name)}
	}
	return PendingReason{Reason: "Queued", Message: fmt.Sprintf("queue %q: %s", queue.Name, cmp.Or(queue.Message, "waiting for admission by Kueue"))}
}

// reasonKey is used to group identical pending reasons.
type reasonKey struct{ reason, message string }

// podReasons groups the pods by pending reason, with the most frequent reason first.
func podReasons(pods []corev1.Pod) []PendingReason {
	var all []PendingReason
	index := map[reasonKey]int{}
	for _, pod := range LatestPods(pods) {
		b := podinfo.GetWaitingState(pod)
		if b == nil || !pod.DeletionTimestamp.IsZero() {
			continue
		}
		key := reasonKey{b.Reason, b.Message}
		i, found := index[key]
		if !found {
			i = len(all)
			index[key] = i
			all = append(all, PendingReason{Reason: b.Reason, Message: untrusted.Sanitize(b.Message)})
		}
		all[i].Pods = append(all[i].Pods, pod.Name)
	}
	slices.SortStableFunc(all, func(a, b PendingReason) int { return cmp.Compare(len(b.Pods), len(a.Pods)) })
	return all
}

// reasonsFromEvents returns up to three recent warnings about the JobSet and its Jobs, such as a failure to
// create pods.
func reasonsFromEvents(o *Objects) []PendingReason {
	var all []PendingReason
	seen := map[reasonKey]bool{}
	events := slices.SortedFunc(slices.Values(o.Events), func(a, b corev1.Event) int {
		return podinfo.EventTime(&b).Compare(podinfo.EventTime(&a).Time)
	})
	for _, e := range events {
		if kind := e.InvolvedObject.Kind; e.Type != corev1.EventTypeWarning || (kind != "Job" && kind != "JobSet") {
			continue
		}
		b := reasonKey{e.Reason, trainjob.FirstLine(e.Message)}
		if seen[b] || len(all) == 3 {
			continue
		}
		seen[b] = true
		all = append(all, PendingReason{Reason: b.reason, Message: e.InvolvedObject.Kind + " " + e.InvolvedObject.Name + ": " + b.message})
	}
	return all
}
