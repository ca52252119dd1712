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
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

const (
	// maxRestarts is the restart limit in every JobSet's failure policy.
	maxRestarts = 2
	// labelRestartAttempt is the Job and pod label that holds the JobSet's restart count.
	labelRestartAttempt = "jobset.sigs.k8s.io/restart-attempt"
)

// runLoop calls sync after each change, with a delay of up to maxLag. If sync returns true, runLoop
// calls it again even if nothing has changed.
func (s *simulation) runLoop(ctx context.Context, random *rand.Rand, maxLag time.Duration, sync func() (again bool)) {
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

// runJobSetController creates one Job per JobSet, named after the JobSet, and updates the JobSet's status. JobSets that are
// still running after faultPeriod might never finish.
func (s *simulation) runJobSetController(ctx context.Context, random *rand.Rand) {
	s.runLoop(ctx, random, 1500*time.Millisecond, func() bool {
		objects, _ := s.server.list(jobSets)
		for _, o := range objects {
			if js := s.server.jobSet(o); getOwnerUID(o) != "" && js.DeletionTimestamp == nil && terminalCondition(js) == nil {
				s.updateJobSetStatus(random, js, s.syncJob(js))
			}
		}
		return s.inFaultPeriod()
	})
}

// syncJob creates, suspends or resumes a JobSet's Job. It returns the Job, or nil if there is none.
func (s *simulation) syncJob(js *jobset.JobSet) *object {
	k, rjob := key{resource: jobs, name: js.Name}, js.Spec.ReplicatedJobs[0]
	switch job := s.server.get(k); {
	case job == nil:
		job := &batchv1.Job{Spec: rjob.Template.Spec}
		job.Labels = map[string]string{
			jobset.JobSetNameKey:        js.Name,
			jobset.JobSetUIDKey:         string(js.UID),
			jobset.ReplicatedJobNameKey: rjob.Name,
			labelRestartAttempt:         fmt.Sprint(js.Status.Restarts),
		}
		job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))}
		job.Spec.Suspend = js.Spec.Suspend
		s.create(actorJobSet, k, job)
	case getOwnerUID(job) != js.UID:
		return nil
	case job.GetLabels()[labelRestartAttempt] != fmt.Sprint(js.Status.Restarts):
		s.delete(actorJobSet, k, deleteBackground)
		return nil
	case isSuspended(job) == *js.Spec.Suspend:
	case *js.Spec.Suspend:
		s.patch(actorJobSet, k, harness.SuspendPatch)
	default:
		// Like JobSet, add node selector entries but never remove them.
		selector := toJSON(labels.Merge(nil, rjob.Template.Spec.Template.Spec.NodeSelector))
		s.patch(actorJobSet, k, fmt.Sprintf(`{"spec":{"suspend":false,"template":{"spec":{"nodeSelector":%s}}}}`, selector))
	}
	return s.server.get(k)
}

func (s *simulation) updateJobSetStatus(random *rand.Rand, js *jobset.JobSet, job *object) {
	if job == nil {
		return
	}
	status, counts := js.Status.DeepCopy(), builders.EmptyStatus(js.Spec.ReplicatedJobs[0].Name)
	if isSuspended(job) {
		counts.Suspended = 1
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: string(jobset.JobSetSuspended), Status: metav1.ConditionTrue})
	} else {
		meta.RemoveStatusCondition(&status.Conditions, string(jobset.JobSetSuspended))
		if pod := decode[corev1.Pod](s.server, s.activePod(job)); pod != nil && isReady(pod) {
			counts = builders.ReadyStatus(counts.Name)
		} else if pod != nil {
			counts = builders.ActiveStatus(counts.Name)
		}
	}
	status.ReplicatedJobsStatus = []jobset.ReplicatedJobStatus{counts}
	failed := s.hasCondition(job, batchv1.JobFailed)
	finishes := counts.Ready > 0 && oneIn(random, 12) && (!s.reporting || (s.inFaultPeriod() && oneIn(random, 10)))
	if failed && status.Restarts < maxRestarts {
		s.count("restarted")
		status.Restarts++
	} else if failed || finishes {
		terminal := metav1.Condition{Type: string(jobset.JobSetCompleted), Status: metav1.ConditionTrue, Reason: "AllJobsCompleted"}
		if failed || oneIn(random, 4) {
			terminal.Type, terminal.Reason = string(jobset.JobSetFailed), "FailedJobs"
		}
		terminal.Message = "The JobSet has finished"
		meta.SetStatusCondition(&status.Conditions, terminal)
		status.TerminalState = terminal.Type
	}
	if !reflect.DeepEqual(status, &js.Status) {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
		must(err)
		s.update(actorJobSet, key{resource: jobSets, name: js.Name}, "status", func(o *object) { o.Object["status"] = content })
	}
}

