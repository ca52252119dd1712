package jobset

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/readiness"
	"github.com/trainjob/controller/pkg/trainjob"
)

// obstacleCheck is the state of pollObstacle for one JobSet.
type obstacleCheck struct {
	jobSet types.UID
	at     time.Time
	// running: those of its pods that run are to be read next, not those that are pending.
	running bool
	// ownsService: the Service that other jobs might hold is this JobSet's own.
	ownsService bool
}

// pollObstacle finds out why a job's pods do not start or cannot reach each other, and
// returns the time until the next poll. A nil obstacle keeps the one in the status.
func (c *Controller) pollObstacle(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet, snapshot *corev1.ConfigMap, now time.Time) (*trainer.Obstacle, time.Duration) {
	if js == nil || !js.DeletionTimestamp.IsZero() || trainjob.JobSetEnd(js) != nil || trainjob.Suspended(job) || trainjob.BeingDeleted(job) ||
		trainjob.JobSetSuspended(js) && js.Annotations[annotationRemake] == "" { // Jobs made anew may be refused, too
		return nil, 0
	}
	last, _ := c.obstacleChecks.Get(job)
	if last.jobSet != js.UID {
		last = obstacleCheck{jobSet: js.UID}
	}
	subdomain := ""
	if !last.ownsService {
		subdomain = c.sharedSubdomain(job, snapshot)
	}
	waits := trainjob.WaitsForPods(job)
	if !waits && (subdomain == "" || job.Status.State != trainer.TrainJobRunning) {
		return nil, 0
	}
	if wait := trainjob.NextObstacleCheck(job, last.at, now, c.pollPeriod); wait > 0 {
		return nil, wait
	}
	last.at = now
	found, err := job.Status.Obstacle, error(nil)
	if waits {
		if found, err = c.refusalOf(ctx, job, js); err == nil && found == nil {
			found, last.running, err = c.blockedPod(ctx, job, js, last.running, now)
		}
	}
	if err == nil && subdomain != "" && (found == nil || found.Kind == trainer.ObstacleService) {
		found, last.ownsService, err = c.checkServiceOwner(ctx, job, js, subdomain, now)
	}
	c.obstacleChecks.Put(job, last)
	requeueAfter := max(trainjob.NextObstacleCheck(job, now, now, c.pollPeriod), time.Second)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Cannot look for what is in the way of pods", "err", err)
		return nil, requeueAfter
	}
	return cmp.Or(found, &trainer.Obstacle{}), requeueAfter
}

// refusalOf is the obstacle of a job whose Jobs or pods are refused, nil if none is known.
// What was found earlier counts as long as nothing speaks against it.
func (c *Controller) refusalOf(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) (*trainer.Obstacle, error) {
	all := c.refusals.of(ctx, job.Namespace)
	ofJobSet, ofJobs := all.about(js)
	kept := job.Status.Obstacle
	if kept != nil && kept.Kind != trainer.ObstacleJobSet && kept.Kind != trainer.ObstacleJob {
		kept = nil
	}
	if kept == nil && ofJobSet == nil && len(ofJobs) == 0 {
		return nil, nil
	}
	children, err := c.writer.childJobs(ctx, js)
	if err != nil {
		return kept, err
	}
	return currentRefusal(js.Name, kept, ofJobSet, ofJobs, children), nil
}

// about are the refusals of a JobSet and, by UID, those that may be of its Jobs.
func (r *refusals) about(js *jobset.JobSet) (*refusal, map[types.UID]refusal) {
	var ofJobSet *refusal
	if refused, found := r.jobSets[js.UID]; found {
		ofJobSet = &refused
	}
	ofJobs := map[types.UID]refusal{}
	for _, s := range js.Status.ReplicatedJobsStatus {
		for uid, refused := range r.jobs[js.Name+"-"+s.Name] {
			ofJobs[uid] = refused
		}
	}
	return ofJobSet, ofJobs
}

// refusedRemedy is what helps against a refusal: JobSet and Kubernetes try again.
const refusedRemedy = "; remove the cause, or correct the runtime and create the job again"

