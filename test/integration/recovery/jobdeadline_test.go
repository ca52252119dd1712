package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
)

// kubeflowTorchRuntime returns the equivalent of Kubeflow Trainer's PyTorch runtime.
func kubeflowTorchRuntime(t *testing.T) *trainer.ClusterTrainingRuntime {
	return bundledRuntime(t, torchRuntime, withTrainerDefaults, func(runtime *trainer.ClusterTrainingRuntime) {
		runtime.Spec.MLPolicy.Torch.WorkerHook = ""
		runtime.Spec.Template.Spec.Network = nil
		pod := trainingPodTemplates(runtime)[0]
		*pod = corev1.PodTemplateSpec{Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: mainContainer, Image: pod.Spec.Containers[0].Image}},
		}}
	})
}

// Without a backoffLimit, the Job controller enforces the deadline of a Job template.
func TestJobDeadline(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		runtime       *trainer.ClusterTrainingRuntime
		replicatedJob string
		maxRestarts   int32
		long          bool
	}{
		"training":     {runtime: kubeflowTorchRuntime(t), replicatedJob: "node"},
		"maxRestarts":  {runtime: kubeflowTorchRuntime(t), replicatedJob: "node", maxRestarts: 1, long: true},
		"MPI launcher": {runtime: bundledRuntime(t, mpiRuntime, withTrainerDefaults), replicatedJob: "launcher", long: true},
		"MPI workers":  {runtime: bundledRuntime(t, mpiRuntime, withTrainerDefaults), replicatedJob: "node", long: true},
		"hung download": {
			runtime: bundledRuntime(t, torchRuntime, withInitializers, withTrainerDefaults), replicatedJob: "dataset-initializer", long: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.long {
				harness.SkipUnlessLong(t)
			}
			t.Parallel()

			spec := &tc.runtime.Spec.Template.Spec
			trainjob.FindReplicatedJob(spec, tc.replicatedJob).Template.Spec.ActiveDeadlineSeconds = new(int64(10))
			wantReason := "FailedJobs"
			if tc.maxRestarts > 0 {
				spec.FailurePolicy = &jobset.FailurePolicy{MaxRestarts: tc.maxRestarts}
				wantReason = "ReachedMaxRestarts"
			}
			f := newEmptyFixture(t, behavior{holdsInitializers: true})
			f.createTrainJob(tc.runtime)

			status := f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded)
			want := fmt.Sprintf("Replicated job %q exceeded the activeDeadlineSeconds", tc.replicatedJob)
			if status.Reason != trainer.ReasonDeadlineExceeded || !strings.HasPrefix(status.Message, want) {
				t.Errorf("got reason %s and message %q, want DeadlineExceeded and prefix %q", status.Reason, status.Message, want)
			}
			if got := meta.FindStatusCondition(status.Conditions, trainer.TrainJobFailed).Reason; got != wantReason {
				t.Errorf("the Failed condition has reason %s, want %s", got, wantReason)
			}
			expectFailure(t, status, trainer.CategoryError, trainer.ReasonDeadlineExceeded, nil)
			expectCounts(t, status, tc.maxRestarts, 0)

			job, err := env.Core.BatchV1().Jobs(f.namespace).Get(t.Context(), jobName+"-"+tc.replicatedJob+"-0", metav1.GetOptions{})
			harness.Must(t, err)
			isTime := func(c batchv1.JobCondition) bool {
				return c.Type == batchv1.JobFailureTarget && c.LastTransitionTime.Equal(&status.LastFailure.FailureTime)
			}
			if !slices.ContainsFunc(job.Status.Conditions, isTime) {
				t.Errorf("got lastFailure.failureTime %v, want that of FailureTarget in %v", status.LastFailure.FailureTime, job.Status.Conditions)
			}
			for _, version := range versions.list(f.namespace) {
				if message := version.Status.Message; containsAll(message, []string{want, "is retrying"}) {
					t.Errorf("got message %q, although the Job has given up", message)
				}
			}
		})
	}
}
