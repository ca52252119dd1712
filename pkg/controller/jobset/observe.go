package jobset

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/gang"
	"github.com/trainjob/controller/pkg/render"
	rendergang "github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/pending"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

// observation holds the observed state of a TrainJob. Nothing modifies it after observe, and
// its objects are shared with the informer caches.
type observation struct {
	now   time.Time
	job   *trainer.TrainJob
	state jobState
	// isLive is true if jobSet is from the API server.
	isLive bool
	// failedPods holds the retained pods that this sync evaluates.
	failedPods []*podinfo.Pod
	// jobSet is the JobSet that the TrainJob controls, or nil.
	jobSet *jobset.JobSet
	// conflict is set if a JobSet with the same name exists but is not controlled by the TrainJob.
	conflict error
	// snapshot is the TrainJob's snapshot. If it is nil, snapshotErr holds the snapshot
	// controller's error, if any.
	snapshot    *corev1.ConfigMap
	snapshotErr error
	// runtime is the runtime in the snapshot. It is empty if there is none, or if it is external.
	runtime *trainer.TrainingRuntimeSpec
	// runPolicy holds the runtime's default limits until they are recorded in the status.
	runPolicy *trainer.RunPolicy
	// render returns the objects of the existing JobSet, or else of one that omits no steps. The
	// result is memoized.
	render   func() (*render.Objects, error)
	children podinfo.Children
	gang     []*gang.Object
}

// isBeingDeleted reports whether the TrainJob or its namespace is being deleted. Nothing is created
// for such a TrainJob.
func (o *observation) isBeingDeleted() bool {
	return trainjob.IsBeingDeleted(o.job) || o.state.namespaceTerminating
}

// awaitsSnapshot reports whether the snapshot controller has yet to create the snapshot or report an error.
func (o *observation) awaitsSnapshot() bool {
	if trainjob.IsBeingDeleted(o.job) && o.job.Status.FirstStartTime != nil {
		return false // The snapshot is not recreated, but the status must still follow the pods.
	}

	return o.snapshot == nil && o.snapshotErr == nil
}

// observe reads the state of a TrainJob from the caches. js is the cached or live JobSet with the
// TrainJob's name, or nil.
func (c *Controller) observe(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet, now time.Time) *observation {
	o := &observation{
		now:        now,
		job:        job,
		state:      c.state.Get(job),
		failedPods: c.failedPods.Get(job),
		snapshot:   c.caches.Snapshot(job),
		runtime:    &trainer.TrainingRuntimeSpec{},
	}
	o.render = sync.OnceValues(func() (*render.Objects, error) {
		return c.render(o, renderOptions{skip: skippedSteps(o.jobSet)})
	})
	if o.snapshot == nil {
		o.snapshotErr = c.snapshotErrors.Get(job)
	}

	if trainjob.UsesExternalRuntime(job) {
		return o // Everything else is managed by the runtime's controller.
	}

	if js != nil {
		if o.conflict = trainjob.CheckOwner(job, "JobSet", js, trainer.ReasonJobSetConflict); o.conflict == nil {
			o.jobSet = js
		}
	}

	// If the snapshot cannot be decoded, render reports the error.
	if o.snapshot != nil {
		if runtime, err := c.snapshotCache.Decode(o.snapshot); err == nil {
			o.runtime = &runtime.Spec
		}
	}
	if !wasCreatedByTrainer(o.jobSet) {
		o.runPolicy = o.runtime.RunPolicy // New limits must not stop a TrainJob that was already running.
	}

	// Until a JobSet exists, the cluster might not serve the gang scheduling APIs. Without one, the
	// objects are needed only to release them.
	if o.jobSet != nil || trainjob.IsFinished(job) || trainjob.IsSuspended(job) {
		o.gang = c.gangs.List(ctx, job, rendergang.Kinds(o.runtime))
	}

	o.children = c.caches.Children(job, o.jobSet)
	o.children.FailedPods = o.failedPods
	o.children.UnschedulableGang = unschedulableGang(o.gang)

	return o
}

// withJobSet returns a copy of an observation that has a JobSet which the cache does not show yet.
func (c *Controller) withJobSet(o *observation, js *jobset.JobSet) *observation {
	updated := *o
	updated.jobSet = js
	updated.children = c.caches.Children(o.job, js)

	return &updated
}

// getJobSet reads the JobSet with a TrainJob's name from the API server. It returns nil if there is none.
func (c *Controller) getJobSet(ctx context.Context, job *trainer.TrainJob) (*jobset.JobSet, error) {
	js, err := c.jobSetClient.JobsetV1alpha2().JobSets(job.Namespace).Get(ctx, job.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("failed to get JobSet %q: %w", job.Name, err)
	}

	return js, nil
}

