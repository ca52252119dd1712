package gang

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Input is what a gang is made from.
type Input struct {
	// JobSet is complete but for what makes its pods members of the gang.
	JobSet *jobset.JobSet
	// Owner is the TrainJob.
	Owner metav1.OwnerReference
	// Policy is spec.podGroupPolicy of the runtime; nil when it has none.
	Policy *trainer.PodGroupPolicy
	// Template are the annotations of the runtime's template. The queue is read there and
	// not on the JobSet, where a job's patches could choose one that is not the user's.
	Template map[string]string
	// TrainerJob is the replicatedJob that trains.
	TrainerJob string
	// GangJob is the replicatedJob that is placed as a whole, where that is another.
	GangJob string
	// Spare is how many of that job's pods the gang can do without: those of an elastic job
	// beyond its fewest nodes.
	Spare int64
}

// scheduler is one scheduler of gangs: what it takes from a job, and how the pods of a gang
// are distinguished.
type scheduler struct {
	// field is the name of its field in spec.podGroupPolicy.
	field    string
	selected func(*trainer.PodGroupPolicy) bool
	// kinds of the objects of a gang, in the order in which they are created. The last is
	// the one in which the scheduler says how the gang fares.
	kinds []schema.GroupVersionKind
	// name of all of them. It is in the pods' templates, which do not change with a JobSet.
	name func(job string, uid types.UID) string
	// build returns the spec of each object, in the order of kinds.
	build func(in Input, gang pods) ([]map[string]any, field.ErrorList)
	// join makes the pods of a template members of the gang with a name.
	join func(template *corev1.PodTemplateSpec, name string)
	// remedy says what to do about a cluster that does not know the kinds.
	remedy string
	// gates are what the API server leaves out, without saying so, where a feature gate is
	// off: path of a field in the last object and the gate.
	gates map[string]string
}

// pods are the members of a gang.
type pods struct {
	members []*jobset.ReplicatedJob
	// count is how many have to be placed together, total what these request.
	count int64
	total corev1.ResourceList
}

// schedulers are all that are known, in the order of the fields of PodGroupPolicySource.
var schedulers = []scheduler{coscheduling, volcano, workload}

// of is the scheduler of a policy, nil if it names none.
func of(policy *trainer.PodGroupPolicy) *scheduler {
	for i := range schedulers {
		if policy != nil && schedulers[i].selected(policy) {
			return &schedulers[i]
		}
	}
	return nil
}

// schedulerFor is the scheduler that reads objects of a kind, nil if none does.
func schedulerFor(kind schema.GroupVersionKind) *scheduler {
	for i := range schedulers {
		if slices.Contains(schedulers[i].kinds, kind) {
			return &schedulers[i]
		}
	}
	return nil
}

// Reference names an object of a gang.
type Reference struct {
	Kind schema.GroupVersionKind
	Name string
}

// References are the objects that a job under a policy has, in the order in which they are
// created, whether or not it has pods for a gang.
func References(policy *trainer.PodGroupPolicy, job string, uid types.UID) []Reference {
	s := of(policy)
	if s == nil {
		return nil
	}
	var all []Reference
	for _, kind := range s.kinds {
		all = append(all, Reference{kind, s.name(job, uid)})
	}
	return all
}

// Remedy says what to do about a cluster that does not know a kind of a gang's objects.
func Remedy(kind schema.GroupVersionKind) string {
	if s := schedulerFor(kind); s != nil {
		return s.remedy
	}
	return "install its CRD"
}

// LeftOut names the fields of a wanted object that an API server has left out because a
// feature gate is off, each with its gate.
func LeftOut(wanted, stored *unstructured.Unstructured) []string {
	s := schedulerFor(wanted.GroupVersionKind())
	if s == nil {
		return nil
	}
	var all []string
	for path, gate := range s.gates {
		fields := strings.Split(path, ".")
		_, asked, _ := unstructured.NestedFieldNoCopy(wanted.Object, fields...)
		if _, there, _ := unstructured.NestedFieldNoCopy(stored.Object, fields...); asked && !there {
			all = append(all, path+" (feature gate "+gate+")")
		}
	}
	slices.Sort(all)
	return all
}

