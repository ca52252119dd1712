package model

import (
	"math/rand/v2"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/util/builders"
)

// The replicated jobs of the largest pipeline. Each arrow is a dependency with the status Complete, except the server's, which
// has the status Ready:
//
//	dataset --> tokenizer --> node --> upload
//	                model ----^ ^
//	               server ------'
//	evaluator
//	tensorboard
const (
	datasetJob   = "dataset"
	tokenizerJob = "tokenizer"
	modelJob     = "model"
	trainerJob   = "node"
	uploadJob    = "upload"
	serverJob    = "server"
	evaluatorJob = "evaluator"
	sideJob      = "tensorboard"
)

const (
	// sidecarName is the name of the sidecar. The kubelet sorts containers by name, so its status precedes the main container's.
	sidecarName = "metrics"
	// claimTemplate is the name of the volume that holds the output of the steps and of training.
	claimTemplate = "workspace"
	// claimProtection is the finalizer that keeps a claim while a pod uses it.
	claimProtection = "kubernetes.io/pvc-protection"
)

var initializerJobs = []string{datasetJob, tokenizerJob, modelJob}

// pipeline describes the parts of the runtime that do not train. The zero value has none.
type pipeline struct {
	// initializers is how many of initializerJobs precede training.
	initializers int
	// sharded is true if the dataset step has two pods.
	sharded bool
	// hasServer is true if the ranks need a Job that never finishes.
	hasServer bool
	// hasEvaluator is true if success needs a Job that starts at once, and finishes only after the ranks of its attempt.
	hasEvaluator bool
	// hasUpload is true if a step follows training.
	hasUpload bool
	// hasSideJob is true if a Job that never finishes runs beside the others.
	hasSideJob bool
	// hasSidecar is true if each training pod has a second container, which fails only if the main container does.
	hasSidecar bool
	// stepRetries is the backoffLimit of the Jobs that do not train.
	stepRetries int32
}

func randomPipeline(random *rand.Rand) pipeline {
	return pipeline{
		initializers: random.IntN(len(initializerJobs) + 1),
		sharded:      oneIn(random, 2),
		hasServer:    oneIn(random, 4),
		hasEvaluator: oneIn(random, 4),
		hasUpload:    oneIn(random, 2),
		hasSideJob:   oneIn(random, 3),
		hasSidecar:   oneIn(random, 3),
		stepRetries:  pick[int32](random, 0, 2),
	}
}

func (p pipeline) hasSteps() bool { return p.initializers > 0 || p.hasUpload }

// neverFinishes reports whether a replicated job runs until it is stopped.
func neverFinishes(name string) bool { return name == serverJob || name == sideJob }

// isPartner reports whether a replicated job fails and restarts with the ranks.
func isPartner(name string) bool { return name == serverJob || name == evaluatorJob }

// companions returns the replicated jobs that run beside the stages.
func (p pipeline) companions() []string {
	has := map[string]bool{serverJob: p.hasServer, evaluatorJob: p.hasEvaluator, sideJob: p.hasSideJob}

	return filter([]string{serverJob, evaluatorJob, sideJob}, func(name string) bool { return has[name] })
}

// successTargets returns the replicated jobs whose success completes the TrainJob.
func (p pipeline) successTargets() []string {
	if p.hasEvaluator {
		return []string{p.lastJob(), evaluatorJob}
	}

	return []string{p.lastJob()}
}

// stages returns the steps and the trainer job. Each depends only on earlier ones.
func (p pipeline) stages() []string {
	names := append(slices.Clone(initializerJobs[:p.initializers]), trainerJob)
	if p.hasUpload {
		names = append(names, uploadJob)
	}

	return names
}

// lastJob returns the last of the stages.
func (p pipeline) lastJob() string {
	if p.hasUpload {
		return uploadJob
	}

	return trainerJob
}

// inputs returns the replicated jobs whose output a replicated job needs, directly or not.
func (p pipeline) inputs(name string) []string {
	switch name {
	case tokenizerJob:
		return []string{datasetJob}
	case trainerJob, uploadJob:
		stages := p.stages()
		return stages[:slices.Index(stages, name)]
	}

	return nil
}

// dependsOn returns the inputs of a replicated job that it does not get through another input, and its server.
func (p pipeline) dependsOn(name string) []jobset.DependsOn {
	var dependencies []jobset.DependsOn
	for _, input := range p.inputs(name) {
		isIndirect := slices.ContainsFunc(p.inputs(name), func(other string) bool { return slices.Contains(p.inputs(other), input) })
		if !isIndirect {
			dependencies = append(dependencies, jobset.DependsOn{Name: input, Status: jobset.DependencyComplete})
		}
	}
	if name == trainerJob && p.hasServer {
		dependencies = append(dependencies, jobset.DependsOn{Name: serverJob, Status: jobset.DependencyReady})
	}

	return dependencies
}

// addTo adds the pipeline to a JobSet template that has only the trainer job.
func (p pipeline) addTo(spec *jobset.JobSetSpec) {
	node := spec.ReplicatedJobs[0]
	if pod := &node.Template.Spec.Template.Spec; p.hasSidecar {
		pod.Containers = append(pod.Containers, corev1.Container{Name: sidecarName, Image: sidecarName})
	}

	newReplicatedJob := func(name string) jobset.ReplicatedJob {
		rjob := builders.ReplicatedJob(name, "", name)
		rjob.Template.Spec.BackoffLimit = new(p.stepRetries)
		if name == datasetJob && p.sharded {
			rjob.Template.Spec.Parallelism = new(int32(2))
			rjob.Template.Spec.Completions = new(int32(2))
		}
		return rjob
	}

	spec.ReplicatedJobs = nil
	for _, name := range p.companions() {
		spec.ReplicatedJobs = append(spec.ReplicatedJobs, newReplicatedJob(name))
	}
	for _, name := range p.stages() {
		rjob := node
		if name != trainerJob {
			rjob = newReplicatedJob(name)
		}
		rjob.DependsOn = p.dependsOn(name)
		if p.hasSteps() {
			rjob.Template.Spec.Template.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: claimTemplate, MountPath: "/workspace"}}
		}
		spec.ReplicatedJobs = append(spec.ReplicatedJobs, rjob)
	}

	if p.hasSteps() {
		claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: claimTemplate}}
		spec.VolumeClaimPolicies = []jobset.VolumeClaimPolicy{{Templates: []corev1.PersistentVolumeClaim{claim}}}
	}
	if p.hasServer || p.hasSideJob {
		spec.SuccessPolicy = &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: p.successTargets()}
	}
}
