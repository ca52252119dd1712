package model

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// react does a neighbour's work, up to so many milliseconds after each change, and again
// while it says that it is busy.
func (w *world) react(ctx context.Context, chance *rand.Rand, milliseconds int, work func() (busy bool)) {
	for wait(ctx, moment(chance, milliseconds)) {
		if news := w.server.next(); !work() {
			select {
			case <-ctx.Done():
			case <-news:
			}
		}
	}
}

// playJobSets does, each late, what the JobSet controller does. What still runs when all
// else has come to rest runs for ever.
func (w *world) playJobSets(ctx context.Context) {
	chance := w.chance(1)
	begun := map[types.UID]time.Time{}
	w.react(ctx, chance, 2000, func() bool {
		sets, _ := w.server.list("jobsets", "", labels.Everything())
		for _, o := range sets {
			if len(o.GetOwnerReferences()) == 0 || o.GetDeletionTimestamp() != nil {
				continue
			}
			js := w.jobSetOf(o).DeepCopy()
			w.playJob(js)
			if !nextJobSetStatus(js, chance, begun) {
				continue
			}
			w.act("JobSet controller: "+js.Name+" "+summary(js), func() error {
				tree, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&js.Status)
				must(err)
				_, err = w.server.update("jobset", key{"jobsets", namespace, js.Name}, "status", func(now *unstructured.Unstructured) (*unstructured.Unstructured, error) {
					now.Object["status"] = tree
					return now, nil
				})
				return err
			})
		}
		return w.past() < troubled
	})
}

// playJob creates the one Job of a JobSet, or suspends or resumes it. As in JobSet, a resume
// adds to the node selector and takes nothing out of it.
func (w *world) playJob(js *jobset.JobSet) {
	template := js.Spec.ReplicatedJobs[0]
	k := key{"jobs", namespace, js.Name}
	have, err := w.server.get(k)
	switch {
	case err != nil:
		job := &batchv1.Job{Spec: template.Template.Spec, ObjectMeta: metav1.ObjectMeta{
			Labels:          map[string]string{jobset.JobSetNameKey: js.Name, jobset.ReplicatedJobNameKey: template.Name},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))},
		}}
		job.Spec.Suspend = js.Spec.Suspend
		w.act("JobSet controller creates Job "+k.name, func() error { return w.put(k.resource, k.name, job) })
	case !ownedBy(have, js.UID) || suspended(have) == *js.Spec.Suspend:
	case *js.Spec.Suspend:
		w.patch("JobSet controller suspends Job", k, harness.Suspend)
	default:
		selector := labels.Merge(nil, template.Template.Spec.Template.Spec.NodeSelector)
		w.patch("JobSet controller resumes Job", k, `{"spec":{"suspend":false,"template":{"spec":{"nodeSelector":`+text(selector)+`}}}}`)
	}
}

// nextJobSetStatus brings a JobSet one step on, and says whether there was one.
func nextJobSetStatus(js *jobset.JobSet, chance *rand.Rand, begun map[types.UID]time.Time) bool {
	for _, c := range js.Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == string(jobset.JobSetCompleted) || c.Type == string(jobset.JobSetFailed)) {
			return false
		}
	}
	held := js.Spec.Suspend != nil && *js.Spec.Suspend
	if held != heldBack(js) {
		js.Status.Conditions = nil
		builders.HeldBack(held)(js)
		js.Status.ReplicatedJobsStatus = nil
		return true
	}
	if held {
		return false
	}
	if len(js.Status.ReplicatedJobsStatus) == 0 {
		begun[js.UID] = time.Now()
		for _, job := range js.Spec.ReplicatedJobs {
			js.Status.ReplicatedJobsStatus = append(js.Status.ReplicatedJobsStatus, builders.Ready(job.Name))
		}
		return true
	}
	if time.Since(begun[js.UID]) < time.Duration(2+chance.IntN(25))*time.Second {
		return false
	}
	if chance.IntN(4) == 0 {
		builders.Ended(jobset.JobSetFailed, "FailedJobs", "jobset failed due to one or more job failures")(js)
	} else {
		builders.Ended(jobset.JobSetCompleted, "AllJobsCompleted", "jobset completed successfully")(js)
	}
	js.Status.Conditions[len(js.Status.Conditions)-1].LastTransitionTime = metav1.Now()
	return true
}