// runJobController simulates the Job controller, the scheduler and the kubelet. One pod represents all of a Job's pods.
func (s *simulation) runJobController(ctx context.Context, random *rand.Rand) {
	// overQuota tracks Jobs that can never create a pod. terminating tracks pods that are shutting down.
	overQuota, terminating := map[types.UID]bool{}, map[types.UID]bool{}
	s.runLoop(ctx, random, time.Second, func() bool {
		objects, version := s.server.list(jobs)
		for _, job := range objects {
			switch pod := s.activePod(job); {
			case s.failJob(job, pod):
			case pod != nil && isSuspended(job):
				s.delete(actorJob, key{resource: pods, name: pod.GetName()}, deleteBackground)
			case pod != nil || isSuspended(job) || overQuota[job.GetUID()]:
			case oneIn(random, 8):
				s.startJob(job)
				overQuota[job.GetUID()] = true
				s.afterFunc(randomDuration(random, 10*time.Second), func() { s.recordFailedCreate(job) })
			default:
				s.startJob(job)
				s.createPod(ctx, random, job, fmt.Sprintf("%s-%d", job.GetName(), version))
			}
		}
		objects, _ = s.server.list(pods)
		for _, pod := range objects {
			if pod.GetDeletionTimestamp() == nil || terminating[pod.GetUID()] {
				continue
			}
			terminating[pod.GetUID()] = true
			// Leave some pods in Terminating indefinitely, to simulate an unreachable node.
			if k := (key{resource: pods, name: pod.GetName()}); !oneIn(random, 3) {
				s.afterFunc(randomDuration(random, podGracePeriod/2), func() { s.patch(actorKubelet, k, `{"metadata":{"finalizers":null}}`) })
			}
		}
		return false
	})
}

// startJob records that a Job has been created or resumed.
func (s *simulation) startJob(job *object) {
	s.patch(actorJob, key{resource: jobs, name: job.GetName()}, fmt.Sprintf(`{"status":{"startTime":%s}}`, toJSON(metav1.Now())))
}

// failJob fails a Job that exceeded its deadline or whose pod crashed, and reports whether the Job is failing. pod may be nil.
// As in the real Job controller, the Job is marked as failed only after its other pods have terminated.
func (s *simulation) failJob(job, pod *object) bool {
	setCondition := func(conditionType batchv1.JobConditionType) {
		conditions := append(slices.Clone(decode[batchv1.Job](s.server, job).Status.Conditions),
			batchv1.JobCondition{Type: conditionType, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()})
		s.patch(actorJob, key{resource: jobs, name: job.GetName()}, fmt.Sprintf(`{"status":{"conditions":%s}}`, toJSON(conditions)))
	}
	crashed := func(pod *object) bool { return decode[corev1.Pod](s.server, pod).Status.Phase == corev1.PodFailed }
	all, _ := s.server.list(pods)
	switch {
	case s.hasCondition(job, batchv1.JobFailed):
	case !s.hasCondition(job, batchv1.JobFailureTarget):
		expired := decode[batchv1.Job](s.server, job).Spec.ActiveDeadlineSeconds != nil && !isSuspended(job)
		if !expired && (pod == nil || !crashed(pod)) {
			return false
		}
		setCondition(batchv1.JobFailureTarget)
	case pod != nil && !crashed(pod):
		s.delete(actorJob, key{resource: pods, name: pod.GetName()}, deleteBackground)
	case !slices.ContainsFunc(all, func(pod *object) bool { return getOwnerUID(pod) == job.GetUID() && !crashed(pod) }):
		setCondition(batchv1.JobFailed)
	}
	return true
}

