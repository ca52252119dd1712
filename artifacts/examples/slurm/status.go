package main

import (
	"context"
	"encoding/json"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

func isFinished(trainJob *unstructured.Unstructured) bool {
	for _, c := range getConditions(trainJob) {
		if (c.Type == "Complete" || c.Type == "Failed") && c.Status == metav1.ConditionTrue {
			return true
		}
	}
	return false
}

func getConditions(trainJob *unstructured.Unstructured) []metav1.Condition {
	var status struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	raw, _, _ := unstructured.NestedMap(trainJob.Object, "status")
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(raw, &status) // the API server has validated the status
	return status.Conditions
}

func hasJobCondition(job *batchv1.Job, condition batchv1.JobConditionType) bool {
	for _, c := range job.Status.Conditions {
		if c.Type == condition && c.Status == corev1.ConditionTrue {
			return true
		}
	}
	return false
}

// stateFromJob derives a TrainJob's state from its Job, which may be nil.
func stateFromJob(job *batchv1.Job, suspended bool) (state, reason, message string) {
	switch {
	case job != nil && hasJobCondition(job, batchv1.JobComplete):
		return "Complete", "BatchCompleted", "the batch job completed"
	case job != nil && hasJobCondition(job, batchv1.JobFailed):
		return "Failed", "BatchFailed", "the batch job failed"
	case suspended:
		return "Suspended", "Suspended", "spec.suspend is true"
	case job != nil && ptr.Deref(job.Status.Ready, 0) > 0:
		return "Running", "BatchRunning", "the batch job is running"
	}
	return "Pending", "BatchQueued", "the batch job is queued"
}

// updateStatus patches a TrainJob's state, conditions and counters if the state or reason changed.
// The patch fails with a conflict if the TrainJob was modified concurrently.
func (c *controller) updateStatus(ctx context.Context, trainJob *unstructured.Unstructured, job *batchv1.Job, suspended bool) error {
	state, reason, message := stateFromJob(job, suspended)
	oldState, _, _ := unstructured.NestedString(trainJob.Object, "status", "state")
	oldReason, _, _ := unstructured.NestedString(trainJob.Object, "status", "reason")
	if oldState == state && oldReason == reason {
		return nil
	}
	now := metav1.NewTime(time.Now().UTC().Truncate(time.Second))
	status := map[string]any{
		"state": state, "reason": reason, "message": message, "conditions": conditionsForState(getConditions(trainJob), state, reason, message, now),
	}
	if oldState != state {
		status["lastTransitionTime"] = now
	}
	if oldState == "Suspended" && (state == "Pending" || state == "Running") {
		status["resumeTime"] = now
	}
	if state == "Complete" || state == "Failed" {
		status["completionTime"] = now
	}
	if job != nil {
		status["jobsStatus"] = []map[string]any{{
			"name": "batch", "active": job.Status.Active, "ready": ptr.Deref(job.Status.Ready, 0),
			"succeeded": job.Status.Succeeded, "failed": job.Status.Failed, "suspended": 0,
		}}
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": trainJob.GetResourceVersion(), "uid": trainJob.GetUID()},
		"status":   status,
	})
	if err != nil {
		return err
	}
	_, err = c.dynamic.Resource(trainJobsResource).Namespace(trainJob.GetNamespace()).
		Patch(ctx, trainJob.GetName(), types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// conditionsForState sets the Suspended, Complete or Failed condition that matches state and removes the
// other two. It preserves all other conditions.
func conditionsForState(conditions []metav1.Condition, state, reason, message string, now metav1.Time) []metav1.Condition {
	for _, t := range []string{"Suspended", "Complete", "Failed"} {
		if t != state {
			meta.RemoveStatusCondition(&conditions, t)
			continue
		}
		meta.SetStatusCondition(&conditions, metav1.Condition{
			Type: state, Status: metav1.ConditionTrue, Reason: reason, Message: message, LastTransitionTime: now,
		})
	}
	return conditions
}
