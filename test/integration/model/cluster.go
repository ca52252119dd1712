package model

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// labelRestartAttempt is the Job and pod label that holds the JobSet's restart count.
const labelRestartAttempt = "jobset.sigs.k8s.io/restart-attempt"

// runLoop calls sync after each change, with a delay of up to maxLag. If sync returns true, runLoop
// calls it again even if nothing has changed.
func (s *simulation) runLoop(ctx context.Context, random *rand.Rand, maxLag time.Duration, sync func() (again bool)) {
	maxLag /= pick[time.Duration](random, 1, 1, 10) // Some races need a controller that reacts quickly.
	for sleep(ctx, randomDuration(random, maxLag)) {
		if changed := s.server.nextChange(""); !sync() {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
	}
}

// admit simulates JobSet's validating webhook without the ElasticJobSet feature gate.
func (s *simulation) admit(k key, before, after *object) error {
	if k.resource != jobSets || !s.scalingDenied || !s.inFaultPeriod() || before.GetGeneration() == after.GetGeneration() ||
		getParallelism(s.server.jobSet(before)) == getParallelism(s.server.jobSet(after.DeepCopy())) {
		return nil
	}

	s.count("scaling denied")
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status:  metav1.StatusFailure,
		Code:    http.StatusForbidden,
		Message: `admission webhook "vjobset.kb.io" denied the request: spec.replicatedJobs: field is immutable`,
	}}
}

// runJobSetController simulates the JobSet controller for JobSets with one Job, which is named after the JobSet.
func (s *simulation) runJobSetController(ctx context.Context, random *rand.Rand) {
	s.runLoop(ctx, random, 1500*time.Millisecond, func() bool {
		objects, _ := s.server.list(jobSets)
		for _, o := range objects {
			if js := s.server.jobSet(o); getOwnerUID(o) != "" && js.DeletionTimestamp == nil && terminalCondition(js) == nil {
				s.createService(js)
				if job := s.syncJob(js); job != nil {
					s.updateJobSetStatus(js, job)
				}
			}
		}
		return false
	})
}

func controllerRefs(js *jobset.JobSet) []metav1.OwnerReference {
	return []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))}
}

// createService creates a JobSet's headless Service, unless a Service with that name exists.
func (s *simulation) createService(js *jobset.JobSet) {
	if k := (key{resource: services, name: js.Name}); s.server.get(k) == nil {
		s.create(actorJobSet, k, &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{OwnerReferences: controllerRefs(js)},
			Spec:       corev1.ServiceSpec{Selector: map[string]string{jobset.JobSetNameKey: js.Name}},
		})
	}
}

// syncJob creates, suspends, resumes or scales a JobSet's Job. It returns the Job, or nil if there is none.
func (s *simulation) syncJob(js *jobset.JobSet) *batchv1.Job {
	k := key{resource: jobs, name: js.Name}
	rjob := js.Spec.ReplicatedJobs[0]
	switch job := s.server.job(s.server.get(k)); {
	case job == nil:
		member := labels.Set{
			jobset.JobSetNameKey:        js.Name,
			jobset.JobSetUIDKey:         string(js.UID),
			jobset.ReplicatedJobNameKey: rjob.Name,
			labelRestartAttempt:         fmt.Sprint(js.Status.Restarts),
		}

		job := &batchv1.Job{Spec: rjob.Template.Spec}
		job.Labels = labels.Merge(rjob.Template.Labels, member)
		job.OwnerReferences = controllerRefs(js)
		job.Spec.Template.Labels = labels.Merge(job.Spec.Template.Labels, member)
		job.Spec.CompletionMode = new(batchv1.IndexedCompletion)
		job.Spec.Suspend = js.Spec.Suspend
		s.create(actorJobSet, k, job)
	case !metav1.IsControlledBy(job, js):
		return nil
	case job.Labels[labelRestartAttempt] != fmt.Sprint(js.Status.Restarts):
		s.delete(actorJobSet, k, deleteForeground)
		return nil
	case hasCondition(job, batchv1.JobComplete, batchv1.JobFailed):
	case *job.Spec.Parallelism != getParallelism(js):
		s.patch(actorJobSet, k, fmt.Sprintf(`{"spec":{"parallelism":%d,"completions":%[1]d}}`, getParallelism(js)))
	case *job.Spec.Suspend == *js.Spec.Suspend:
	case *js.Spec.Suspend:
		s.patch(actorJobSet, k, harness.SuspendPatch)
	default:
		// Like JobSet, add node selector entries but never remove them.
		selector := toJSON(labels.Merge(nil, rjob.Template.Spec.Template.Spec.NodeSelector))
		s.patch(actorJobSet, k, fmt.Sprintf(`{"spec":{"suspend":false,"template":{"spec":{"nodeSelector":%s}}}}`, selector))
	}

	return s.server.job(s.server.get(k))
}