// currentRefusal says which refusal counts: one of the JobSet, if no Job has been created
// since; else that of the first Job that lacks pods. `kept` is what the status says.
func currentRefusal(jobSet string, kept *trainer.Obstacle, ofJobSet *refusal, ofJobs map[types.UID]refusal, children []batchv1.Job) *trainer.Obstacle {
	known := keptFor(kept, trainer.ObstacleJobSet, jobSet)
	if ofJobSet != nil {
		known = renewed(known, trainer.Obstacle{
			Kind: trainer.ObstacleJobSet, Name: jobSet, Time: metav1.NewTime(ofJobSet.at).Rfc3339Copy(),
			Message: fmt.Sprintf("JobSet %q cannot create what it needs (%s): %s"+refusedRemedy, jobSet, ofJobSet.reason, firstOfLines(ofJobSet.message)),
		})
	}
	if known != nil && !slices.ContainsFunc(children, func(child batchv1.Job) bool { return child.CreationTimestamp.After(known.Time.Time) }) {
		return known
	}
	slices.SortFunc(children, func(a, b batchv1.Job) int { return strings.Compare(a.Name, b.Name) })
	for i := range children {
		child := &children[i]
		if !lacksPods(child) {
			continue
		}
		known := keptFor(kept, trainer.ObstacleJob, child.Name)
		if refused, found := ofJobs[child.UID]; found {
			known = renewed(known, trainer.Obstacle{
				Kind: trainer.ObstacleJob, Name: child.Name, Time: metav1.NewTime(refused.at).Rfc3339Copy(),
				Message: fmt.Sprintf("the pods of Job %q are refused: %s"+refusedRemedy, child.Name, withoutSuffixes(child.Name, refused.message)),
			})
		}
		if known != nil {
			return known
		}
	}
	return nil
}

// keptFor is the known obstacle if it is of that object.
func keptFor(kept *trainer.Obstacle, kind, name string) *trainer.Obstacle {
	if kept != nil && kept.Kind == kind && kept.Name == name {
		return kept
	}
	return nil
}

// renewed keeps the known obstacle if only its time would change.
func renewed(known *trainer.Obstacle, latest trainer.Obstacle) *trainer.Obstacle {
	if known != nil && known.Message == latest.Message {
		return known
	}
	return &latest
}

// lacksPods says whether a Job has fewer pods than it should have now.
func lacksPods(job *batchv1.Job) bool {
	if readiness.JobEnd(job) != nil || ptr.Deref(job.Spec.Suspend, false) || !job.DeletionTimestamp.IsZero() {
		return false
	}
	want := ptr.Deref(job.Spec.Parallelism, 1)
	if job.Spec.Completions != nil {
		want = min(want, *job.Spec.Completions-job.Status.Succeeded)
	}
	return job.Status.Active < want
}

// withoutSuffixes replaces the names of a Job's pods, which are others at each try, so
// that the same refusal reads the same each time.
func withoutSuffixes(job, message string) string {
	message = strings.TrimPrefix(message, "Error creating: ")
	return regexp.MustCompile(regexp.QuoteMeta(job)+`-(\d+-)?[a-z0-9]{5}\b`).ReplaceAllLiteralString(message, job+"-*")
}

// firstOfLines is the first of several errors in one message, in an order that stays.
func firstOfLines(message string) string {
	lines := strings.Split(strings.TrimSpace(message), "\n")
	slices.Sort(lines)
	if len(lines) > 1 {
		return fmt.Sprintf("%s (and %d more)", lines[0], len(lines)-1)
	}
	return lines[0]
}

// sharedSubdomain is the Service that the runtime names for all its jobs, "" if each has
// one of its own.
func (c *Controller) sharedSubdomain(job *trainer.TrainJob, snapshot *corev1.ConfigMap) string {
	if snapshot == nil {
		return ""
	}
	runtime, err := c.decoder.Decode(snapshot)
	if err != nil || runtime.Spec.Template.Spec.Network == nil || runtime.Spec.Template.Spec.Network.Subdomain == job.Name {
		return ""
	}
	return runtime.Spec.Template.Spec.Network.Subdomain
}

// checkServiceOwner looks whose the Service is that the pods of a JobSet are found by. JobSet takes
// any of that name for its own, which selects only the pods of the JobSet it was made for.
func (c *Controller) checkServiceOwner(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet, name string, now time.Time) (_ *trainer.Obstacle, ours bool, _ error) {
	service, err := c.services.Services(js.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, false, nil // about to be created
	}
	if err != nil {
		return job.Status.Obstacle, false, fmt.Errorf("read Service %q: %w", name, err)
	}
	if metav1.IsControlledBy(service, js) {
		return nil, true, nil
	}
	holder := "nothing that this controller knows"
	if owner := metav1.GetControllerOf(service); owner != nil {
		holder = fmt.Sprintf("%s %q", owner.Kind, owner.Name)
		if other, err := c.jobSets.JobSets(js.Namespace).Get(owner.Name); err == nil && owner.UID == other.UID {
			if of := metav1.GetControllerOf(other); of != nil {
				holder = fmt.Sprintf("%s %q", of.Kind, of.Name)
			}
		}
	}
	return renewed(job.Status.Obstacle, trainer.Obstacle{
		Kind: trainer.ObstacleService, Name: name, Time: metav1.NewTime(now).Rfc3339Copy(),
		Message: fmt.Sprintf("Service %q, by which the job's pods are to find one another, belongs to %s and leads to the pods of that alone: "+
			"delete that first and then create this job again, or take network.subdomain out of the runtime, and each job has a Service of its own", name, holder),
	}), false, nil
}
