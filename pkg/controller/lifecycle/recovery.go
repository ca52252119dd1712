package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// nodeRecheckInterval is how often to poll a reachable node while one of its pods is stuck in Terminating.
const nodeRecheckInterval = 30 * time.Second

// RecoveryOptions configures how the controller recovers stalled TrainJobs.
type RecoveryOptions struct {
	// ProgressServerState returns the state of the progress server. If it is nil, missing progress reports are never treated as a stall.
	ProgressServerState func() ProgressServerState
	// ForceDeletePods enables the force deletion of terminating pods on unreachable nodes.
	ForceDeletePods bool
}

// mayNeedRecovery reports whether the TrainJob should be added to the recovery queue.
func mayNeedRecovery(job *trainer.TrainJob) bool {
	s := &job.Status
	if s.State == trainer.TrainJobRunning {
		return s.Stall != nil || trainjob.IsInterruption(s.LastFailure) || (s.LastProgressTime != nil && trainjob.ProgressDeadline(job) > 0)
	}
	return s.State == trainer.TrainJobPending && (s.Attempt != nil || s.Stall != nil || s.LastFailure != nil || s.Restarts > 0)
}

// syncRecovery enforces a TrainJob's progress deadline, and handles its pods on unreachable nodes.
func (c *Controller) syncRecovery(ctx context.Context, key cache.ObjectName) (time.Duration, error) {
	job := c.Informers.TrainJob(key)
	if job == nil || trainjob.UsesExternalRuntime(job) {
		c.statusRejected.Delete(key)
		return 0, nil
	}
	js := c.Informers.JobSet(key)
	if js != nil && trainjob.GetOwnership(job, js) != trainjob.Owned {
		return 0, nil
	}
	in := newStallInput(job, js, c.Informers.Children(job, js), c.Clock.Now())
	requeueAfter, err := c.forceDeletePods(ctx, in)
	// If a new attempt has started, the JobSet controller is about to update the status.
	if trainjob.IsFinished(job) || trainjob.IsSuspended(job) || !trainjob.JobSetActive(js) ||
		!trainjob.IsSameAttempt(&job.Status, in.Observed) {
		return requeueAfter, err
	}
	stallAfter, stallErr := c.syncStall(ctx, in)
	return controller.MinDelay(requeueAfter, stallAfter), cmp.Or(stallErr, err)
}

// syncStall fails the Jobs if the current attempt must be terminated, and then updates status.stall. The decision is based on the
// persisted status, so the cause is always recorded before the Jobs are failed.
func (c *Controller) syncStall(ctx context.Context, in stallInput) (_ time.Duration, err error) {
	job := in.job
	if err := c.failJobs(ctx, job, getJobsToFail(in)); err != nil {
		return 0, err
	}
	var server ProgressServerState
	if c.recovery.ProgressServerState != nil {
		server = c.recovery.ProgressServerState()
		server.AvailableSince = trainjob.LatestTime(server.AvailableSince, c.statusRejected.Get(job))
	}
	result := evaluateStall(in, server)
	if result.irreversible {
		// A stale JobSet or pod would not cause the status update to conflict, so get them from the API server.
		if in, err = c.getLiveInput(ctx, in); err != nil {
			return 0, err
		}
		if result = evaluateStall(in, server); !result.irreversible {
			return 0, controller.ErrStale
		}
	}
	next := *job
	next.Status.Stall, next.Status.LastFailure = result.stall, cmp.Or(result.cause, job.Status.LastFailure)
	next.Status.TimeSpent = trainjob.NextTimeSpent(job, &next.Status, in.now)
	if result.blocked != nil {
		in.Failure = newRestartBlockedError(&next, result.blocked)
		next.Status = *trainjob.Next(&next, in.Observed, in.now)
	}
	_, err = c.WriteStatus(ctx, job, &next.Status, in.Observed)
	if err != nil && controller.Classify(err) == controller.Permanent {
		// Progress updates for this TrainJob are probably being rejected too. The progress server does not report this
		// as an outage, so record it here to postpone the progress deadline.
		c.statusRejected.Update(job, func(t *time.Time) { *t = in.now })
	}
	return result.requeueAfter, err
}

