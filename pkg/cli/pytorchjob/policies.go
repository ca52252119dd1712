package pytorchjob

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/validation"
)

// defaultBackoffLimit replaces the unlimited retries of a PyTorchJob without a backoff limit. It is
// the default of a Job.
const defaultBackoffLimit = 6

var (
	runPolicyPath = field.NewPath("spec", "runPolicy")
	elasticPath   = field.NewPath("spec", "elasticPolicy")
	nprocPath     = field.NewPath("spec", "nprocPerNode")
)

func (c *converter) convertRunPolicy() {
	policy := c.source.Spec.RunPolicy
	spec := &c.Job.Spec
	spec.Suspend = policy.Suspend
	spec.TTLSecondsAfterFinished = policy.TTLSecondsAfterFinished
	spec.ActiveDeadlineSeconds = policy.ActiveDeadlineSeconds

	if deadline := policy.ActiveDeadlineSeconds; deadline != nil {
		const change = "the TrainJob can now run out of time while it is suspended or queued, unless the controller has --active-deadline-from=resume"
		path := runPolicyPath.Child("activeDeadlineSeconds")
		if ptr.Deref(policy.Suspend, false) || metav1.HasLabel(c.source.ObjectMeta, trainer.LabelKueueQueueName) {
			c.reject(path, *deadline, "%s; remove it, and then set the TrainJob's spec.activeDeadlineSeconds to allow for the wait", change)
		} else {
			c.warn(path, "%s", change)
		}
	}

	switch policy.CleanPodPolicy {
	case "", cleanNone, cleanRunning:
	case cleanAll:
		c.warn(cleanPodPolicyPath, "finished pods remain until the TrainJob is deleted; set ttlSecondsAfterFinished")
	default:
		c.reject(cleanPodPolicyPath, policy.CleanPodPolicy, "must be None, Running or All")
	}

	switch policy.ManagedBy {
	case "", "kubeflow.org/training-operator":
	case "kueue.x-k8s.io/multikueue":
		spec.ManagedBy = &policy.ManagedBy
		c.warn(runPolicyPath.Child("managedBy"), "the TrainJob's runtime must also exist in each worker cluster")
	default:
		c.reject(runPolicyPath.Child("managedBy"), policy.ManagedBy, "only MultiKueue can manage a TrainJob; remove the field")
	}
}

// convertRestartPolicy sets the TrainJob's backoff limit.
func (c *converter) convertRestartPolicy() {
	retries := false
	never := false
	for _, key := range slices.Sorted(maps.Keys(c.source.Spec.ReplicaSpecs)) {
		path := replicasPath.Child(key, "restartPolicy")
		switch policy := c.source.Spec.ReplicaSpecs[key].RestartPolicy; policy {
		case "Never":
			never = true
		case "", "OnFailure":
			retries = true
		case "ExitCode":
			retries = true
			c.warn(path, "every exit code is retried, not only 128 and above; add a podFailurePolicy to the runtime to exclude some")
		default:
			c.reject(path, policy, "must be OnFailure, ExitCode or Never, because a TrainJob's pods run to completion")
		}
	}

	if retries && never {
		c.warn(replicasPath, "replicas with restartPolicy Never are now also retried, because all pods restart together")
	}

	limit := c.source.Spec.RunPolicy.BackoffLimit
	path := runPolicyPath.Child("backoffLimit")
	switch {
	case !retries:
		limit = new(int32(0))
		c.warn(path, "a crash still fails the TrainJob and now stops all of its pods, but an eviction or a lost node restarts it")
	case limit == nil:
		limit = new(int32(defaultBackoffLimit))
		c.warn(path, "the TrainJob fails after %d restarts instead of retrying forever, and each restart replaces all pods", *limit)
	default:
		c.warn(path, "the TrainJob fails after %d restarts, each of which replaces all pods instead of restarting one container", *limit)
	}

	c.Job.Spec.BackoffLimit = limit
}

// nodeRange returns the smallest and the largest number of pods that can train together.
func (c *converter) nodeRange() (minNodes, maxNodes int32) {
	policy := c.source.Spec.ElasticPolicy
	if policy == nil {
		return c.nodes, c.nodes
	}
	return *cmp.Or(policy.MinReplicas, policy.MaxReplicas, &c.nodes), *cmp.Or(policy.MaxReplicas, policy.MinReplicas, &c.nodes)
}

