package pytorchjob

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
)

// This file translates the Master's part in the start and the completion of a PyTorchJob.

// The values of cleanPodPolicy.
const (
	cleanNone    = "None"
	cleanRunning = "Running"
	cleanAll     = "All"
)

var cleanPodPolicyPath = runPolicyPath.Child("cleanPodPolicy")

// waitsForWorkers reports whether the TrainJob needs more pods to succeed than the PyTorchJob, unless
// it gets a success policy. An elastic TrainJob already completes with pod 0.
func (c *converter) waitsForWorkers() bool {
	return c.hasMasterAndWorkers() && c.source.Spec.ElasticPolicy == nil
}

// completesWithMaster reports whether the TrainJob gets a success policy.
//
// A PyTorchJob succeeds with its Master. With the default cleanPodPolicy, its Workers then keep
// running, and may still save their results. A success policy would stop them.
func (c *converter) completesWithMaster() bool {
	policy := c.source.Spec.RunPolicy.CleanPodPolicy
	stopsWorkers := policy == cleanRunning || policy == cleanAll
	return c.waitsForWorkers() && stopsWorkers
}

// convertCompletion sets the success policy of the runtime's replicated jobs.
func (c *converter) convertCompletion() {
	spec := &c.Runtime.Spec.Template.Spec
	switch {
	case !c.waitsForWorkers():
	case !c.completesWithMaster():
		c.warn(cleanPodPolicyPath, "the TrainJob completes when all pods have succeeded, not only the Master; "+
			"if the Workers do not exit with code 0 by themselves, set this field to Running, and convert again")
	case c.isUniform():
		rule := batchv1.SuccessPolicyRule{SucceededIndexes: new("0")}
		spec.ReplicatedJobs[0].Template.Spec.SuccessPolicy = &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{rule}}
	default:
		spec.SuccessPolicy = &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: []string{master}}
	}
}

// convertStartOrder makes the Workers wait for the init containers that only the Master has.
//
// Training Operator starts the Workers' containers once the Master is ready. Without that, they
// could read a dataset that the Master is still downloading.
func (c *converter) convertStartOrder() {
	if !c.hasMasterAndWorkers() {
		return
	}

	runsFirst := func(container corev1.Container) bool { return !trainjob.IsSidecar(&container) }
	if c.isUniform() || !slices.ContainsFunc(c.groups[0].template.Spec.InitContainers, runsFirst) {
		c.warn(replicasPath, "the Workers no longer wait for the Master to be ready, "+
			"and fail if they do not retry the connection, as in old PyTorch versions")
		return
	}

	workers := trainjob.FindReplicatedJob(&c.Runtime.Spec.Template.Spec, worker)
	workers.DependsOn = []jobset.DependsOn{{Name: master, Status: jobset.DependencyReady}}
}