func heldBack(js *jobset.JobSet) bool {
	for _, c := range js.Status.Conditions {
		if c.Type == string(jobset.JobSetSuspended) {
			return c.Status == metav1.ConditionTrue
		}
	}
	return false
}

// collect is the garbage collector.
func (w *world) collect(ctx context.Context) {
	chance := w.chance(2)
	resources := slices.Sorted(maps.Keys(kinds))
	w.react(ctx, chance, 3000, func() bool {
		all := map[types.UID]bool{}
		var objects []*unstructured.Unstructured
		var keys []key
		for _, resource := range resources {
			some, _ := w.server.list(resource, "", labels.Everything())
			for _, o := range some {
				all[o.GetUID()] = true
				objects, keys = append(objects, o), append(keys, key{resource, o.GetNamespace(), o.GetName()})
			}
		}
		for i, o := range objects {
			w.collectOne(keys[i], o, all, objects, keys)
		}
		return false
	})
}

// collectOne deletes what has lost its owner, and ends deletions that wait for dependents.
func (w *world) collectOne(k key, o *unstructured.Unstructured, all map[types.UID]bool, objects []*unstructured.Unstructured, keys []key) {
	uid := o.GetUID()
	for _, owner := range o.GetOwnerReferences() {
		if !all[owner.UID] && o.GetDeletionTimestamp() == nil {
			w.act("gc deletes "+k.resource+" "+k.name, func() error {
				return w.server.delete("gc", k, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
			})
			return
		}
	}
	foreground, orphan := slices.Contains(o.GetFinalizers(), metav1.FinalizerDeleteDependents), slices.Contains(o.GetFinalizers(), metav1.FinalizerOrphanDependents)
	if !foreground && !orphan {
		return
	}
	left := false
	for i, dependent := range objects {
		for _, owner := range dependent.GetOwnerReferences() {
			if owner.UID == uid {
				left = left || foreground
				w.act("gc: dependent "+keys[i].resource+" "+keys[i].name, func() error { return w.release(keys[i], dependent, orphan) })
			}
		}
	}
	if !left {
		w.act("gc ends the deletion of "+k.name, func() error {
			_, err := w.server.update("gc", k, "", func(now *unstructured.Unstructured) (*unstructured.Unstructured, error) {
				if now.GetUID() != uid {
					return nil, notFound(k)
				}
				now.SetFinalizers(slices.DeleteFunc(now.GetFinalizers(), func(f string) bool {
					return f == metav1.FinalizerDeleteDependents || f == metav1.FinalizerOrphanDependents
				}))
				return now, nil
			})
			return err
		})
	}
}

// release deletes a dependent, or takes its owner away.
func (w *world) release(k key, dependent *unstructured.Unstructured, orphan bool) error {
	uid := dependent.GetUID()
	if !orphan {
		return w.server.delete("gc", k, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
	}
	_, err := w.server.update("gc", k, "", func(now *unstructured.Unstructured) (*unstructured.Unstructured, error) {
		if now.GetUID() != uid {
			return nil, notFound(k)
		}
		now.SetOwnerReferences(nil)
		return now, nil
	})
	return err
}

// summary of a JobSet's status, for the trace.
func summary(js *jobset.JobSet) string {
	all := fmt.Sprint(len(js.Status.ReplicatedJobsStatus), " ready")
	for _, c := range js.Status.Conditions {
		all += fmt.Sprintf(", %s=%s", c.Type, c.Status)
	}
	return all
}