// withLiveChildren returns a copy of an observation that has the live JobSet js, and its Jobs and
// pods from the API server.
func (c *Controller) withLiveChildren(ctx context.Context, o *observation, js *jobset.JobSet) (*observation, error) {
	children, err := controller.GetLiveChildren(ctx, c.kubeClient, c.caches, o.job, js)
	if err != nil {
		return nil, err
	}

	// The cached pods may have been deleted since, so their failures remain evidence. The retained
	// ones are older.
	children.FailedPods = slices.Concat(c.failedPods.Get(o.job), o.children.Pods)
	children.UnschedulableGang = o.children.UnschedulableGang

	live := *o
	live.isLive = true
	live.jobSet = js
	live.children = children

	return &live, nil
}

// observeAttempt sets the parts of observed that follow from the snapshot and the current attempt.
// It returns the delay after which they must be recomputed, or zero.
func (c *Controller) observeAttempt(o *observation, observed *jobstatus.Observed) time.Duration {
	observed.DeadlineFrom = c.deadlineFrom
	observed.RunPolicy = o.runPolicy
	if o.snapshot != nil && !trainjob.IsFinished(o.job) && !trainjob.SnapshotRecorded(o.job, o.snapshot) {
		observed.Snapshot = runtimesnapshot.Reference(o.snapshot)
	}

	in := recovery.Input{TrainJob: trainjob.WithRunPolicy(o.job, o.runPolicy), JobSet: o.jobSet, Children: o.children, Now: o.now}
	in.Children.ResultPod = o.state.resultPod
	in.LogErrors = c.logs.Errors(o.job)

	// After the active deadline, state.statusRejected no longer shows that the API server rejects
	// progress reports, so their absence is not a stall.
	checksReports := c.progress != nil && c.progress.State != nil && !trainjob.DeadlineExceeded(o.job, c.deadlineFrom, o.now)

	// The pods cannot report without their CA bundle, which a full quota can withhold.
	bundle := c.caches.ConfigMap(o.job.Namespace, render.CABundleConfigMapName(o.job.Name))
	if checksReports && bundle != nil {
		in.ProgressServer = c.progress.State(o.job.UID)
		in.ProgressServer.CABundleTime = bundle.CreationTimestamp.Time
		in.ProgressServer.AvailableSince = trainjob.LatestTime(in.ProgressServer.AvailableSince, o.state.statusRejected)
	}

	return evaluateAttempt(in, observed)
}

// evaluateAttempt sets the parts of observed that depend on the JobSet and its children. It returns
// the delay after which they must be recomputed, or zero.
func evaluateAttempt(in recovery.Input, observed *jobstatus.Observed) time.Duration {
	var podsDelay, blockerDelay time.Duration
	observed.JobSet = in.JobSet
	observed.Pods, podsDelay = podinfo.Summarize(in.TrainJob, in.JobSet, in.Children, in.Now)
	observed.Pods.BlockedBy, blockerDelay = pending.Blocker(in.TrainJob, in.JobSet, in.Children, in.Now)
	observed.Decision = recovery.Decide(in)

	unreported, reportDelay := pending.UnreportedJob(in.JobSet, in.Children.Jobs, in.Now)
	// JobSet also stops reporting while it fails to create a Job, which is the better explanation.
	if blocker := observed.Pods.BlockedBy; unreported != nil && blocker != nil && blocker.Kind == trainer.BlockerKindJobSet {
		unreported = blocker
	}
	observed.Decision.Warning = cmp.Or(observed.Decision.Warning, unreported)

	return controller.MinDelay(podsDelay, blockerDelay, reportDelay, observed.Decision.RequeueAfter)
}

// wasCreatedByTrainer reports whether a JobSet was adopted from Kubeflow Trainer. js may be nil.
func wasCreatedByTrainer(js *jobset.JobSet) bool {
	return js != nil && js.Labels[trainer.LabelTrainJobName] == ""
}

// unschedulableGang describes the first PodGroup that the scheduler cannot schedule, or returns nil.
func unschedulableGang(objects []*gang.Object) *trainer.Blocker {
	for _, obj := range objects {
		if obj.Unschedulable != "" {
			return &trainer.Blocker{
				Reason:  corev1.PodReasonUnschedulable,
				Kind:    trainer.BlockerKindPodGroup,
				Name:    obj.Name,
				Message: "The scheduler reports: " + obj.Unschedulable,
			}
		}
	}

	return nil
}
