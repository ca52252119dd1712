package jobset

import (
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// renderOptions holds the inputs of rendering that neither the TrainJob nor its snapshot has.
type renderOptions struct {
	// skip lists the finished steps to omit.
	skip []string
	// claimTemplates replaces status.resources.claimTemplates, unless it is nil.
	claimTemplates []trainer.ClaimTemplateStatus
	// withoutWorkerHook overrides the runtime's setting, because the hook's ConfigMap cannot be trusted.
	withoutWorkerHook bool
}

// skippedSteps returns the steps that a JobSet was created without. js may be nil.
func skippedSteps(js *jobset.JobSet) []string {
	if js == nil {
		return nil
	}

	var names []string
	for _, step := range trainjob.SkippedSteps(js) {
		names = append(names, step.Name)
	}

	return names
}

// decodeSnapshot returns the runtime in the TrainJob's snapshot. It returns a *trainjob.ReasonError on
// failure, or a Stale error if the snapshot controller has not reported a result yet.
func (c *Controller) decodeSnapshot(o *observation) (*runtimesnapshot.Runtime, error) {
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

	runtime, err := c.snapshotCache.Decode(o.snapshot)
	if err != nil {
		return nil, trainjob.Errorf(trainer.ReasonSnapshotInvalid, "%v. Delete the ConfigMap to take a new snapshot.", err)
	}

	return runtime, nil
}

// render renders the TrainJob's objects from its snapshot. Its errors are like those of decodeSnapshot.
func (c *Controller) render(o *observation, options renderOptions) (*render.Objects, error) {
	runtime, err := c.decodeSnapshot(o)
	if err != nil {
		return nil, err
	}

	job := o.job
	if options.claimTemplates != nil {
		job = job.DeepCopy()
		job.Status.Resources.ClaimTemplates = options.claimTemplates
	}

	effective := render.FromSnapshot(runtime)
	effective.PreflightImage = c.preflightImage
	effective.Spec.RunPolicy = o.runPolicy
	if options.withoutWorkerHook {
		effective.Spec.MLPolicy = effective.Spec.MLPolicy.DeepCopy()
		effective.Spec.MLPolicy.Torch.WorkerHook = trainer.WorkerHookDisabled
	}

	objects, err := render.Render(job, effective, options.skip...)
	if err != nil {
		return nil, runtimeInvalid(job, err)
	}

	return objects, nil
}

// renderExisting renders the objects with which a suspended JobSet resumes. adopted is the result of
// getAdoptedJobSet, because the cache omits most of the pod templates.
func (c *Controller) renderExisting(o *observation, adopted *jobset.JobSet) (*render.Objects, error) {
	if adopted == nil {
		return o.render()
	}

	runtime, err := c.decodeSnapshot(o)
	if err != nil {
		return nil, err
	}

	objects, err := render.Adopted(o.job, render.FromSnapshot(runtime), adopted)
	if err != nil {
		return nil, runtimeInvalid(o.job, err)
	}

	return objects, nil
}

// runtimeInvalid converts an error from rendering for the status.
func runtimeInvalid(job *trainer.TrainJob, err error) error {
	return trainjob.Errorf(trainer.ReasonRuntimeInvalid,
		"%v. Fix spec.runtimePatches, or fix the runtime and delete ConfigMap %q to take a new snapshot.",
		err, runtimesnapshot.Name(job.Name))
}
