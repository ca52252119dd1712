package jobset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/gang"
	"github.com/trainjob/controller/pkg/render"
	rendergang "github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

const (
	// statusUpdateInterval is the minimum time between status writes that change only counters or
	// messages.
	statusUpdateInterval = time.Second
	// errorStatusUpdateInterval is used instead of statusUpdateInterval for messages that include an API error. Every write triggers a
	// sync, so an error message that changes on every retry would otherwise bypass the backoff.
	errorStatusUpdateInterval = 30 * time.Second
	// retryableErrorGracePeriod is how long to wait after a state transition before reporting a Retryable error in the status.
	retryableErrorGracePeriod = 30 * time.Second
	// podWatchTimeout is how long a status write waits for the pod watch to catch up with the JobSet watch.
	podWatchTimeout = 5 * time.Second
)

// observation holds the observed state of a TrainJob during a sync. The objects are shared with the informer caches.
type observation struct {
	now   time.Time
	job   *trainer.TrainJob
	state jobState
	// jobSet is the JobSet that the TrainJob controls, or nil.
	jobSet *jobset.JobSet
	// created is true if this sync has created jobSet.
	created bool
	// conflict is set if a JobSet with the same name exists but is not controlled by the TrainJob.
	conflict error
	// snapshot is the TrainJob's snapshot. If it is nil, snapshotErr holds the snapshot controller's error, if any.
	snapshot    *corev1.ConfigMap
	snapshotErr error
	// runPolicy holds the runtime's default limits until they are recorded in the status.
	runPolicy *trainer.RunPolicy
	// claimTemplates is the new value of status.resources.claimTemplates, or nil if this sync did not read any templates.
	claimTemplates []trainer.ClaimTemplateStatus
	// render renders the snapshot. The result is memoized.
	render   func() (*render.Objects, error)
	children podinfo.Children
	gang     []*gang.Object
}

// syncHandler performs at most one action to reconcile a TrainJob's JobSet with the spec, and updates the status.
func (c *Controller) syncHandler(ctx context.Context, key cache.ObjectName) (time.Duration, error) {
	job := c.Informers.TrainJob(key)
	if job == nil {
		c.state.Delete(key)
		return 0, nil
	}
	o := c.observe(ctx, job)
	switch {
	case trainjob.IsFinished(job):
		requeueAfter, err := c.updateStatus(ctx, o, nil)
		return requeueAfter, cmp.Or(c.deleteGangResources(ctx, o), c.stopRemainingPods(ctx, o), err)
	case trainjob.DeadlineExceeded(job, c.DeadlineFrom, o.now):
		return 0, nil // The lifecycle controller will mark the TrainJob as failed.
	case o.jobSet == nil && o.state.jobSet.Pending(o.now) > 0:
		return o.state.jobSet.Pending(o.now), nil // The new JobSet is not in the cache yet.
	case o.jobSet == nil && o.snapshot == nil && o.snapshotErr == nil && !(trainjob.IsBeingDeleted(job) && job.Status.StartTime != nil):
		return 0, nil // Wait for the snapshot controller, which requeues the TrainJob when it finishes.
	}
	if err := c.confirmNoExistingJobSet(ctx, o); err != nil {
		return 0, err
	}

	action, requeueAfter := decide(o)
	if trainjob.DeadlineExceeded(trainjob.WithRunPolicy(job, o.runPolicy), c.DeadlineFrom, o.now) {
		action = actionNone // The runtime's default deadline has already expired, so only update the status.
	}
	err := controller.WrapPermanentError(c.executeAction(ctx, o, action))
	if err != nil && controller.Classify(err) == controller.Stale {
		return 0, err
	}
	statusAfter, statusErr := c.updateStatus(ctx, o, err)
	c.warnIgnoredChanges(o)
	return controller.MinDelay(requeueAfter, statusAfter), cmp.Or(statusErr, err, c.syncSupportingObjects(ctx, o))
}

