package pytorchjob

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/validation"
)

// defaultBackoffLimit replaces the unlimited retries of a PyTorchJob without a backoff limit. It is
// the default of a Job.
const defaultBackoffLimit = 6

const volcanoScheduler = "volcano"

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

	if policy.ActiveDeadlineSeconds != nil {
		c.warn(runPolicyPath.Child("activeDeadlineSeconds"),
			"the TrainJob can now run out of time while it is suspended or queued, unless the controller has --active-deadline-from=resume")
	}
	if policy.CleanPodPolicy == "All" {
		c.warn(runPolicyPath.Child("cleanPodPolicy"), "finished pods remain until the TrainJob is deleted; set ttlSecondsAfterFinished")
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

// convertScheduling configures gang scheduling. A flag of Training Operator selects the gang
// scheduler, so it is inferred from the fields that only one scheduler reads.
func (c *converter) convertScheduling() {
	policy := c.source.Spec.RunPolicy.SchedulingPolicy
	path := runPolicyPath.Child("schedulingPolicy")
	c.convertPriorityClass(policy.PriorityClass, path.Child("priorityClass"))

	pod := &c.groups[0].template.Spec
	var source trainer.PodGroupPolicySource
	switch {
	case policy.Queue != "" && cmp.Or(pod.SchedulerName, volcanoScheduler) != volcanoScheduler:
		c.reject(path.Child("queue"), policy.Queue, "requires Volcano, but the pods use scheduler %s; remove the field", pod.SchedulerName)
		return
	case policy.Queue != "" || pod.SchedulerName == volcanoScheduler:
		source.Volcano = &trainer.VolcanoPodGroupPolicySource{}
		pod.SchedulerName = volcanoScheduler
		if policy.Queue != "" {
			c.Runtime.Spec.Template.Annotations = map[string]string{gang.VolcanoQueueAnnotation: policy.Queue}
		}
		if policy.ScheduleTimeoutSeconds != nil {
			c.warn(path.Child("scheduleTimeoutSeconds"), "the pods wait for Volcano without a timeout")
		}
	case policy.ScheduleTimeoutSeconds != nil || strings.Contains(pod.SchedulerName, "scheduler-plugins"):
		source.Coscheduling = &trainer.CoschedulingPodGroupPolicySource{ScheduleTimeoutSeconds: policy.ScheduleTimeoutSeconds}
		if pod.SchedulerName == "" {
			c.warn(path, "uses coscheduling; if it runs as a second scheduler, set schedulerName in the runtime")
		}
	default:
		if policy.MinAvailable != nil || len(policy.MinResources) > 0 {
			c.warn(path, "the pods are not gang-scheduled, because no scheduler is named; "+
				"set schedulerName to volcano or scheduler-plugins-scheduler, and convert again")
		} else if c.nodes > 1 && !trainjob.IsQueued(c.Job) {
			c.warn(path, "if your cluster gang-schedules every PyTorchJob, some pods can now start and hold resources while others wait; "+
				"configure gang scheduling in the runtime")
		}
		return
	}

	if !c.isUniform() {
		c.errs = append(c.errs, field.Forbidden(c.groups[1].path,
			"may not differ from the Master with gang scheduling; "+podTemplateHint))
	}

	c.Runtime.Spec.PodGroupPolicy = &trainer.PodGroupPolicy{PodGroupPolicySource: source}
	if ptr.Deref(policy.MinAvailable, c.nodes) != c.nodes || c.source.Spec.ElasticPolicy != nil {
		c.warn(path.Child("minAvailable"), "no pod starts until all of them fit, or minReplicas with an elastic policy")
	}
	if len(policy.MinResources) > 0 {
		c.warn(path.Child("minResources"), "the gang now waits for the resources that its pods request instead")
	}
}

// convertPriorityClass moves the gang's priority class to the pods, because a TrainJob's gang has
// the priority of its pods.
func (c *converter) convertPriorityClass(class string, path *field.Path) {
	if class == "" {
		return
	}

	for _, group := range c.groups {
		switch own := group.template.Spec.PriorityClassName; own {
		case class:
			continue
		case "":
			group.template.Spec.PriorityClassName = class
			c.warn(path, "the pods now also have this priority, so they can preempt other pods")
		default:
			c.reject(path, class, "must match the pods' priorityClassName %s, because a gang has the priority of its pods", own)
		}
	}
}

func (c *converter) convertElasticPolicy() {
	policy := c.source.Spec.ElasticPolicy
	if policy == nil {
		return
	}

	minNodes := *cmp.Or(policy.MinReplicas, policy.MaxReplicas, &c.nodes)
	maxNodes := *cmp.Or(policy.MaxReplicas, policy.MinReplicas, &c.nodes)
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
	if c.hasMaster && policy.MinReplicas == nil && policy.MaxReplicas == nil {
		c.warn(elasticPath, "minReplicas and maxReplicas now default to %d, which includes the Master, so the world size grows", c.nodes)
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
		c.errs = append(c.errs, field.Forbidden(path, "requires metadata.name, because the autoscaler refers to the TrainJob by name"))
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
