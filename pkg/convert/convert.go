package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/validation"
)

// sharedRuntime is the bundled ClusterTrainingRuntime that a TrainJob uses if it needs no runtime of its own.
const sharedRuntime = "torch-distributed"

// Result holds the objects that replace a PyTorchJob.
type Result struct {
	// Runtime is nil if the TrainJob uses the ClusterTrainingRuntime torch-distributed.
	Runtime *trainer.TrainingRuntime
	// Job is the TrainJob.
	Job *trainer.TrainJob
	// Autoscaler is nil unless the PyTorchJob's elastic policy has metrics.
	Autoscaler *autoscalingv2.HorizontalPodAutoscaler
	// Warnings describe changes in behavior. Each starts with the path of a field.
	Warnings []string
}

// Objects returns the objects in the order in which they must be created.
func (r *Result) Objects() []any {
	var objects []any
	if r.Runtime != nil {
		objects = append(objects, r.Runtime)
	}

	objects = append(objects, r.Job)
	if r.Autoscaler != nil {
		objects = append(objects, r.Autoscaler)
	}

	return objects
}

// converter holds the state of one conversion.
type converter struct {
	Result
	source *pyTorchJob
	errs   field.ErrorList
	// groups holds one entry if all replicas share a pod template. Otherwise, it holds the Master and then the Workers.
	groups []*podGroup
	// nodes is the total number of replicas.
	nodes int32
	// hasMaster reports whether there is a Master replica. Without one, Training Operator assigns no ranks.
	hasMaster bool
	// masterPort is the value that Training Operator gives MASTER_PORT.
	masterPort int32
}

// PyTorchJob converts the JSON of a PyTorchJob. The error names every field that cannot be converted. The result passes
// the validation of the admission webhook.
func PyTorchJob(data []byte) (*Result, error) {
	source, err := decode(data)
	if err != nil {
		return nil, err
	}

	c := &converter{source: source}
	c.convertMetadata()
	c.readReplicas()

	if len(c.errs) > 0 {
		return nil, joinErrors("", c.errs)
	}

	c.convertRunPolicy()
	c.convertRestartPolicy()
	c.convertScheduling()

	if c.isUniform() {
		c.Runtime.Spec.MLPolicy = &trainer.MLPolicy{MLPolicySource: trainer.MLPolicySource{Torch: &trainer.TorchMLPolicySource{}}}
		c.Job.Spec.Trainer = &trainer.Trainer{NumNodes: &c.nodes}
		c.convertElasticPolicy()
		c.convertProcessCount()
	}

	for _, group := range c.groups {
		c.convertReferences(group)
		c.convertEnv(group)
		c.addReplicatedJob(group)
	}

	if len(c.errs) > 0 {
		return nil, joinErrors("", c.errs)
	}
	if errs := c.validate(); len(errs) > 0 {
		return nil, joinErrors("in the TrainJob, ", errs)
	}

	c.useSharedRuntimeIfPossible()
	return &c.Result, nil
}

func joinErrors(prefix string, list field.ErrorList) error {
	var errs []error
	for _, err := range list {
		errs = append(errs, fmt.Errorf("%s%w", prefix, err))
	}
	return errors.Join(errs...)
}

func (c *converter) warn(path *field.Path, format string, args ...any) {
	if warning := path.String() + ": " + fmt.Sprintf(format, args...); !slices.Contains(c.Warnings, warning) {
		c.Warnings = append(c.Warnings, warning)
	}
}

func (c *converter) reject(path *field.Path, value any, format string, args ...any) {
	c.errs = append(c.errs, field.Invalid(path, value, fmt.Sprintf(format, args...)))
}

