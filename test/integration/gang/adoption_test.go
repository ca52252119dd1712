package gang

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Kubeflow Trainer deletes the PodGroup of a suspended TrainJob, but the JobSet keeps its name.
func TestResumeAdoptedGang(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	spec := gangRuntime(t, ns, builders.TorchSpec(), 2, `{}`)
	env.NewRuntime(t, ns, spec)
	job := env.NewTrainJob(t, ns, "a", func(job *trainer.TrainJob) { job.Spec.Suspend = new(true) })

	js := &jobset.JobSet{
		ObjectMeta: metav1.ObjectMeta{Name: "a", OwnerReferences: []metav1.OwnerReference{trainjob.OwnerReference(job)}},
		Spec:       spec.Template.Spec,
	}
	js.Spec.Suspend = new(true)
	pods := &js.Spec.ReplicatedJobs[0].Template.Spec
	pods.Parallelism = new(int32(2))
	pods.Completions = new(int32(2))
	pods.Template.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: new("a-0123456789-abcdef0123")}
	_, err := env.JobSet.JobsetV1alpha2().JobSets(ns).Create(t.Context(), js, metav1.CreateOptions{})
	harness.Must(t, err)
	harness.Eventually(t, timeout, func() string {
		if env.GetJobSet(t, ns, "a").Annotations[trainer.AnnotationPatchesHash] == "" {
			return "the JobSet is not adopted"
		}
		return ""
	})

	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	waitForRunningPods(t, ns, "a", 2)
}
