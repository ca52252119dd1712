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

// runJobSetController simulates the JobSet controller for replicated jobs with one replica. It does not create claims.
func (s *simulation) runJobSetController(ctx context.Context, random *rand.Rand) {
	s.runLoop(ctx, random, 1500*time.Millisecond, func() bool {
		objects, _ := s.server.list(jobSets)
		for _, o := range objects {
			if js := s.server.jobSet(o); getOwnerUID(o) != "" && js.DeletionTimestamp == nil {
				s.syncJobSet(js)
			}
		}
		return false
	})
}

// syncJobSet has the same steps as JobSet's Reconcile. JobSet acts only on a Job's terminal conditions.
func (s *simulation) syncJobSet(js *jobset.JobSet) {
	status := js.Status.DeepCopy()
	status.ReplicatedJobsStatus = nil
	for _, rjob := range js.Spec.ReplicatedJobs {
		job := s.getCurrentJob(js, rjob.Name)
		status.ReplicatedJobsStatus = append(status.ReplicatedJobsStatus, countJob(rjob.Name, job))
	}
	s.deleteUnwantedJobs(js)

	failed := slices.ContainsFunc(status.ReplicatedJobsStatus, func(counts jobset.ReplicatedJobStatus) bool { return counts.Failed > 0 })
	switch policy := js.Spec.FailurePolicy; {
	case terminalCondition(js) != nil:
	case failed && policy != nil && status.Restarts < policy.MaxRestarts:
		s.count("restarted by JobSet")
		status.Restarts++
	case failed:
		finishJobSet(status, jobset.JobSetFailed, "FailedJobs")
	case meetsSuccessPolicy(js, status):
		finishJobSet(status, jobset.JobSetCompleted, "AllJobsCompleted")
	default:
		s.createService(js)
		if err := s.syncJobs(js, status); err != nil {
			return // JobSet does not write its status after an error.
		}
	}

	if !reflect.DeepEqual(status, &js.Status) {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
		must(err)
		s.update(actorJobSet, key{resource: jobSets, name: js.Name}, "status", func(o *object) { o.Object["status"] = content })
	}
}

// getCurrentJob returns the Job of a replicated job, or nil if it belongs to another JobSet or to an earlier restart.
func (s *simulation) getCurrentJob(js *jobset.JobSet, name string) *batchv1.Job {
	job := s.server.job(s.server.get(jobKey(js.Name, name)))
	if job == nil || !metav1.IsControlledBy(job, js) || job.Labels[labelRestartAttempt] != fmt.Sprint(js.Status.Restarts) {
		return nil
	}

	return job
}

// countJob returns the status of a replicated job. job may be nil.
func countJob(name string, job *batchv1.Job) jobset.ReplicatedJobStatus {
	counts := builders.EmptyStatus(name)
	switch {
	case job == nil:
	case hasCondition(job, batchv1.JobFailed):
		counts.Failed = 1
	case hasCondition(job, batchv1.JobComplete):
		counts.Succeeded = 1
	default:
		counts.Active = min(job.Status.Active, 1)
		if job.Status.Succeeded+ptr.Deref(job.Status.Ready, 0) >= *job.Spec.Parallelism {
			counts.Ready = 1
		}
		if *job.Spec.Suspend {
			counts.Suspended = 1
		}
	}

	return counts
}

// deleteUnwantedJobs deletes the Jobs of earlier restarts, and the unfinished Jobs of a finished JobSet.
func (s *simulation) deleteUnwantedJobs(js *jobset.JobSet) {
	for _, rjob := range js.Spec.ReplicatedJobs {
		k := jobKey(js.Name, rjob.Name)
		job := s.server.job(s.server.get(k))
		if job == nil || !metav1.IsControlledBy(job, js) || job.DeletionTimestamp != nil {
			continue
		}

		isLeftOver := terminalCondition(js) != nil && !hasCondition(job, batchv1.JobComplete, batchv1.JobFailed)
		if isLeftOver || s.getCurrentJob(js, rjob.Name) == nil {
			s.delete(actorJobSet, k, deleteForeground)
		}
	}
}

// meetsSuccessPolicy implements the operator All. Without targets, it applies to every replicated job.
func meetsSuccessPolicy(js *jobset.JobSet, status *jobset.JobSetStatus) bool {
	targets := ptr.Deref(js.Spec.SuccessPolicy, jobset.SuccessPolicy{}).TargetReplicatedJobs

	return !slices.ContainsFunc(status.ReplicatedJobsStatus, func(counts jobset.ReplicatedJobStatus) bool {
		isTarget := len(targets) == 0 || slices.Contains(targets, counts.Name)
		return isTarget && counts.Succeeded == 0
	})
}

