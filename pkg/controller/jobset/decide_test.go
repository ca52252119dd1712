package jobset

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

// TestDecideResume verifies the action chosen when a TrainJob is resumed and its JobSet is still
// suspended. The replicated job "node" depends on "init", and both templates have generation 2.
func TestDecideResume(t *testing.T) {
	child := func(rjob string, job podinfo.Job) *podinfo.Job {
		job.ReplicatedJob = rjob
		return &job
	}
	var (
		current  = podinfo.Job{Suspended: true, TemplateGeneration: "2"}
		outdated = podinfo.Job{Suspended: true, TemplateGeneration: "1"}
		partial  = podinfo.Job{Suspended: true, TemplateGeneration: "2", Succeeded: 1}
		running  = podinfo.Job{TemplateGeneration: "1"}
		finished = podinfo.Job{Suspended: true, Finished: true, TemplateGeneration: "1", Succeeded: 1}
		deleting = podinfo.Job{Suspended: true, Identity: podinfo.Identity{DeletionTimestamp: &metav1.Time{Time: builders.Epoch}}}
	)
	for name, tc := range map[string]struct {
		jobs   []*podinfo.Job
		jobSet builders.JobSetOption
		want   action
	}{
		"a Job is missing":                    {want: actionNone},
		"a dependent Job is not created yet":  {jobs: []*podinfo.Job{child("init", current)}, want: actionResume},
		"a dependent Job is missing":          {jobs: []*podinfo.Job{child("init", finished)}, want: actionNone},
		"a finished initializer is kept":      {jobs: []*podinfo.Job{child("init", finished), child("node", current)}, want: actionResume},
		"a Job has an outdated template":      {jobs: []*podinfo.Job{child("init", finished), child("node", outdated)}, want: actionRecreateJobs},
		"a training Job has succeeded pods":   {jobs: []*podinfo.Job{child("init", finished), child("node", partial)}, want: actionRecreateJobs},
		"an initializer has succeeded pods":   {jobs: []*podinfo.Job{child("init", partial)}, want: actionResume},
		"a Job is not suspended yet":          {jobs: []*podinfo.Job{child("init", running)}, want: actionNone},
		"a Job is being deleted":              {jobs: []*podinfo.Job{child("init", deleting)}, want: actionNone},
		"a Job has an unknown replicated job": {jobs: []*podinfo.Job{child("init", current), child("other", outdated)}, want: actionResume},
		"the Jobs are in another cluster": {
			jobSet: func(js *jobset.JobSet) { js.Spec.ManagedBy = new("kueue.x-k8s.io/multikueue") },
			want:   actionResume,
		},
		"the JobSet is being deleted": {
			jobs:   []*podinfo.Job{child("init", current)},
			jobSet: func(js *jobset.JobSet) { js.DeletionTimestamp = deleting.DeletionTimestamp },
			want:   actionNone,
		},
	} {
		t.Run(name, func(t *testing.T) {
			job := builders.TrainJob("a")
			js := builders.JobSet(job, builders.JobSetSuspended(true))
			js.Annotations = map[string]string{trainer.AnnotationPatchesHash: render.PatchesHash(nil)}
			js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{builders.ReplicatedJob("init", ""), builders.ReplicatedJob("node", trainer.StepTrainer)}
			js.Spec.ReplicatedJobs[1].DependsOn = []jobset.DependsOn{{Name: "init", Status: jobset.DependencyComplete}}
			for i := range js.Spec.ReplicatedJobs {
				js.Spec.ReplicatedJobs[i].Template.Spec.Template.Annotations = map[string]string{trainer.AnnotationTemplateGeneration: "2"}
			}
			if tc.jobSet != nil {
				tc.jobSet(js)
			}
			got, _ := decide(&observation{job: job, jobSet: js, children: podinfo.Children{Jobs: tc.jobs}})
			ct.Expect(t, "action", tc.want, got)
		})
	}
}

// Kueue removes its node selector when it preempts a TrainJob, which makes the template of the Job outdated.
func TestDecidePreemption(t *testing.T) {
	for name, tc := range map[string]struct {
		child podinfo.Job
		want  action
	}{
		"a Job without a result is recreated":             {want: actionRecreateJobs},
		"a failing Job is kept":                           {child: podinfo.Job{Failed: true}, want: actionNone},
		"a Job that has met its success criteria is kept": {child: podinfo.Job{SuccessCriteriaMet: true}, want: actionNone},
	} {
		t.Run(name, func(t *testing.T) {
			rjob := builders.ReplicatedJob("node", trainer.StepTrainer)
			rjob.Template.Spec.Template.Annotations = map[string]string{trainer.AnnotationTemplateGeneration: "2"}

			job := builders.TrainJob("a", builders.Suspend(true))
			js := builders.JobSet(job, builders.JobSetSuspended(true))
			js.Annotations = map[string]string{trainer.AnnotationPatchesHash: render.PatchesHash(nil)}
			js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{rjob}

			child := tc.child
			child.ReplicatedJob = rjob.Name
			child.Suspended = true
			child.TemplateGeneration = "1"

			got, _ := decide(&observation{job: job, jobSet: js, children: podinfo.Children{Jobs: []*podinfo.Job{&child}}})
			ct.Expect(t, "action", tc.want, got)
		})
	}
}