// getLiveInput returns a copy of in with the JobSet and pods read from the API server. It returns
// a Stale error if the live objects indicate that the TrainJob's state or attempt has changed.
func (c *Controller) getLiveInput(ctx context.Context, in stallInput) (stallInput, error) {
	js, err := c.JobSetClient.JobsetV1alpha2().JobSets(in.job.Namespace).Get(ctx, in.job.Name, metav1.GetOptions{})
	if err != nil {
		return in, fmt.Errorf("failed to get JobSet: %w", err)
	}
	pods, err := c.KubeClient.CoreV1().Pods(js.Namespace).List(ctx, metav1.ListOptions{LabelSelector: jobset.JobSetUIDKey + "=" + string(js.UID)})
	if err != nil {
		return in, fmt.Errorf("failed to list pods: %w", err)
	}
	children := podinfo.Children{Jobs: in.children.Jobs}
	for i := range pods.Items {
		children.Pods = append(children.Pods, podinfo.FromPod(&pods.Items[i]))
	}
	live := newStallInput(in.job, js, children, in.now)
	status := trainjob.Next(in.job, live.Observed, in.now)
	if js.UID != in.JobSet.UID || status.State != in.job.Status.State || !equality.Semantic.DeepEqual(status.Attempt, in.job.Status.Attempt) {
		return in, controller.ErrStale
	}
	return live, nil
}

// failJobs fails the given Jobs by setting activeDeadlineSeconds, so that the JobSet's failure policy restarts or
// fails the TrainJob. It is idempotent. Recreated Jobs are not affected, because the patch has a UID precondition.
func (c *Controller) failJobs(ctx context.Context, job *trainer.TrainJob, children []*podinfo.Job) error {
	if len(children) == 0 {
		return nil
	}
	if err := c.ConfirmTrainJob(ctx, job); err != nil {
		return err
	}
	for _, child := range children {
		// The resourceVersion precondition prevents failing a Job that Kueue has just suspended.
		patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"resourceVersion":%q},"spec":{"activeDeadlineSeconds":1}}`, child.UID, child.ResourceVersion)
		if _, err := c.KubeClient.BatchV1().Jobs(child.Namespace).Patch(ctx, child.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return fmt.Errorf("failed to set activeDeadlineSeconds on Job %q: %w", child.Name, err)
		}
	}
	return nil
}

// forceDeletePods force deletes pods that are stuck terminating on unreachable nodes, if enabled. Even if force
// deletion is disabled, it returns the time until the next pod exceeds its grace period.
func (c *Controller) forceDeletePods(ctx context.Context, in stallInput) (requeueAfter time.Duration, err error) {
	for _, pod := range in.children.Pods {
		if pod.DeletionTimestamp == nil || pod.Terminated || pod.ForceDeleted || pod.Node == "" {
			continue
		}
		requeueAfter = controller.MinDelay(requeueAfter, pod.DeletionTimestamp.Sub(in.now))
		if !c.recovery.ForceDeletePods || in.now.Before(pod.DeletionTimestamp.Time) {
			continue
		}
		node, err := c.KubeClient.CoreV1().Nodes().Get(ctx, pod.Node, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) { // The pod garbage collector deletes the pods of a removed node.
			return requeueAfter, fmt.Errorf("failed to get node %q: %w", pod.Node, err)
		}
		unreachable := func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
		}
		if err != nil || !slices.ContainsFunc(node.Status.Conditions, unreachable) {
			requeueAfter = controller.MinDelay(requeueAfter, nodeRecheckInterval)
			continue
		}
		options := metav1.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: metav1.NewUIDPreconditions(string(pod.UID))}
		if err := c.KubeClient.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, options); err != nil {
			return requeueAfter, fmt.Errorf("failed to force delete pod %q: %w", pod.Name, err)
		}
		c.Eventf(in.job, corev1.EventTypeWarning, controller.EventPodForceDeleted, "Force deleted pod %q from unreachable node %q", pod.Name, pod.Node)
	}
	return requeueAfter, nil
}