func finishJobSet(status *jobset.JobSetStatus, conditionType jobset.JobSetConditionType, reason string) {
	status.TerminalState = string(conditionType)
	meta.SetStatusCondition(&status.Conditions, metav1.Condition{
		Type:    status.TerminalState,
		Status:  metav1.ConditionTrue,
		Reason:  reason,
		Message: "The JobSet has finished",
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

// syncJobs creates the Jobs whose dependencies are met, and suspends, resumes or scales the others. It returns an error if
// the name of a Job is taken.
func (s *simulation) syncJobs(js *jobset.JobSet, status *jobset.JobSetStatus) error {
	isUnmet := func(on jobset.DependsOn) bool {
		counts := getJobCounts(status.ReplicatedJobsStatus, on.Name)
		if on.Status == jobset.DependencyReady {
			return counts.Ready+counts.Succeeded+counts.Failed == 0
		}

		return counts.Succeeded == 0
	}
	for _, rjob := range js.Spec.ReplicatedJobs {
		k := jobKey(js.Name, rjob.Name)
		switch job := s.getCurrentJob(js, rjob.Name); {
		case job != nil:
			s.updateJob(js, &rjob, job)
		case slices.ContainsFunc(rjob.DependsOn, isUnmet):
		case s.server.get(k) != nil:
			return apierrors.NewAlreadyExists(k.groupResource(), k.name)
		default:
			s.create(actorJobSet, k, newJob(js, &rjob))
		}
	}

	if *js.Spec.Suspend {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: string(jobset.JobSetSuspended), Status: metav1.ConditionTrue})
	} else if meta.IsStatusConditionTrue(status.Conditions, string(jobset.JobSetSuspended)) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: string(jobset.JobSetSuspended), Status: metav1.ConditionFalse})
	}

	return nil
}

// newJob returns the Job of a replicated job, with the defaults of JobSet and of the API server.
func newJob(js *jobset.JobSet, rjob *jobset.ReplicatedJob) *batchv1.Job {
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
	job.Spec.Parallelism = new(ptr.Deref(job.Spec.Parallelism, 1))
	job.Spec.Completions = new(ptr.Deref(job.Spec.Completions, 1))
	job.Spec.CompletionMode = new(batchv1.IndexedCompletion)
	job.Spec.Suspend = js.Spec.Suspend

	return job
}

// updateJob scales, suspends or resumes an unfinished Job.
func (s *simulation) updateJob(js *jobset.JobSet, rjob *jobset.ReplicatedJob, job *batchv1.Job) {
	if hasCondition(job, batchv1.JobComplete, batchv1.JobFailed) {
		return
	}

	k := key{resource: jobs, name: job.Name}
	if parallelism := ptr.Deref(rjob.Template.Spec.Parallelism, 1); *job.Spec.Parallelism != parallelism {
		s.patch(actorJobSet, k, fmt.Sprintf(`{"spec":{"parallelism":%d,"completions":%[1]d}}`, parallelism))
	}

	switch {
	case *job.Spec.Suspend == *js.Spec.Suspend:
	case *js.Spec.Suspend:
		s.patch(actorJobSet, k, harness.SuspendPatch)
	default:
		// Like JobSet, add node selector entries but never remove them.
		selector := toJSON(labels.Merge(nil, rjob.Template.Spec.Template.Spec.NodeSelector))
		s.patch(actorJobSet, k, fmt.Sprintf(`{"spec":{"suspend":false,"template":{"spec":{"nodeSelector":%s}}}}`, selector))
	}
}

// runGarbageCollector deletes objects whose owner no longer exists, and completes foreground and orphan
// deletions. It skips some objects in each pass, so that dependents are deleted in random order.
func (s *simulation) runGarbageCollector(ctx context.Context, random *rand.Rand) {
	resources := slices.Sorted(maps.Keys(kinds))
	s.runLoop(ctx, random, 2*time.Second, func() (again bool) {
		if s.garbageCollectorStalled.Load() {
			return true
		}
		s.failUnscheduledPods()
		s.releaseUnusedClaims()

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

// releaseUnusedClaims removes the deleted claims that no scheduled pod mounts. A pod that has terminated still protects its claim.
func (s *simulation) releaseUnusedClaims() {
	objects, _ := s.server.list(claims)
	for _, claim := range objects {
		if claim.GetDeletionTimestamp() == nil {
			continue
		}

		k := key{resource: claims, name: claim.GetName()}
		allPods, _ := s.server.list(pods)
		isUsed := slices.ContainsFunc(allPods, func(o *object) bool {
			spec := &s.server.pod(o).Spec
			return spec.NodeName != "" && getClaimKey(spec) == k
		})
		if !isUsed {
			s.patch(actorGC, k, `{"metadata":{"finalizers":null}}`)
		}
	}
}

func isPropagationFinalizer(finalizer string) bool {
	return finalizer == metav1.FinalizerDeleteDependents || finalizer == metav1.FinalizerOrphanDependents
}