// observe reads the state of a TrainJob from the caches.
func (c *Controller) observe(ctx context.Context, job *trainer.TrainJob) *observation {
	o := &observation{now: c.Clock.Now(), job: job, state: c.state.Get(job)}
	o.render = sync.OnceValues(func() (*render.Objects, error) { return c.render(o) })
	if cm := c.Informers.ConfigMap(job.Namespace, runtimesnapshot.Name(job.Name)); cm != nil && trainjob.GetOwnership(job, cm) == trainjob.Owned {
		o.snapshot = cm
	} else {
		o.snapshotErr = c.snapshotErrors.Get(job)
	}
	if trainjob.UsesExternalRuntime(job) {
		return o // Everything else is managed by the runtime's controller.
	}
	if js := c.Informers.JobSet(cache.MetaObjectToName(job)); js != nil {
		if o.conflict = trainjob.CheckOwner(job, "JobSet", js, trainer.ReasonJobSetConflict); o.conflict == nil {
			o.jobSet = js
		}
	}
	if fulfilled := (controller.Expectation{Existed: true}); o.jobSet != nil && o.state.jobSet != fulfilled && !trainjob.IsFinished(job) {
		c.state.Update(job, func(s *jobState) { s.jobSet = fulfilled })
	}
	o.children = c.Informers.Children(job, o.jobSet)
	o.children.FailedPods = o.state.failedPods
	// If the snapshot is missing or cannot be decoded, assume no defaults and no gang scheduling. render reports the error.
	spec := &trainer.TrainingRuntimeSpec{}
	if o.snapshot != nil {
		if runtime, err := c.SnapshotCache.Decode(o.snapshot); err == nil {
			spec = &runtime.Spec
		}
	}
	// The runtime's runPolicy does not apply to a TrainJob that was already running under Kubeflow Trainer.
	if o.jobSet == nil || o.jobSet.Labels[trainer.LabelTrainJobName] != "" {
		o.runPolicy = spec.RunPolicy
	}
	// Until a JobSet exists, the cluster might not serve the gang scheduling APIs.
	if o.jobSet != nil || trainjob.IsFinished(job) {
		o.gang = c.gangs.List(ctx, job, rendergang.Kinds(spec))
	}
	for _, obj := range o.gang {
		if obj.Unschedulable != "" && o.children.UnschedulableGang == nil {
			o.children.UnschedulableGang = &trainer.Blocker{
				Reason:  corev1.PodReasonUnschedulable,
				Kind:    trainer.BlockerKindPodGroup,
				Name:    obj.Name,
				Message: "The scheduler reports: " + obj.Unschedulable,
			}
		}
	}
	return o
}

// render renders the TrainJob's objects from its snapshot. It returns a *trainjob.ReasonError on failure, or a Stale
// error if the snapshot controller has not reported a result yet.
func (c *Controller) render(o *observation) (*render.Objects, error) {
	name := runtimesnapshot.Name(o.job.Name)
	if o.snapshot == nil {
		if o.snapshotErr == nil {
			return nil, controller.ErrStale
		}
		return nil, trainjob.Errorf(trainer.ReasonSnapshotInvalid,
			"Cannot apply spec.runtimePatches, because ConfigMap %q was deleted and cannot be recreated: %v", name, o.snapshotErr)
	}
	if err := runtimesnapshot.VerifyDigest(o.snapshot, o.job.Status.RuntimeSnapshot); err != nil {
		return nil, trainjob.Errorf(trainer.ReasonSnapshotInvalid, "%v", err)
	}
	runtime, err := c.SnapshotCache.Decode(o.snapshot)
	if err != nil {
		return nil, trainjob.Errorf(trainer.ReasonSnapshotInvalid, "%v. Delete the ConfigMap to take a new snapshot.", err)
	}
	job := o.job
	if o.claimTemplates != nil {
		job = job.DeepCopy()
		job.Status.Resources.ClaimTemplates = o.claimTemplates
	}
	effective := render.FromSnapshot(runtime)
	effective.Spec.RunPolicy = o.runPolicy
	objects, err := render.Render(job, effective)
	if err != nil {
		return nil, trainjob.Errorf(trainer.ReasonRuntimeInvalid,
			"%v. Fix spec.runtimePatches, or fix the runtime and delete ConfigMap %q to take a new snapshot.", err, name)
	}
	return objects, nil
}

