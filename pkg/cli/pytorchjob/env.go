package pytorchjob

import (
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
)

// The environment variables that the controller sets for torchrun.
var (
	staticEnv  = []string{"PET_NNODES", "PET_NPROC_PER_NODE", "PET_NODE_RANK", "PET_MASTER_ADDR", "PET_MASTER_PORT"}
	elasticEnv = []string{
		"PET_NNODES", "PET_NPROC_PER_NODE", "PET_RDZV_BACKEND", "PET_RDZV_ENDPOINT", "PET_RDZV_ID", "PET_MAX_RESTARTS",
		"TORCH_DISABLE_SHARE_RDZV_TCP_STORE",
	}
)

// convertEnv gives a group's containers the environment variables that Training Operator sets. Like
// Training Operator, it skips init containers.
func (c *converter) convertEnv(group *podGroup) {
	reserved := staticEnv
	if c.source.Spec.ElasticPolicy != nil {
		reserved = elasticEnv
	}

	pod := &group.template.Spec
	for i, container := range pod.InitContainers {
		path := group.path.Child("spec", "initContainers").Index(i).Child("env")
		for j := range container.Env {
			c.convertEnvSource(group, &container.Env[j], path.Index(j))
		}
	}

	var sidecars []string
	for i := range pod.Containers {
		container := &pod.Containers[i]
		path := group.path.Child("spec", "containers").Index(i).Child("env")
		container.Env = c.mergeEnv(group, container.Env, reserved, path)
		if container.Name != trainer.ContainerNode {
			sidecars = append(sidecars, container.Name)
		}
	}

	if c.isUniform() && len(sidecars) > 0 {
		c.Runtime.Spec.MLPolicy.Torch.EnvInjection = &trainer.EnvInjection{
			Targets: []trainer.EnvInjectionTarget{{JobName: group.name, ContainerNames: sidecars}},
		}
	}
}

// mergeEnv returns Training Operator's variables, followed by those of the container's own that
// they, the reserved ones or a later entry do not override.
func (c *converter) mergeEnv(group *podGroup, own []corev1.EnvVar, reserved []string, path *field.Path) []corev1.EnvVar {
	added := c.operatorEnv()
	overridden := sets.New(reserved...)
	for _, env := range added {
		overridden.Insert(env.Name)
	}

	merged := slices.Clone(added)
	for i, env := range own {
		later := own[i+1:]
		isRepeated := slices.ContainsFunc(later, func(other corev1.EnvVar) bool { return other.Name == env.Name })

		switch {
		case slices.Contains(added, env):
		case !isRepeated && !overridden.Has(env.Name):
			c.convertEnvSource(group, &env, path.Index(i))
			merged = append(merged, env)
		case isReferenced(env.Name, later):
			// A TrainJob has each variable once, so the reference would get another value, or none.
			c.forbid(path.Index(i), "a later variable refers to this value of %s, which is then overridden; "+
				"give this entry another name, and use that name in the reference", env.Name)
		case overridden.Has(env.Name):
			c.warn(path.Index(i), "the container gets the TrainJob's value of %s instead of this one", env.Name)
		}
	}

	return merged
}

// isReferenced reports whether one of the later variables refers to a variable before it is set again.
func isReferenced(name string, later []corev1.EnvVar) bool {
	for _, env := range later {
		if strings.Contains(env.Value, "$("+name+")") {
			return true
		}
		if env.Name == name {
			break
		}
	}

	return false
}

// operatorEnv returns the environment variables that Training Operator sets and the controller does not.
func (c *converter) operatorEnv() []corev1.EnvVar {
	env := []corev1.EnvVar{{Name: "PYTHONUNBUFFERED", Value: "1"}}
	elastic := c.source.Spec.ElasticPolicy
	if elastic != nil && len(elastic.RDZVConf) > 0 {
		var options []string
		for _, option := range elastic.RDZVConf {
			options = append(options, option.Key+"="+option.Value)
		}
		env = append(env, corev1.EnvVar{Name: "PET_RDZV_CONF", Value: strings.Join(options, ",")})
	}

	if !c.hasMaster {
		return env
	}

	port := strconv.Itoa(int(c.masterPort))
	switch {
	case !c.isUniform():
		// Each replica is a Job, and JobSet numbers the Jobs across replicated jobs.
		env = append(env, c.rendezvousEnv(jobset.JobGlobalIndexKey)...)
		env = append(env,
			corev1.EnvVar{Name: "PET_NNODES", Value: strconv.Itoa(int(c.nodes))},
			corev1.EnvVar{Name: "PET_NPROC_PER_NODE", Value: c.processCount()},
		)
	case elastic != nil:
		env = append(env, c.rendezvousEnv(batchv1.JobCompletionIndexAnnotation)...)
	case c.masterPort != defaultMasterPort && c.masterPort != framework.RendezvousPort:
		c.warn(c.groups[0].path, "MASTER_PORT is still %s, but torchrun now uses port %d", port, framework.RendezvousPort)
	}

	// Training Operator counts one process per node, unless nprocPerNode is a number.
	processes, _ := strconv.ParseInt(c.source.Spec.NprocPerNode, 10, 32)
	return append(env,
		corev1.EnvVar{Name: "RANK", Value: "$(PET_NODE_RANK)"},
		corev1.EnvVar{Name: "WORLD_SIZE", Value: strconv.FormatInt(int64(c.nodes)*max(processes, 1), 10)},
		corev1.EnvVar{Name: "MASTER_ADDR", Value: "$(PET_MASTER_ADDR)"},
		corev1.EnvVar{Name: "MASTER_PORT", Value: port},
	)
}

// rendezvousEnv returns the index and the address of pod 0, for the TrainJobs in which the
// controller does not set them. indexAnnotation is the pod annotation that holds the index.
func (c *converter) rendezvousEnv(indexAnnotation string) []corev1.EnvVar {
	fromAnnotation := func(key string) *corev1.EnvVarSource {
		return &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: annotationPath(key)}}
	}
	return []corev1.EnvVar{
		{Name: "JOBSET_NAME", ValueFrom: fromAnnotation(jobset.JobSetNameKey)},
		{Name: "PET_NODE_RANK", ValueFrom: fromAnnotation(indexAnnotation)},
		{Name: "PET_MASTER_ADDR", Value: c.hostname("$(JOBSET_NAME)", 0)},
		{Name: "PET_MASTER_PORT", Value: strconv.Itoa(int(c.masterPort))},
	}
}
