package jobset

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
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
		finished = podinfo.Job{Suspended: true, Finished: true, SuccessCriteriaMet: true, TemplateGeneration: "1", Succeeded: 1}
		failed   = podinfo.Job{Finished: true, Failed: true, Succeeded: 1}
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
		"one training replica exited with code 0 at the suspension": {
			jobs: []*podinfo.Job{child("init", finished), child("node", finished), child("node", current)},
			want: actionRecreateJobs,
		},
		"a finished training replica is kept while its peer can still finish": {
			jobs: []*podinfo.Job{child("init", finished), child("node", finished), child("node", running)},
			want: actionNone,
		},
		"a failed training replica is kept": {
			jobs: []*podinfo.Job{child("init", finished), child("node", failed), child("node", current)},
			want: actionResume,
		},
		"a training replica with succeeded pods is not suspended yet": {
			jobs: []*podinfo.Job{child("init", finished), child("node", podinfo.Job{Succeeded: 1}), child("node", current)},
			want: actionNone,
		},
		"a finished replica of an unfinished initializer is kept": {
			jobs:   []*podinfo.Job{child("init", finished), child("init", current)},
			jobSet: func(js *jobset.JobSet) { js.Spec.ReplicatedJobs[0].Replicas = 2 },
			want:   actionResume,
		},
		"a user has annotated a JobSet without a trainer as elastic": {
			jobs: []*podinfo.Job{child("init", current)},
			jobSet: func(js *jobset.JobSet) {
				js.Annotations[trainjob.AnnotationElasticNodes] = "2:6"
				js.Spec.ReplicatedJobs = js.Spec.ReplicatedJobs[:1]
			},
			want: actionResume,
		},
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

func TestDecideRestart(t *testing.T) {
	job := builders.TrainJob("a")
	ended := func(opts ...builders.JobSetOption) *jobset.JobSet {
		js := builders.JobSet(job, opts...)
		js.Labels = map[string]string{trainer.LabelAttempt: "1"}
		return js
	}
	deleting := func(finalizer string) builders.JobSetOption {
		return func(js *jobset.JobSet) {
			js.DeletionTimestamp = &metav1.Time{Time: builders.Epoch}
			js.Finalizers = []string{finalizer}
		}
	}
	now := &metav1.Time{Time: builders.Epoch}
	later := &metav1.Time{Time: now.Add(time.Minute)}

	for name, tc := range map[string]struct {
		jobSet      *jobset.JobSet
		oldJobs     []*podinfo.Job
		nextAttempt *metav1.Time
		want        action
		wantDelay   time.Duration
	}{
		"stalled pods do not run during the backoff": {jobSet: ended(), nextAttempt: later, want: actionDeleteJobSet},
		"the next attempt waits for the backoff":     {nextAttempt: later, want: actionNone, wantDelay: time.Minute},
		"a user has deleted the JobSet in the foreground": {
			jobSet:      ended(deleting(metav1.FinalizerDeleteDependents)),
			nextAttempt: now,
			want:        actionDeleteJobSet,
		},
		"another finalizer holds the JobSet":  {jobSet: ended(deleting("example.com/backup")), nextAttempt: now, want: actionNone},
		"old Jobs are deleted for a restart":  {oldJobs: []*podinfo.Job{{}}, nextAttempt: now, want: actionDeleteOldJobs},
		"old Jobs are kept without a restart": {oldJobs: []*podinfo.Job{{}}, want: actionCreate},
	} {
		t.Run(name, func(t *testing.T) {
			o := &observation{now: now.Time, job: job.DeepCopy(), jobSet: tc.jobSet, snapshot: &corev1.ConfigMap{}}
			o.job.Status.Restarts = 1
			o.job.Status.Recovery = &trainer.RecoveryStatus{NextAttemptTime: tc.nextAttempt}
			o.children.OldJobs = tc.oldJobs

			got, delay := decide(o)
			ct.Expect(t, "action", tc.want, got)
			ct.Expect(t, "delay", tc.wantDelay, delay)
		})
	}
}
