package workdir

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	stopPollInterval = 2 * time.Second
	// maxClockSkew is how far the user's clock may be ahead of the cluster's.
	maxClockSkew = 5 * time.Minute
)

// WaitForEarlierRuns waits for the pods that run in a directory and are stopping.
func WaitForEarlierRuns(ctx context.Context, c *cluster.Client, w *output.Writer, dir *launch.Workdir) error {
	return waitForStoppingPods(ctx, c, w, "directory "+dir.String(), func(pod *corev1.Pod) bool { return getPodSettings(pod).RunsIn(dir) })
}

// WaitForWriters waits for the pods that can write to a file or subdirectory of d and are stopping.
func (d *Directory) WaitForWriters(ctx context.Context, c *cluster.Client, w *output.Writer, file string) error {
	dir := d.Settings.Workdir
	if dir == nil { // The directory can still contain a volume.
		return waitForStoppingPods(ctx, c, w, "their volumes", func(pod *corev1.Pod) bool { return getPodSettings(pod).ID == d.Settings.ID })
	}

	if !path.IsAbs(file) {
		file = path.Join(d.Settings.Dir(), file)
	}

	return waitForStoppingPods(ctx, c, w, "directory "+dir.String(), func(pod *corev1.Pod) bool { return mayWrite(pod, dir.Claim, file) })
}

// mayWrite reports whether a pod is expected to write to a path below launch.ClaimDir, where the claim
// is mounted. A run stays in its working directory. Any other pod can write anywhere on its claims.
func mayWrite(pod *corev1.Pod, claim, file string) bool {
	if settings := getPodSettings(pod); settings.Workdir != nil && settings.Workdir.Claim == claim {
		dir := settings.Dir()
		return file == dir || IsBelow(file, dir) || IsBelow(dir, file)
	}

	return slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
		source := volume.PersistentVolumeClaim
		return source != nil && source.ClaimName == claim && !source.ReadOnly
	})
}

// getPodSettings returns the settings of a pod's launcher, or the zero value if it has none.
func getPodSettings(pod *corev1.Pod) launch.Settings {
	node := ptr.Deref(trainjob.FindContainer(pod.Spec.Containers, trainer.ContainerNode), corev1.Container{})
	settings, _ := launch.FindWrapper(node.Command)

	return settings
}

// waitForStoppingPods returns when no selected pod is stopping, or their grace periods have ended.
// Until then, they may be saving a checkpoint to the place that the messages name.
func waitForStoppingPods(ctx context.Context, c *cluster.Client, w *output.Writer, place string, selects func(*corev1.Pod) bool) error {
	start := time.Now()
	var announced bool
	var retrier cluster.Retrier

	return wait.PollUntilContextCancel(ctx, stopPollInterval, true, func(ctx context.Context) (bool, error) {
		pods, err := listStoppingPods(ctx, c, selects)
		if err != nil && announced && retrier.ShouldRetry(err) {
			c.Warn(err.Error() + "; retrying")
			return false, nil
		}
		if err != nil {
			return true, SkipCheck(c, "pods are still saving to "+place, err)
		}

		retrier.RecordSuccess()
		if len(pods) == 0 {
			return true, nil
		}

		last := slices.MaxFunc(pods, func(a, b corev1.Pod) int { return stopDeadline(&a, start).Compare(stopDeadline(&b, start)) })
		deadline := stopDeadline(&last, start)
		if time.Now().After(deadline) {
			c.Warn(fmt.Sprintf("pod %s has not stopped within its grace period, and may still write to %s", last.Name, place))
			return true, nil
		}

		if !announced {
			w.Printf("Waiting up to %s for %s that may still be saving to %s\n",
				output.FormatSeconds(int64(deadline.Sub(start).Seconds())), output.Pluralize(len(pods), "terminating pod"), place)
			announced = true
		}

		return false, nil
	})
}

// SkipCheck turns an error that the user cannot avoid by trying again, such as a missing permission,
// into a warning that a condition is unknown. It returns any other error.
func SkipCheck(c *cluster.Client, condition string, err error) error {
	if cluster.IsOutage(err) {
		return err
	}

	c.Warn(fmt.Sprintf("cannot check whether %s: %s", condition, cluster.DescribeError(err)))

	return nil
}

// listStoppingPods returns the selected pods that are terminating, or are about to.
func listStoppingPods(ctx context.Context, c *cluster.Client, selects func(*corev1.Pod) bool) ([]corev1.Pod, error) {
	unfinished := metav1.ListOptions{LabelSelector: jobset.JobSetNameKey, FieldSelector: "status.phase!=Succeeded,status.phase!=Failed"}
	pods, err := c.ListPods(ctx, unfinished)
	if err != nil {
		return nil, err
	}

	pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !selects(&pod) })
	if len(pods) == 0 {
		return nil, nil
	}

	jobs, err := c.Trainer.TrainJobs(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}

	return slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !isStopping(&pod, jobs.Items) }), nil
}

// isStopping reports whether a pod is terminating, or is about to. kubectl delete and suspend return
// before the controllers have reached the pods, so these may have no deletion timestamp yet.
func isStopping(pod *corev1.Pod, jobs []trainer.TrainJob) bool {
	if pod.DeletionTimestamp != nil {
		return true
	}

	runID := getPodSettings(pod).ID
	i := slices.IndexFunc(jobs, func(job trainer.TrainJob) bool { return job.Name == pod.Labels[jobset.JobSetNameKey] })
	if i < 0 {
		return runID != "" // Any other pod can belong to a JobSet that never had a TrainJob.
	}

	job := &jobs[i]
	if settings, _ := launch.GetSettings(job); runID != "" && runID != settings.ID {
		return true // The pod's TrainJob was deleted, and another one has its name.
	}

	return trainjob.IsSuspended(job) || trainjob.IsFinished(job) || job.DeletionTimestamp != nil
}

// stopDeadline returns the end of a wait for a pod that begins at start.
func stopDeadline(pod *corev1.Pod, start time.Time) time.Time {
	seconds := ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
	wholePeriod := start.Add(time.Duration(seconds) * time.Second)
	if pod.DeletionTimestamp == nil {
		return wholePeriod
	}

	switch end := pod.DeletionTimestamp.Time; {
	case end.After(wholePeriod): // The grace period began during the wait.
		return end
	case start.Sub(end) > maxClockSkew: // A pod on a lost node can stay for days, and must not delay every run.
		return end
	}

	// The grace period seems to end sooner, but the user's clock may be ahead.
	return wholePeriod
}