// convertMetadata creates the TrainJob and its runtime. The labels include Kueue's queue and priority class.
func (c *converter) convertMetadata() {
	source := c.source
	path := field.NewPath("metadata")

	name := source.Name
	if name == "" {
		name = strings.TrimRight(source.GenerateName, "-")
	}
	if name == "" {
		c.errs = append(c.errs, field.Required(path.Child("name"), ""))
	}

	c.Runtime = &trainer.TrainingRuntime{
		TypeMeta:   metav1.TypeMeta{APIVersion: trainer.SchemeGroupVersion.String(), Kind: trainer.TrainingRuntimeKind},
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: source.Namespace},
	}

	c.Job = &trainer.TrainJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: trainer.SchemeGroupVersion.String(), Kind: trainer.TrainJobKind},
		ObjectMeta: metav1.ObjectMeta{Name: source.Name, Namespace: source.Namespace, Labels: source.Labels},
		Spec:       trainer.TrainJobSpec{RuntimeRef: trainer.RuntimeRef{Name: name, Kind: new(trainer.TrainingRuntimeKind)}},
	}

	if source.Name == "" {
		c.Job.GenerateName = source.GenerateName
	}

	c.Job.Annotations = maps.Clone(source.Annotations)
	delete(c.Job.Annotations, corev1.LastAppliedConfigAnnotation)

	if source.UID != "" {
		c.warn(path.Child("uid"), "the PyTorchJob exists in a cluster, and the TrainJob runs it again; "+
			"suspend or delete the PyTorchJob first, and remove any node selector that Kueue added")
	}
	if len(source.OwnerReferences) > 0 {
		c.warn(path.Child("ownerReferences"), "not copied, so the owner neither tracks nor deletes the TrainJob")
	}
	if len(source.Finalizers) > 0 {
		c.warn(path.Child("finalizers"), "not copied, because their controllers might never remove them from a TrainJob")
	}
}

// addReplicatedJob adds a group's pods to the runtime. For uniform pods, it moves the settings that a TrainJob
// can hold to spec.trainer.
func (c *converter) addReplicatedJob(group *podGroup) {
	// The controller restarts all pods together, so the Job does not retry them.
	job := batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{BackoffLimit: new(int32(0)), Template: group.template}}
	job.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	if !c.isUniform() {
		job.Spec.Parallelism = new(int32(1))
		job.Spec.Completions = new(int32(1))
		c.Runtime.Spec.Template.Spec.ReplicatedJobs = append(c.Runtime.Spec.Template.Spec.ReplicatedJobs,
			jobset.ReplicatedJob{Name: group.name, Replicas: group.replicas, Template: job})
		return
	}

	job.Labels = map[string]string{trainer.LabelAncestorStep: trainer.StepTrainer}
	if c.source.Spec.ElasticPolicy != nil {
		// An elastic TrainJob continues to train while its Job replaces a failed pod.
		job.Spec.BackoffLimit = nil
		job.Spec.BackoffLimitPerIndex = c.Job.Spec.BackoffLimit
		job.Spec.MaxFailedIndexes = new(int32(0))
	}

	node := group.node()
	settings := c.Job.Spec.Trainer
	settings.Image = new(node.Image)
	settings.Command = node.Command
	settings.Args = node.Args
	settings.Env = node.Env

	node.Image = ""
	node.Command = nil
	node.Args = nil
	node.Env = nil

	if len(node.Resources.Claims) == 0 && len(node.Resources.Requests)+len(node.Resources.Limits) > 0 {
		settings.ResourcesPerNode = new(node.Resources)
		node.Resources = corev1.ResourceRequirements{}
	}

	c.Runtime.Spec.Template.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: group.name, Replicas: 1, Template: job}}
}

// validate applies the rules of the admission webhook to the result, and records its warnings.
func (c *converter) validate() field.ErrorList {
	job := c.Job.DeepCopy()
	job.Name = cmp.Or(job.Name, job.GenerateName+"xxxxx")
	job.Namespace = cmp.Or(job.Namespace, metav1.NamespaceDefault)

	review := validation.ValidateCreate(job, runtimesnapshot.FromTrainingRuntime(c.Runtime))
	for _, warning := range review.Warnings {
		c.Warnings = append(c.Warnings, "in the TrainJob, "+warning)
	}
	return review.Errors
}

// useSharedRuntimeIfPossible drops the runtime if it holds none of the PyTorchJob's settings.
func (c *converter) useSharedRuntimeIfPossible() {
	empty := corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: trainer.ContainerNode}}}}
	hasPolicy := c.source.Spec.ElasticPolicy != nil || c.Runtime.Spec.PodGroupPolicy != nil
	if !c.isUniform() || hasPolicy || !equality.Semantic.DeepEqual(c.groups[0].template, empty) {
		return
	}

	c.Runtime = nil
	c.Job.Spec.RuntimeRef = trainer.RuntimeRef{Name: sharedRuntime}
	c.warn(c.groups[0].path, "the TrainJob uses ClusterTrainingRuntime %s, whose pod settings also apply; "+
		"the bundled one enlarges /dev/shm, enables the worker hook and leaves an unreachable node after 60 seconds", sharedRuntime)
}