// confirmNoExistingJobSet uses a live read to check that a TrainJob migrated from Kubeflow Trainer has no JobSet.
// The Kubeflow Trainer controller may have created a JobSet just before it stopped.
func (c *Controller) confirmNoExistingJobSet(ctx context.Context, o *observation) error {
	if !trainjob.HasForeignStatus(o.job) || trainjob.UsesExternalRuntime(o.job) || o.jobSet != nil || o.conflict != nil {
		return nil
	}
	_, err := c.JobSetClient.JobsetV1alpha2().JobSets(o.job.Namespace).Get(ctx, o.job.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return fmt.Errorf("failed to get JobSet: %w", err)
	}
	return controller.ErrStale
}

// updateStatus computes and writes the TrainJob status. actionErr is the error returned by executeAction, if any. It
// returns a requeue delay if the status must be recomputed later.
func (c *Controller) updateStatus(ctx context.Context, o *observation, actionErr error) (time.Duration, error) {
	job := o.job
	reasonErr, transient := errorToReport(o, actionErr)
	if transient && o.jobSet == nil {
		return 0, nil // Retry without reporting the error until the grace period expires.
	}
	observed := observeSpec(o, reasonErr)
	observed.DeadlineFrom = c.DeadlineFrom
	requeueAfter := c.observeAttempt(o, o.jobSet, o.children, &observed)
	next := trainjob.Next(job, observed, o.now)
	if wait := c.waitForPodCache(o, trainjob.PodCacheIsStale(job, next, observed)); wait > 0 {
		return wait, nil
	}

	switch {
	case equality.Semantic.DeepEqual(&job.Status, next):
		if next.Reason == trainer.ReasonCreationFailed && reasonErr != nil {
			c.Eventf(job, corev1.EventTypeWarning, next.Reason, "%s", reasonErr.Message) // Record an event on every retry.
		}
	case o.state.staleResourceVersion == job.ResourceVersion:
		return 0, nil // The cache does not reflect the last write yet. The watch event will enqueue the TrainJob.
	default:
		if wait := o.state.lastWrite.Add(writeInterval(&job.Status, next)).Sub(o.now); wait > 0 {
			return controller.MinDelay(requeueAfter, min(wait, errorStatusUpdateInterval)), nil
		}
		if needsConfirmation(job, next, observed) {
			if err := c.confirmAttempt(ctx, o, &observed); err != nil {
				return requeueAfter, err
			}
			next = trainjob.Next(job, observed, o.now)
		}
		if err := c.writeStatus(ctx, o, next, observed); err != nil {
			return 0, err
		}
	}
	if n := len(o.state.failedPods); n > 0 {
		c.state.Update(job, func(s *jobState) { s.failedPods = slices.Clone(s.failedPods[min(n, len(s.failedPods)):]) })
	}
	return requeueAfter, nil
}

// errorToReport returns the error to report in the status, or nil. transient is true if there is an error that is too recent
// to be reported.
func errorToReport(o *observation, actionErr error) (reasonErr *trainjob.ReasonError, transient bool) {
	err := cmp.Or(actionErr, o.conflict)
	if o.jobSet == nil {
		err = cmp.Or(err, o.snapshotErr)
	}
	switch {
	case err == nil, errors.As(err, &reasonErr), trainjob.IsFinished(o.job):
		return reasonErr, false
	case trainjob.TimeInState(o.job, o.now) >= retryableErrorGracePeriod:
		return controller.CreationFailed(err), false
	}
	return nil, true
}

// observeSpec returns the inputs of the status that follow from the spec and the snapshot. reasonErr may be nil.
func observeSpec(o *observation, reasonErr *trainjob.ReasonError) trainjob.Observed {
	observed := trainjob.Observed{RunPolicy: o.runPolicy, ClaimTemplates: o.claimTemplates, Error: reasonErr}
	if o.snapshot != nil && !trainjob.IsFinished(o.job) && !trainjob.SnapshotRecorded(o.job, o.snapshot) {
		observed.Snapshot = runtimesnapshot.Reference(o.snapshot)
	}
	if reasonErr != nil && reasonErr.Reason == trainer.ReasonTrainingRuntimeNotSupported {
		observed.Failure = reasonErr
	}
	observed.Nodes, observed.Elastic = nodeStatus(o, reasonErr)
	sizeIsNew := o.job.Status.Resources.NumNodes == nil || o.created
	if o.claimTemplates != nil || (observed.Nodes != nil && sizeIsNew) {
		if objects, err := o.render(); err == nil {
			observed.GPUsPerNode = &objects.GPUsPerNode
		}
	}
	return observed
}

