package framework

import (
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Environment variables that training code passes to jax.distributed.initialize.
const (
	jaxNumProcesses       = "JAX_NUM_PROCESSES"
	jaxProcessID          = "JAX_PROCESS_ID"
	jaxCoordinatorAddress = "JAX_COORDINATOR_ADDRESS"
)

// buildJAX configures JAX's distributed initialization. One process manages all
// devices on its node, so the process count equals the node count, and numProcPerNode
// has no effect, as in Kubeflow Trainer.
func buildJAX(in Input) (Output, field.ErrorList) {
	if JAXDetectsPeers(in.TrainerJob, in.Node) {
		return buildRendezvous(in)
	}

	env := []corev1.EnvVar{
		{Name: jaxNumProcesses, Value: strconv.Itoa(int(in.Nodes))},
		{Name: jaxProcessID, ValueFrom: completionIndex()},
		{Name: jaxCoordinatorAddress, Value: rendezvousEndpoint(in)},
	}

	// Kubeflow Trainer reserves the variables of other frameworks, but lets a TrainJob set these.
	for _, own := range ptr.Deref(in.Trainer, trainer.Trainer{}).Env {
		env = slices.DeleteFunc(env, func(injected corev1.EnvVar) bool { return injected.Name == own.Name })
	}

	return buildRendezvous(in, env...)
}

// JAXDetectsPeers reports whether JAX pods get no environment variables, so that they rely on those of a
// TPU. A process ID that is unique across replicas needs a shell, which cannot wrap an image's entrypoint.
func JAXDetectsPeers(trainerJob *jobset.ReplicatedJob, node *corev1.Container) bool {
	return trainerJob.Replicas > 1 && len(node.Command) == 0
}
