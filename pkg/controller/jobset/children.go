package jobset

import (
	"context"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/readiness"
)

// renewJobs deletes the child Jobs of a suspended JobSet that were made before something
// was last taken out of their template: JobSet only adds to Jobs that exist. It makes them
// anew, perhaps from a cache that is behind; then they are old again, and go again. It says
// whether the JobSet may run with the Jobs there are: not while one is old or missing, nor
// while one is not suspended yet, because its pods may still be running.
func (w jobSetWriter) renewJobs(ctx context.Context, js *jobset.JobSet) (bool, error) {
	children, err := w.childJobs(ctx, js)
	if err != nil {
		return false, err
	}
	since := map[string]string{}
	for i := range js.Spec.ReplicatedJobs {
		since[js.Spec.ReplicatedJobs[i].Name] = templateGeneration(&js.Spec.ReplicatedJobs[i].Template.Spec)
	}
	renewed, finished, made := true, map[string]int32{}, map[string]int32{}
	for i := range children {
		child := &children[i]
		of := child.Labels[jobset.ReplicatedJobNameKey]
		switch {
		case readiness.JobEnd(child) != nil:
			finished[of]++
		case !ptr.Deref(child.Spec.Suspend, false):
			renewed = false
		case templateGeneration(&child.Spec) == since[of]:
			made[of]++
		default:
			renewed = false
			if err := w.deleteJob(ctx, child); err != nil {
				return false, err
			}
		}
	}
	return renewed && allRemade(js, finished, made), nil
}

// templateGeneration tells Jobs made before something was taken out of their template from later ones.
func templateGeneration(job *batchv1.JobSpec) string {
	return job.Template.Annotations[trainer.AnnotationTemplateGeneration]
}

func (w jobSetWriter) deleteJob(ctx context.Context, child *batchv1.Job) error {
	err := w.jobs.Jobs(child.Namespace).Delete(ctx, child.Name, metav1.DeleteOptions{
		Preconditions:     metav1.NewUIDPreconditions(string(child.UID)),
		PropagationPolicy: ptr.To(metav1.DeletePropagationBackground),
	})
	if apierror.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete child Job %q: %w", child.Name, err)
	}
	return nil
}

// allRemade says whether the Jobs are there that are listed to be made anew: one that is
// missing may yet be made from an old template. Those that depend on others which have not
// finished are made when the JobSet runs, by a JobSet controller that has seen it resumed.
func allRemade(js *jobset.JobSet, finished, made map[string]int32) bool {
	if ptr.Deref(js.Spec.ManagedBy, jobset.JobSetControllerName) != jobset.JobSetControllerName {
		return true // its Jobs are in another cluster
	}
	listed, complete := jobsToRemake(js), map[string]bool{}
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		complete[rjob.Name] = finished[rjob.Name] >= rjob.Replicas
		waits := slices.ContainsFunc(rjob.DependsOn, func(on jobset.DependsOn) bool { return !complete[on.Name] })
		if listed.Has(rjob.Name) && !waits && finished[rjob.Name]+made[rjob.Name] < rjob.Replicas {
			return false
		}
	}
	return true
}

// allMarked says whether the listed templates have a generation, which earlier builds did
// not set.
func allMarked(js *jobset.JobSet) bool {
	listed := jobsToRemake(js)
	return !slices.ContainsFunc(js.Spec.ReplicatedJobs, func(rjob jobset.ReplicatedJob) bool {
		return listed.Has(rjob.Name) && templateGeneration(&rjob.Template.Spec) == ""
	})
}

// jobsToRemake are the replicatedJobs listed in annotationRemake.
func jobsToRemake(js *jobset.JobSet) sets.Set[string] {
	return sets.New(strings.Split(js.Annotations[annotationRemake], ",")...)
}

// readyPods counts the ready pods of the Jobs of a replicatedJob, live.
func (w jobSetWriter) readyPods(ctx context.Context, js *jobset.JobSet, selector string) (int32, error) {
	children, err := w.selectJobs(ctx, js, selector)
	var ready int32
	for i := range children {
		ready += ptr.Deref(children[i].Status.Ready, 0) + children[i].Status.Succeeded
	}
	return ready, err
}

// childJobs reads the Jobs of a JobSet, live.
func (w jobSetWriter) childJobs(ctx context.Context, js *jobset.JobSet) ([]batchv1.Job, error) {
	return w.selectJobs(ctx, js, jobset.JobSetNameKey+"="+js.Name)
}

func (w jobSetWriter) selectJobs(ctx context.Context, js *jobset.JobSet, selector string) ([]batchv1.Job, error) {
	list, err := w.jobs.Jobs(js.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("list child Jobs: %w", err)
	}
	return slices.DeleteFunc(list.Items, func(child batchv1.Job) bool { return !metav1.IsControlledBy(&child, js) }), nil
}
