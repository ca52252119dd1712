package trainjob

import (
	"fmt"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// A drained training pod exits with code 0, its Job counts a success, and JobSet starts the upload
// before the controller can react. The containers of such steps therefore require a key of a
// ConfigMap, the gate, which the controller adds once the status records that training has finished.
// The kubelet does not start a container without that key:
// https://kubernetes.io/docs/tasks/configure-pod-container/configure-pod-configmap/#restrictions

const (
	// AnnotationGate marks a JobSet whose steps after training wait for the gate. It names the gate's ConfigMap.
	AnnotationGate = "trainer.kubeflow.org/gate"
	// GateKey is the key that opens the gate, and the environment variable that refers to it.
	GateKey = "TRAINJOB_TRAINING_FINISHED"
)

// GateName returns the name of a TrainJob's gate. It contains part of the UID, so that the open
// gate of a deleted TrainJob is never reused.
func GateName(job *trainer.TrainJob) string {
	return fmt.Sprintf("%s-gate-%.8s", job.Name, job.UID)
}

// StepsToGate returns the replicated jobs that follow training. It returns nil if the controller
// may be unable to record training before they have run, because they would then wait forever.
func StepsToGate(js *jobset.JobSet) []string {
	// Steps are recorded only with a backoffLimit, and this JobSet's training is recorded already.
	if !UsesRecovery(js) || OmitsTraining(js) {
		return nil
	}
	// The Jobs are in another cluster.
	if JobsAreRemote(js) {
		return nil
	}
	// The status may have no space left for training.
	awaited := AwaitedJobs(js)
	if awaited.Len() > trainer.MaxFinishedSteps {
		return nil
	}

	// Training is recorded only with all required jobs beside it, and one of them can be waiting for
	// a step, as an evaluator waits for an exported model. That includes MPI workers.
	roles := Roles(js)
	for name := range RequiredJobs(js) {
		precedesStep := roles[name] == RoleTraining && awaited.Has(name)
		if !roles[name].IsStep() && !precedesStep {
			return nil
		}
	}

	var steps []string
	for i := range js.Spec.ReplicatedJobs {
		if name := js.Spec.ReplicatedJobs[i].Name; roles[name] == RoleAfter {
			steps = append(steps, name)
		}
	}

	return steps
}

// HasGate reports whether a JobSet was created with a gate.
func HasGate(js *jobset.JobSet) bool { return js.Annotations[AnnotationGate] != "" }
