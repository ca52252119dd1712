package framework

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
)

// Environment variables used to compute a pod's index when the trainer job has multiple replicas.
const (
	envReplicaIndex = "TRAINJOB_REPLICA_INDEX"
	envPodIndex     = "TRAINJOB_POD_INDEX"
)

// maxFluxReplicas ensures that the Flux hostlist, which has an entry per replica, fits in a ConfigMap.
const maxFluxReplicas = 1000

// validateReplicas validates the trainer job's replicas against the node count and the framework.
func validateReplicas(in Input) field.ErrorList {
	replicas := in.TrainerJob.Replicas
	if replicas <= 1 {
		return nil
	}

	invalid := func(detail string) field.ErrorList {
		return field.ErrorList{field.Invalid(trainerJobPath(in).Child("replicas"), replicas, detail)}
	}

	switch name := NameOf(in.Policy); {
	case name == MPI:
		return invalid("must be 1, because MPI supports only one launcher; set replicas on the workers instead")
	case ElasticPolicy(in.Policy) != nil:
		return invalid("must be 1 when spec.mlPolicy.torch.elasticPolicy is set")
	case name == Flux && replicas > maxFluxReplicas:
		return invalid(fmt.Sprintf("must be at most %d for Flux", maxFluxReplicas))
	case in.Nodes < replicas || in.Nodes%replicas != 0: // The limit on the number of nodes also limits the number of Jobs.
		return field.ErrorList{field.Invalid(nodesPath(in), in.Nodes, fmt.Sprintf(
			"must be a positive multiple of the %d replicas of replicatedJob %s; set spec.trainer.numNodes to a value such as %[1]d",
			replicas, in.TrainerJob.Name))}
	}

	return nil
}

func trainerJobPath(in Input) *field.Path {
	return field.NewPath("spec", "template", "spec", "replicatedJobs").Key(in.TrainerJob.Name)
}

// setIndexesAcrossReplicas makes the indexes unique if the trainer job has multiple replicas,
// because completion indexes start at 0 in each Job. The downward API does not support arithmetic,
// so the index variable is set to an expression, which a shell wrapper evaluates before it execs
// the container command.
func setIndexesAcrossReplicas(in Input, mutations []ContainerMutation) field.ErrorList {
	if in.TrainerJob.Replicas <= 1 {
		return nil
	}

	var errs field.ErrorList
	containers := ContainerIndex{}
	for i := range mutations {
		mutation := &mutations[i]
		at := slices.IndexFunc(mutation.Env, func(env corev1.EnvVar) bool {
			return reflect.DeepEqual(env.ValueFrom, completionIndex())
		})
		if at < 0 || mutation.ReplicatedJob != in.TrainerJob.Name {
			continue
		}

		index := mutation.Env[at].Name
		mutation.Env = slices.Replace(mutation.Env, at, at+1,
			corev1.EnvVar{Name: envReplicaIndex, ValueFrom: annotationSource(jobset.JobIndexKey)},
			corev1.EnvVar{Name: envPodIndex, ValueFrom: completionIndex()},
			corev1.EnvVar{
				Name:  index,
				Value: fmt.Sprintf("$(%s)*%d+$(%s)", envReplicaIndex, in.Nodes/in.TrainerJob.Replicas, envPodIndex),
			})

		// The kubelet unescapes "$$" to "$". The framework's own wrapper runs second, because it
		// can read the index.
		setIndex := []string{"/bin/sh", "-c", fmt.Sprintf(`export %s=$$(($%[1]s)); exec "$@"`, index), "sh"}
		mutation.Wrapper = slices.Concat(setIndex, mutation.Wrapper)

		container := containers.Find(in.TrainerJob, mutation.Container)
		path := field.NewPath("spec", "trainer")
		if container != in.Node {
			path = trainerJobPath(in).Child("template", "spec", "template", "spec", "containers").Key(container.Name)
		}

		reason := fmt.Sprintf("replicatedJob %s has %d replicas, which requires a shell wrapper to set %s",
			in.TrainerJob.Name, in.TrainerJob.Replicas, index)
		reference := "$(" + index + ")"
		refers := func(text string) bool { return strings.Contains(text, reference) }
		inCommand := slices.ContainsFunc(slices.Concat(container.Command, container.Args), refers)
		inEnv := slices.ContainsFunc(container.Env, func(env corev1.EnvVar) bool { return refers(env.Value) })

		switch {
		case len(container.Command) == 0:
			errs = append(errs, field.Required(path.Child("command"), "must be specified because "+reason))
		case inCommand || inEnv:
			errs = append(errs, field.Invalid(path, reference,
				"may not be used in command, args or env because "+reason+"; read the environment variable at run time instead"))
		}
	}

	return errs
}
