package jobset

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/readiness"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// pollScheduler returns why a gang is unschedulable, and the time until the next poll.
func (c *Controller) pollScheduler(ctx context.Context, job *trainer.TrainJob, seen observation, js *jobset.JobSet, now time.Time) (string, time.Duration) {
	objects := c.gangOf(job, seen)
	if len(objects) == 0 || !gang.HasConditions(objects[len(objects)-1].Kind) || !trainjob.AwaitsPods(js) {
		c.unschedulable.Drop(cache.MetaObjectToName(job))
		return "", 0
	}
	return poll(&c.unschedulable, job, c.pollPeriod, now, func() string { return c.readPodGroup(ctx, job, objects[len(objects)-1]) })
}

// readPodGroup returns why the gang is unschedulable, "" if that is unknown, and warns if
// the gang was preempted.
func (c *Controller) readPodGroup(ctx context.Context, job *trainer.TrainJob, object gang.Reference) string {
	group, err := c.helpers.gangObjects(object.Kind, job.Namespace).Get(ctx, object.Name, metav1.GetOptions{})
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Cannot read what the scheduler says", "err", err)
		return ""
	}
	verdict := gang.VerdictOf(group)
	if verdict.Disrupted != "" {
		c.warnOnce(job, "preemption", verdict.DisruptedAt.String(), status.EventPreempted, "the whole gang is taken off its nodes: "+verdict.Disrupted+"; it starts again when there is room")
	} else if verdict.Placed && job.Status.FirstRunningTime != nil {
		c.warnOfPreemption(ctx, job)
	}
	return verdict.Unschedulable
}

// warnOfPreemption looks for what has preempted the pods of a job that ran. The scheduler
// says it in Events on the pods, which outlive them.
func (c *Controller) warnOfPreemption(ctx context.Context, job *trainer.TrainJob) {
	list, err := c.refusals.events.Events(job.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=Preempted,involvedObject.kind=Pod", Limit: 500})
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Cannot read why pods have gone", "err", err)
		return
	}
	var last *corev1.Event
	for i := range list.Items {
		event := &list.Items[i]
		if !strings.HasPrefix(event.InvolvedObject.Name, job.Name+"-") || event.Related == nil || readiness.EventTime(event).Time.Before(job.Status.FirstRunningTime.Time) {
			continue
		}
		if last == nil || readiness.EventTime(event).After(readiness.EventTime(last).Time) {
			last = event
		}
	}
	if last == nil {
		return
	}
	by := last.Related
	c.warnOnce(job, "preemption", string(by.UID), status.EventPreempted, fmt.Sprintf(
		"%s has preempted the whole gang: to make room for %s %s/%s, which has a higher priority; it starts again when there is room", schedulerOf(last), by.Kind, by.Namespace, by.Name))
}

// schedulerOf names who has sent an Event.
func schedulerOf(event *corev1.Event) string {
	if event.ReportingController != "" {
		return event.ReportingController
	}
	return event.Source.Component
}