func (s *simulation) hasCondition(job *object, conditionType batchv1.JobConditionType) bool {
	return slices.ContainsFunc(decode[batchv1.Job](s.server, job).Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Type == conditionType
	})
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// createPod creates a pod that is either ready or unschedulable.
func (s *simulation) createPod(ctx context.Context, random *rand.Rand, job *object, name string) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Labels:          job.GetLabels(),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(job, job.GroupVersionKind())},
		Finalizers:      []string{"example.com/kubelet"}, // Simulates graceful deletion.
	}}
	if oneIn(random, 6) {
		pod.Status.Phase = corev1.PodPending
		pod.Status.Conditions = []corev1.PodCondition{{
			Type:    corev1.PodScheduled,
			Status:  corev1.ConditionFalse,
			Reason:  corev1.PodReasonUnschedulable,
			Message: "0/1 nodes are available: 1 Insufficient cpu.",
		}}
	} else {
		pod.Spec.NodeName, pod.Status.Phase = "node", corev1.PodRunning
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	}
	k := key{resource: pods, name: name}
	s.create(actorJob, k, pod)
	if s.reporting && isReady(pod) {
		own := forkRand(random)
		s.wg.Go(func() { s.runTraining(ctx, own, k) })
	}
}

func (s *simulation) recordFailedCreate(job *object) {
	s.create(actorJob, key{resource: events, name: job.GetName() + "." + string(job.GetUID())}, &corev1.Event{
		InvolvedObject: corev1.ObjectReference{Kind: "Job", Namespace: namespace, Name: job.GetName(), UID: job.GetUID()},
		Type:           corev1.EventTypeWarning,
		Reason:         "FailedCreate",
		Message:        "Error creating: exceeded quota",
	})
}

// activePod returns the Job's pod that is not terminating, or nil.
func (s *simulation) activePod(job *object) *object {
	objects, _ := s.server.list(pods)
	for _, pod := range objects {
		if getOwnerUID(pod) == job.GetUID() && pod.GetDeletionTimestamp() == nil {
			return pod
		}
	}
	return nil
}

// runGarbageCollector deletes objects whose owner no longer exists, and completes foreground and orphan
// deletions. It skips some objects in each pass, so that dependents are deleted in random order.
func (s *simulation) runGarbageCollector(ctx context.Context, random *rand.Rand) {
	resources := slices.Sorted(maps.Keys(kinds))
	s.runLoop(ctx, random, 2*time.Second, func() (again bool) {
		var keys []key
		byKey, byUID, dependents := map[key]*object{}, map[types.UID]*object{}, map[types.UID]int{}
		for _, resource := range resources {
			objects, _ := s.server.list(resource)
			for _, o := range objects {
				k := key{resource: resource, name: o.GetName()}
				keys, byKey[k], byUID[o.GetUID()] = append(keys, k), o, o
				dependents[getOwnerUID(o)]++
			}
		}
		for _, k := range keys {
			o := byKey[k]
			if dependents[o.GetUID()] == 0 && slices.ContainsFunc(o.GetFinalizers(), isPropagationFinalizer) {
				s.update(actorGC, k, "", func(o *object) { o.SetFinalizers(slices.DeleteFunc(o.GetFinalizers(), isPropagationFinalizer)) })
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

func isPropagationFinalizer(finalizer string) bool {
	return finalizer == metav1.FinalizerDeleteDependents || finalizer == metav1.FinalizerOrphanDependents
}
