package model

import (
	"math/rand/v2"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// execution is shared by the pods that a Job creates after it is started or resumed.
type execution struct {
	attempt *attempt
	// unschedulable is true if no node has capacity for the pods.
	unschedulable bool
	// lacksNode is true if the last index finds no node, so that the other ranks time out.
	lacksNode bool
	// missingPod is the pod of that index.
	missingPod *corev1.Pod
	// brokenIndex is the index in which a broken program raises its exception.
	brokenIndex int
	// fragile is true if the other ranks exit with an error when one rank is gone. Otherwise they wait for its replacement.
	fragile bool
	// finishAt is the elapsed time at which the ranks exit with code 0.
	finishAt time.Duration
	// ranks holds the process of every pod that has been bound to a node.
	ranks []*rank
}

// newExecution decides how the pods of a Job that has been started or resumed behave.
func (s *simulation) newExecution(random *rand.Rand, job *batchv1.Job) *execution {
	name := getJobName(job)
	t := &execution{
		brokenIndex:   random.IntN(int(*job.Spec.Completions)),
		unschedulable: s.inFaultPeriod() && s.canBeBlocked(name) && oneIn(random, 8),
		fragile:       !s.elastic && name == trainerJob && oneIn(random, 2),
		finishAt:      s.pickFinishTime(random, name),
	}
	s.checker.onJobStarted(job, t)

	if s.scripted {
		t.lacksNode = s.lacksNode.Load()
	} else if s.fullCluster && s.canBeBlocked(name) {
		excluded, _ := getUnwantedNodes(&job.Spec.Template.Spec)
		t.unschedulable = t.unschedulable || len(excluded) > 0

		needsPeers := name == trainerJob && !s.elastic && *job.Spec.Completions > 1
		t.lacksNode = needsPeers && !t.unschedulable && s.elapsed() < trainingFaultPeriod && oneIn(random, 3)
	}

	return t
}

// pickFinishTime returns the elapsed time at which the pods of a replicated job that starts now exit with code 0.
func (s *simulation) pickFinishTime(random *rand.Rand, name string) time.Duration {
	// With progress reporting, most TrainJobs keep running so that they can stall.
	canStall := s.reporting && !oneIn(random, 10)

	switch {
	case neverFinishes(name):
		return never
	case name == uploadJob && s.lateFaults:
		return s.elapsed() + randomDuration(random, 15*time.Second)
	case name != trainerJob:
		return s.elapsed() + randomDuration(random, 3*time.Second)
	case canStall || s.brokenProgram:
		return never
	case s.hasUpload && !oneIn(random, 8):
		return s.elapsed() + randomDuration(random, 3*time.Second) // The upload must start while there are faults.
	case oneIn(random, 3):
		return never
	}

	return s.elapsed() + randomDuration(random, 30*time.Second)
}
