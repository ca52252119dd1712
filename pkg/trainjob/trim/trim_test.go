package trim_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/trim"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestStripEmptyAnnotations(t *testing.T) {
	meta := trim.Strip(&metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: "{}"}})
	if meta.Annotations != nil {
		t.Errorf("Got annotations %#v, want nil", meta.Annotations)
	}
}

func TestTrimTrainJob(t *testing.T) {
	newJob := func(state trainer.TrainJobState) *trainer.TrainJob {
		return builders.TrainJob("a", builders.TTL(60), builders.State(state, "Reason", builders.Epoch), func(job *trainer.TrainJob) {
			job.Labels = map[string]string{"team": "vision", trainer.LabelMultiKueueOrigin: "manager"}
			job.Spec.Trainer = &trainer.Trainer{Command: []string{"train"}}
			job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Active: 1}}
			job.Status.LastFailure = &trainer.Failure{Reason: "Error", Message: "Traceback"}
		})
	}
	ct.Expect(t, "running TrainJob", newJob(trainer.TrainJobRunning), trim.TrainJob(newJob(trainer.TrainJobRunning)))

	want := newJob(trainer.TrainJobFailed)
	want.Spec.Trainer = nil
	want.Status.LastFailure.Message = ""
	delete(want.Labels, "team")
	cleared := newJob(trainer.TrainJobFailed)
	cleared.Status.State = ""
	ct.Expect(t, "conditions of a TrainJob whose state was cleared", want.Status.Conditions, trim.TrainJob(cleared).Status.Conditions)
	want.Status.Message = ""
	want.Status.Conditions[0].Message = ""
	ct.Expect(t, "failed TrainJob", want, trim.TrainJob(newJob(trainer.TrainJobFailed)))
}

func TestTrimJobSet(t *testing.T) {
	job := builders.TrainJob("a")
	js := builders.JobSet(job)
	generation := map[string]string{trainer.AnnotationTemplateGeneration: "3"}
	dependsOn := []jobset.DependsOn{{Name: "init"}}
	withCommonFields := func(js *jobset.JobSet) {
		js.TypeMeta = metav1.TypeMeta{}
		js.Spec.Network, js.Spec.ManagedBy = &jobset.Network{Subdomain: "shared"}, new("manager")
		js.Status.Restarts = 2
	}
	withAllFields := func(js *jobset.JobSet) {
		js.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "kubectl"}}
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{
			builders.ReplicatedJob("init", "other", "c"),
			builders.ReplicatedJob("node", trainer.StepTrainer, "c"),
		}
		node := &js.Spec.ReplicatedJobs[1]
		node.DependsOn, node.Template.Spec.Parallelism, node.Template.Spec.Template.Annotations = dependsOn, new(int32(4)), generation
	}
	withCompleted := builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "")

	want := builders.JobSet(job, withCommonFields)
	want.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: "init", Replicas: 1}, {
		Name:      "node",
		Replicas:  1,
		DependsOn: dependsOn,
		Template: batchv1.JobTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{trainer.LabelAncestorStep: trainer.StepTrainer}},
			Spec:       batchv1.JobSpec{Parallelism: new(int32(4)), Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: generation}}},
		},
	}}
	ct.Expect(t, "active JobSet", want, trim.JobSet(builders.JobSet(job, withCommonFields, withAllFields)))
	withCompleted(want)
	ct.Expect(t, "completed JobSet", want, trim.JobSet(builders.JobSet(job, withCommonFields, withAllFields, withCompleted)))
	ct.Expect(t, "unowned JobSet", &jobset.JobSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: js.Namespace, Name: js.Name, UID: js.UID, CreationTimestamp: js.CreationTimestamp},
	}, trim.JobSet(builders.JobSet(job, withCommonFields, withAllFields, func(js *jobset.JobSet) { js.OwnerReferences = nil })))
}