// waitForPodCache returns how much longer the status write waits for a stale pod cache, or zero.
func (c *Controller) waitForPodCache(o *observation, stale bool) time.Duration {
	var deadline time.Time
	if stale {
		deadline = cmp.Or(o.state.podCacheDeadline, o.now.Add(podWatchTimeout))
	}
	if !deadline.Equal(o.state.podCacheDeadline) {
		c.state.Update(o.job, func(s *jobState) { s.podCacheDeadline = deadline })
	}
	return max(deadline.Sub(o.now), 0)
}

// writeStatus writes the status and remembers the result for the next sync.
func (c *Controller) writeStatus(ctx context.Context, o *observation, next *trainer.TrainJobStatus, observed trainjob.Observed) error {
	changed, err := c.WriteStatus(ctx, o.job, next, observed)
	switch {
	case changed:
		c.state.Update(o.job, func(s *jobState) { s.lastWrite, s.staleResourceVersion = o.now, o.job.ResourceVersion })
	case err != nil && controller.Classify(err) == controller.Permanent:
		c.state.Update(o.job, func(s *jobState) { s.statusRejected = o.now })
	}
	return err
}

// writeInterval returns the minimum time between the last status write and this one. Updates that change only counters,
// messages or the blocker are rate limited. For all other updates, it returns zero.
func writeInterval(current, next *trainer.TrainJobStatus) time.Duration {
	major := *next
	major.JobsStatus, major.BlockedBy = current.JobsStatus, current.BlockedBy
	major.Message, major.Conditions = current.Message, current.Conditions
	if current.BlockedBy != nil || next.BlockedBy != nil {
		major.Reason = current.Reason
	}
	scalingRejected := current.Elastic != nil && current.Elastic.Message != "" && next.Elastic != nil && next.Elastic.Message != ""
	if scalingRejected {
		major.Elastic = current.Elastic
	}
	active := func(s trainer.JobStatus) bool { return s.Active > 0 }
	switch {
	case !equality.Semantic.DeepEqual(current, &major):
		return 0
	case slices.ContainsFunc(current.JobsStatus, active) && !slices.ContainsFunc(next.JobsStatus, active):
		return 0 // Kueue does not release quota until no Jobs are active.
	case current.Reason == trainer.ReasonCreationFailed && next.Reason == current.Reason, scalingRejected && *current.Elastic != *next.Elastic:
		return errorStatusUpdateInterval
	}
	return statusUpdateInterval
}

// warnIgnoredChanges records a Warning event for each change that is not propagated to an existing JobSet.
func (c *Controller) warnIgnoredChanges(o *observation) {
	job, js := o.job, o.jobSet
	if js == nil {
		return
	}
	if o.snapshot != nil && trainjob.SnapshotRecorded(job, o.snapshot) && o.snapshot.ResourceVersion != o.state.checkedSnapshot {
		c.state.Update(job, func(s *jobState) { s.checkedSnapshot = o.snapshot.ResourceVersion })
		if err := runtimesnapshot.VerifyDigest(o.snapshot, job.Status.RuntimeSnapshot); err != nil {
			c.Eventf(job, corev1.EventTypeWarning, trainer.ReasonSnapshotInvalid, "%v", err)
		}
	}
	// Patches can only change while the TrainJob is suspended, but the controller may have missed a brief suspension.
	if job.Generation != o.state.checkedGeneration && !trainjob.IsSuspended(job) && !trainjob.JobSetSuspended(js) {
		c.state.Update(job, func(s *jobState) { s.checkedGeneration = job.Generation })
		if js.Annotations[trainer.AnnotationPatchesHash] != "" && !patchesApplied(job, js) {
			c.Eventf(job, corev1.EventTypeWarning, controller.EventPatchNotApplied,
				"spec.runtimePatches changed while the JobSet was running. Suspend and resume the TrainJob to apply the change.")
		}
	}
}
