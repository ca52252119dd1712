package main

import (
	"context"
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// jobSetPhase is a status of a JobSet, for the scenario that has no JobSet controller.
type jobSetPhase string

const (
	phaseSuspended jobSetPhase = "suspended"
	phaseActive    jobSetPhase = "active" // the Jobs exist, but their pods are not ready
	phaseReady     jobSetPhase = "ready"  // the pods are ready
	phaseCompleted jobSetPhase = "completed"
)

// setPhase moves the JobSets of all given TrainJobs to a phase.
func (env *environment) setPhase(ctx context.Context, phase jobSetPhase, jobs []*trainer.TrainJob) error {
	patch, err := json.Marshal(map[string]any{"status": jobSetStatusForPhase(phase)})
	if err != nil {
		return err
	}

	return env.parallelize(ctx, len(jobs), func(ctx context.Context, i int) error {
		_, err := env.jobSet.JobsetV1alpha2().JobSets(jobs[i].Namespace).
			Patch(ctx, jobs[i].Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")

		return err
	})
}

// jobSetStatusForPhase returns the status of a JobSet in a phase. The benchmark's runtimes have one replicated job, "node".
func jobSetStatusForPhase(phase jobSetPhase) jobset.JobSetStatus {
	counters := jobset.ReplicatedJobStatus{Name: "node"}
	var status jobset.JobSetStatus
	switch phase {
	case phaseActive:
		counters.Active = 1
	case phaseReady:
		counters.Active, counters.Ready = 1, 1
	case phaseCompleted:
		counters.Succeeded = 1
		status.TerminalState = string(jobset.JobSetCompleted)
		status.Conditions = []metav1.Condition{{
			Type: string(jobset.JobSetCompleted), Status: metav1.ConditionTrue, Reason: "AllJobsCompleted",
			Message: "jobset completed successfully", LastTransitionTime: metav1.Now(),
		}}
	}
	status.ReplicatedJobsStatus = []jobset.ReplicatedJobStatus{counters}
	return status
}
