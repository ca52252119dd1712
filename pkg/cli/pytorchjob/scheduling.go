package pytorchjob

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
)

const volcanoScheduler = "volcano"

var schedulingPath = runPolicyPath.Child("schedulingPolicy")

// convertScheduling configures gang scheduling. A flag of Training Operator selects the gang
// scheduler, so it is inferred from the fields that only one scheduler reads.
func (c *converter) convertScheduling() {
	policy := c.source.Spec.RunPolicy.SchedulingPolicy
	c.convertPriorityClass(policy.PriorityClass, schedulingPath.Child("priorityClass"))

	pod := &c.groups[0].template.Spec
	var source trainer.PodGroupPolicySource
	switch {
	case policy.Queue != "" && cmp.Or(pod.SchedulerName, volcanoScheduler) != volcanoScheduler:
		c.reject(schedulingPath.Child("queue"), policy.Queue, "requires Volcano, but the pods use scheduler %s; remove the field",
			pod.SchedulerName)
		return
	case policy.Queue != "" || pod.SchedulerName == volcanoScheduler:
		source.Volcano = &trainer.VolcanoPodGroupPolicySource{}
		pod.SchedulerName = volcanoScheduler
		if policy.Queue != "" {
			c.Runtime.Spec.Template.Annotations = map[string]string{gang.VolcanoQueueAnnotation: policy.Queue}
		}
	case policy.ScheduleTimeoutSeconds != nil && pod.SchedulerName != "", strings.Contains(pod.SchedulerName, "scheduler-plugins"):
		source.Coscheduling = &trainer.CoschedulingPodGroupPolicySource{ScheduleTimeoutSeconds: policy.ScheduleTimeoutSeconds}
	default:
		c.reportUnknownScheduler()
		return
	}

	if !c.isUniform() {
		c.forbid(c.groups[1].path, "may not differ from the Master with gang scheduling; %s", podTemplateHint)
	}

	c.Runtime.Spec.PodGroupPolicy = &trainer.PodGroupPolicy{PodGroupPolicySource: source}
	c.checkGangSize()
}

// reportUnknownScheduler reports that the pods are not gang-scheduled. Two such TrainJobs can each
// start some of their pods, and wait for the others forever.
func (c *converter) reportUnknownScheduler() {
	policy := c.source.Spec.RunPolicy.SchedulingPolicy
	wantsGang := policy.MinAvailable != nil || len(policy.MinResources) > 0 || policy.ScheduleTimeoutSeconds != nil
	canDeadlock := c.nodes > 1 && !trainjob.IsQueued(c.Job)

	switch {
	case wantsGang && canDeadlock:
		c.forbid(schedulingPath, "the pods name no gang scheduler; set their schedulerName to volcano, or set scheduleTimeoutSeconds "+
			"and name the scheduler that runs coscheduling; if your cluster has neither, remove the field")
	case wantsGang:
		c.warn(schedulingPath, "the pods are not gang-scheduled, because no scheduler is named; "+
			"set schedulerName to volcano or scheduler-plugins-scheduler, and convert again")
	case canDeadlock:
		c.warn(schedulingPath, "if your cluster gang-schedules every PyTorchJob, some pods can now start and hold resources "+
			"while others wait; configure gang scheduling in the runtime")
	}
}

// checkGangSize compares the PyTorchJob's gang with the TrainJob's, which has all pods that
// training needs. A larger gang than before may never fit in the cluster.
func (c *converter) checkGangSize() {
	policy := c.source.Spec.RunPolicy.SchedulingPolicy
	path := schedulingPath.Child("minAvailable")
	size, _ := c.nodeRange()

	switch before := *cmp.Or(policy.MinAvailable, &c.nodes); {
	case before < size:
		c.reject(path, before, "no pod of the TrainJob starts until %d fit; set it to %[1]d, or use fewer replicas", size)
	case before > size:
		c.warn(path, "the pods now start once %d of them fit, instead of %d", size, before)
	}

	if len(policy.MinResources) > 0 {
		c.warn(schedulingPath.Child("minResources"), "the gang now waits for the resources that its pods request instead")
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