func (c *converter) convertElasticPolicy() {
	policy := c.source.Spec.ElasticPolicy
	if policy == nil {
		return
	}

	minNodes, maxNodes := c.nodeRange()
	if minNodes < 1 || c.nodes < minNodes || c.nodes > maxNodes {
		c.reject(elasticPath, c.nodes, "the number of replicas must be between minReplicas (%d) and maxReplicas (%d), which must be positive",
			minNodes, maxNodes)
	}

	elastic := c.Runtime.Spec.MLPolicy.Torch.ElasticPolicy
	elastic.MinNodes = minNodes
	elastic.MaxNodes = maxNodes
	elastic.MaxRestarts = cmp.Or(policy.MaxRestarts, elastic.MaxRestarts)

	c.warn(elasticPath, "the TrainJob completes when pod 0 succeeds, and scaling requires JobSet's ElasticJobSet feature gate")
	if policy.Standalone {
		c.reject(elasticPath.Child("standalone"), true, "is not supported; remove elasticPolicy and pass --standalone to torchrun")
	}
	if c.hasMasterAndWorkers() && policy.MinReplicas == nil && policy.MaxReplicas == nil {
		c.errs = append(c.errs, field.Required(elasticPath.Child("maxReplicas"), fmt.Sprintf(
			"only %d of the %d replicas train, because the default omits the Master; set it to %[2]d, or remove the Master",
			c.nodes-1, c.nodes)))
	}
	if policy.MaxRestarts == nil {
		c.warn(elasticPath.Child("maxRestarts"), "torchrun now restarts failed workers up to %d times instead of exiting", *elastic.MaxRestarts)
	}
	if len(policy.RDZVConf) == 0 && minNodes < maxNodes {
		c.warn(elasticPath.Child("rdzvConf"), "once minReplicas have joined, training starts sooner without the other pods; "+
			"set last_call_timeout to 30 to wait as long as before")
	}

	if cmp.Or(policy.RDZVBackend, "c10d") != "c10d" || policy.RDZVHost != "" || policy.RDZVPort != 0 || policy.RDZVID != "" {
		c.warn(elasticPath, "the pods no longer use your rendezvous backend, host, port or ID: pod 0 hosts a c10d rendezvous on port %d, "+
			"and all pods restart if it is lost", framework.RendezvousPort)
	}

	if len(policy.Metrics) > 0 {
		c.addAutoscaler(minNodes, maxNodes)
	}
}

// addAutoscaler adds the HorizontalPodAutoscaler that Training Operator would create.
func (c *converter) addAutoscaler(minNodes, maxNodes int32) {
	path := elasticPath.Child("metrics")
	if c.Job.Name == "" {
		c.forbid(path, "requires metadata.name, because the autoscaler refers to the TrainJob by name")
	}

	c.warn(path, "converted to a HorizontalPodAutoscaler, which is not deleted with the TrainJob")
	c.Autoscaler = &autoscalingv2.HorizontalPodAutoscaler{
		TypeMeta:   metav1.TypeMeta{APIVersion: autoscalingv2.SchemeGroupVersion.String(), Kind: "HorizontalPodAutoscaler"},
		ObjectMeta: metav1.ObjectMeta{Name: c.Job.Name, Namespace: c.Job.Namespace},
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{
				APIVersion: c.Job.APIVersion,
				Kind:       c.Job.Kind,
				Name:       c.Job.Name,
			},
			MinReplicas: &minNodes,
			MaxReplicas: maxNodes,
			Metrics:     c.source.Spec.ElasticPolicy.Metrics,
		},
	}
}

// processCount returns the PyTorchJob's number of processes per node: a number, "auto", "cpu" or "gpu".
func (c *converter) processCount() string {
	if policy := c.source.Spec.ElasticPolicy; policy != nil && policy.NProcPerNode != nil {
		return strconv.Itoa(int(*policy.NProcPerNode))
	}
	return cmp.Or(c.source.Spec.NprocPerNode, "auto")
}

var (
	processFlagRegexp = regexp.MustCompile(`--nproc[-_]per[-_]node`)
	torchrunRegexp    = regexp.MustCompile(`torchrun|torch\.distributed`)
)

// convertProcessCount sets numProcPerNode. Without it, a TrainJob runs one process per GPU, or else
// per requested CPU.
func (c *converter) convertProcessCount() {
	value := c.processCount()
	node := c.groups[0].node()
	count, err := strconv.ParseInt(value, 10, 32)

	hasGPUs := framework.HasGPUs(&node.Resources)
	device := "cpu"
	if hasGPUs {
		device = "gpu"
	}

	switch {
	case err == nil && count > 0:
		c.Job.Spec.Trainer.NumProcPerNode = new(int32(count))
	case value == "auto" || value == device:
		mayUseTorchrun := validation.WorkerHookBypass(node) == "" || hasArgument(node, torchrunRegexp)
		if mayUseTorchrun && !hasGPUs && !hasArgument(node, processFlagRegexp) {
			c.warn(nprocPath, "if the pods run torchrun, it starts one process per requested CPU instead of one per CPU of the machine")
		}
	default:
		c.reject(nprocPath, value, "must be a positive number, or match the resources that the pods request")
	}
}

func hasArgument(container *corev1.Container, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(slices.Concat(container.Command, container.Args), pattern.MatchString)
}