// Build returns the objects of a gang, in the order in which they are created, and makes
// the pods of JobSet its members. A policy without a scheduler, and a job without pods,
// have none.
func Build(in Input) ([]*unstructured.Unstructured, field.ErrorList) {
	s := of(in.Policy)
	if s == nil {
		return nil, nil
	}
	if others := chosenFields(in.Policy); len(others) > 1 {
		return nil, field.ErrorList{field.Invalid(policyPath, strings.Join(others, ", "),
			"one scheduler places the pods: keep one of these fields and remove the other")}
	}
	gang := podsOfGang(in)
	if gang.count == 0 {
		return nil, nil
	}
	specs, errs := s.build(in, gang)
	if len(errs) > 0 {
		return nil, errs
	}
	name := s.name(in.JobSet.Name, in.Owner.UID)
	for _, rjob := range gang.members {
		s.join(&rjob.Template.Spec.Template, name)
	}
	var objects []*unstructured.Unstructured
	for i, spec := range specs {
		objects = append(objects, newObject(in, s.kinds[i], name, spec))
	}
	return objects, nil
}

// policyPath is where gangs are asked for in a runtime.
var policyPath = field.NewPath("spec", "podGroupPolicy")

// chosenFields are the fields of a policy that are set.
func chosenFields(policy *trainer.PodGroupPolicy) []string {
	var fields []string
	for i := range schedulers {
		if schedulers[i].selected(policy) {
			fields = append(fields, schedulers[i].field)
		}
	}
	return fields
}

func newObject(in Input, kind schema.GroupVersionKind, name string, spec map[string]any) *unstructured.Unstructured {
	object := &unstructured.Unstructured{Object: map[string]any{"spec": spec}}
	object.SetGroupVersionKind(kind)
	object.SetName(name)
	object.SetNamespace(in.JobSet.Namespace)
	object.SetLabels(map[string]string{trainer.LabelTrainJobName: in.Owner.Name})
	object.SetOwnerReferences([]metav1.OwnerReference{in.Owner})
	return object
}

// podsOfGang counts the members, and what they ask for.
func podsOfGang(in Input) pods {
	gang := pods{members: membersOf(in), total: corev1.ResourceList{}}
	for _, rjob := range gang.members {
		count := podsOf(rjob)
		if rjob.Name == gangJob(in) {
			count = max(count-in.Spare, 0)
		}
		gang.count += count
		for name, quantity := range podRequests(&rjob.Template.Spec.Template.Spec) {
			quantity = quantity.DeepCopy()
			quantity.Mul(count)
			quantity.Add(gang.total[name])
			gang.total[name] = quantity
		}
	}
	return gang
}

// minimum is what the schedulers with a PodGroup of their own ask of the cluster.
func (p pods) minimum() map[string]any {
	spec := map[string]any{"minMember": p.count}
	needed := map[string]any{}
	for name, quantity := range p.total {
		if quantity.Cmp(resource.Quantity{}) > 0 { // a request for nothing asks for nothing
			needed[string(name)] = quantity.String()
		}
	}
	if len(needed) > 0 {
		spec["minResources"] = needed
	}
	return spec
}

// priorityClass is that of the pods of a replicatedJob, "" if they name none.
func priorityClass(in Input, name string) string {
	for i := range in.JobSet.Spec.ReplicatedJobs {
		if rjob := &in.JobSet.Spec.ReplicatedJobs[i]; rjob.Name == name {
			return rjob.Template.Spec.Template.Spec.PriorityClassName
		}
	}
	return ""
}

// jobName names the objects of schedulers that let a pod change its group.
func jobName(job string, _ types.UID) string { return job }
