package jobset

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// shouldWarn records the current problem with a subject and says whether it is new. An empty
// problem resets the subject.
func (c *Controller) shouldWarn(job *trainer.TrainJob, subject, problem string) bool {
	known, _ := c.warned.Get(job)
	if known[subject] == problem {
		return false
	}
	known = maps.Clone(known)
	if known == nil {
		known = map[string]string{}
	}
	known[subject] = problem
	c.warned.Put(job, known)
	return problem != ""
}

// warn emits warnings about changes that do not affect the running JobSet.
func (c *Controller) warn(job *trainer.TrainJob, seen observation) {
	js := seen.own(job)
	if js == nil {
		return
	}
	if seen.snapshot != nil {
		if err := runtimesnapshot.Matches(seen.snapshot, job.Status.RuntimeSnapshot); err != nil {
			c.warnOnce(job, "snapshot", string(seen.snapshot.UID)+seen.snapshot.ResourceVersion, trainer.ReasonSnapshotInvalid, err.Error())
		}
	}
	// The CRD refuses a change of patches while the job runs. It can come all the same
	// when nobody was there to see the job suspended for a moment.
	built, wanted := js.Annotations[trainer.AnnotationPatchesHash], render.PatchesHash(job.Spec.RuntimePatches)
	if built == "" || render.BuiltFrom(built, job.Spec.RuntimePatches) || trainjob.JobSetSuspended(js) || trainjob.Suspended(job) {
		wanted = ""
	}
	c.warnOnce(job, "patches", wanted, status.EventPatchNotApplied,
		"spec.runtimePatches has changed but the JobSet was not suspended for it: the job goes on without the change; suspend and resume it to apply it")
}

func (c *Controller) warnOnce(job *trainer.TrainJob, subject, problem, reason, message string) {
	if c.shouldWarn(job, subject, problem) {
		status.Emit(c.recorder, job, corev1.EventTypeWarning, reason, message)
	}
}
