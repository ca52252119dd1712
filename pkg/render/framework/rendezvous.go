package framework

import (
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// RendezvousPort is the port on which the other training pods connect to pod 0.
const RendezvousPort = 29500

// rendezvousPort is unnamed, because a name could conflict with an existing port name in the pod.
func rendezvousPort() corev1.ContainerPort {
	return corev1.ContainerPort{ContainerPort: RendezvousPort, Protocol: corev1.ProtocolTCP}
}

// firstPodHost returns the DNS name of the trainer pod with index 0.
func firstPodHost(in Input) string { return podDNSName(in, in.TrainerJob.Name, 0, 0) }

// podDNSName returns the DNS name of the pod with the given completion index in one replica of a
// replicated job.
func podDNSName(in Input, rjob string, replica, index int32) string {
	return fmt.Sprintf("%s-%s-%d-%d.%s", in.TrainJobName, rjob, replica, index, subdomain(in))
}

func subdomain(in Input) string {
	if in.Spec.Network != nil && in.Spec.Network.Subdomain != "" {
		return in.Spec.Network.Subdomain
	}
	return in.TrainJobName
}

// rendezvousEndpoint returns the host and port of the first training pod.
func rendezvousEndpoint(in Input) string {
	return fmt.Sprintf("%s:%d", firstPodHost(in), RendezvousPort)
}

// completionIndex returns an environment variable source for the pod's completion index.
func completionIndex() *corev1.EnvVarSource {
	return annotationSource(batchv1.JobCompletionIndexAnnotation)
}

func annotationSource(key string) *corev1.EnvVarSource {
	return &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: fmt.Sprintf("metadata.annotations['%s']", key)}}
}

// validatePodHostnames rejects templates whose pods cannot resolve each other.
func validatePodHostnames(in Input) field.ErrorList {
	network := in.Spec.Network
	disablesHostnames := network != nil && !ptr.Deref(network.EnableDNSHostnames, true)
	if in.Nodes > 1 && disablesHostnames {
		return field.ErrorList{field.Invalid(field.NewPath("spec", "template", "spec", "network", "enableDNSHostnames"), false, fmt.Sprintf(
			"must be true or unset, because the %d training pods resolve each other by host name", in.Nodes))}
	}

	return nil
}

// buildRendezvous returns an Output that only adds environment variables and the rendezvous port to
// the training container.
func buildRendezvous(in Input, env ...corev1.EnvVar) (Output, field.ErrorList) {
	if errs := validatePodHostnames(in); len(errs) > 0 {
		return Output{}, errs
	}
	return Output{
		DNSHostnames: true,
		Containers: []ContainerMutation{{
			ReplicatedJob: in.TrainerJob.Name,
			Container:     in.Node.Name,
			Env:           env,
			Ports:         []corev1.ContainerPort{rendezvousPort()},
		}},
	}, nil
}