// updateJobSetStatus summarizes a Job and applies the failure policy. JobSet acts only on a Job's terminal conditions.
func (s *simulation) updateJobSetStatus(js *jobset.JobSet, job *batchv1.Job) {
	status := js.Status.DeepCopy()
	counts := builders.EmptyStatus(js.Spec.ReplicatedJobs[0].Name)
	finish := func(conditionType jobset.JobSetConditionType, reason string) {
		status.TerminalState = string(conditionType)
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:    status.TerminalState,
			Status:  metav1.ConditionTrue,
			Reason:  reason,
			Message: "The JobSet has finished",
		})
	}

	failed := hasCondition(job, batchv1.JobFailed)
	switch policy := js.Spec.FailurePolicy; {
	case failed && policy != nil && status.Restarts < policy.MaxRestarts:
		s.count("restarted by JobSet")
		status.Restarts++
	case failed:
		counts.Failed = 1
		finish(jobset.JobSetFailed, "FailedJobs")
	case hasCondition(job, batchv1.JobComplete):
		counts.Succeeded = 1
		finish(jobset.JobSetCompleted, "AllJobsCompleted")
	case *job.Spec.Suspend:
		counts.Suspended = 1
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:   string(jobset.JobSetSuspended),
			Status: metav1.ConditionTrue,
		})
	default:
		meta.RemoveStatusCondition(&status.Conditions, string(jobset.JobSetSuspended))
		counts.Active = min(job.Status.Active, 1)
		if job.Status.Succeeded+ptr.Deref(job.Status.Ready, 0) >= *job.Spec.Parallelism {
			counts.Ready = 1
		}
	}

	status.ReplicatedJobsStatus = []jobset.ReplicatedJobStatus{counts}
	if !reflect.DeepEqual(status, &js.Status) {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
		must(err)
		s.update(actorJobSet, key{resource: jobSets, name: js.Name}, "status", func(o *object) { o.Object["status"] = content })
	}
}

// runGarbageCollector deletes objects whose owner no longer exists, and completes foreground and orphan
// deletions. It skips some objects in each pass, so that dependents are deleted in random order.
func (s *simulation) runGarbageCollector(ctx context.Context, random *rand.Rand) {
	resources := slices.Sorted(maps.Keys(kinds))
	s.runLoop(ctx, random, 2*time.Second, func() (again bool) {
		s.failUnscheduledPods()

		var keys []key
		byKey := map[key]*object{}
		byUID := map[types.UID]*object{}
		dependents := map[types.UID]int{}

		for _, resource := range resources {
			objects, _ := s.server.list(resource)
			for _, o := range objects {
				k := key{resource: resource, name: o.GetName()}
				keys = append(keys, k)
				byKey[k] = o
				byUID[o.GetUID()] = o
				dependents[getOwnerUID(o)]++
			}
		}

		for _, k := range keys {
			o := byKey[k]
			if dependents[o.GetUID()] == 0 && slices.ContainsFunc(o.GetFinalizers(), isPropagationFinalizer) {
				s.update(actorGC, k, "", func(o *object) {
					o.SetFinalizers(slices.DeleteFunc(o.GetFinalizers(), isPropagationFinalizer))
				})
				continue
			}

			switch owner := byUID[getOwnerUID(o)]; {
			case getOwnerUID(o) == "":
			case owner != nil && slices.Contains(owner.GetFinalizers(), metav1.FinalizerOrphanDependents):
				s.update(actorGC, k, "", func(o *object) { o.SetOwnerReferences(nil) })
			case o.GetDeletionTimestamp() != nil:
			case owner != nil && !slices.Contains(owner.GetFinalizers(), metav1.FinalizerDeleteDependents):
			case oneIn(random, 3):
				again = true
			default:
				s.delete(actorGC, k, deleteBackground)
			}
		}

		return again
	})
}

// failUnscheduledPods terminates the deleted pods that have no kubelet, as the pod garbage collector does.
func (s *simulation) failUnscheduledPods() {
	objects, _ := s.server.list(pods)
	for _, o := range objects {
		if pod := s.server.pod(o); pod.DeletionTimestamp != nil && pod.Spec.NodeName == "" && !podstatus.IsTerminal(pod) {
			s.patch(actorGC, podKey(pod), `{"status":{"phase":"Failed"}}`)
		}
	}
}

func isPropagationFinalizer(finalizer string) bool {
	return finalizer == metav1.FinalizerDeleteDependents || finalizer == metav1.FinalizerOrphanDependents
}
