package clients

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainerac "github.com/trainjob/controller/generated/applyconfiguration/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

func TestGoExample(t *testing.T) {
	t.Parallel()
	binary, err := harness.BuildBinary(t.Context(), "./artifacts/examples/go-client", false)
	harness.Must(t, err)
	namespace := env.Namespace(t)

	out := env.NewShell(t).Run(t, `cp "$KUBECONFIG" kubeconfig && export KUBECONFIG=kubeconfig
kubectl config set-context --current --namespace `+namespace+"\n"+binary)

	harness.ExpectOutput(t, out, "Created TrainJob hello-…\nTrainJob hello-… is complete")
	harness.ExpectOutput(t, env.Kubectl(t, "-n", namespace, "get", "trainjobs"), "hello-… Complete …")
}

func TestApplyConfiguration(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	trainJobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	spec := trainerac.TrainJobSpec().WithRuntimeRef(trainerac.RuntimeRef().WithName("plain")).WithSuspend(true)

	job, err := trainJobs.Apply(t.Context(), trainerac.TrainJob("a", namespace).WithSpec(spec), metav1.ApplyOptions{FieldManager: "test"})
	harness.Must(t, err)

	extracted, err := trainerac.ExtractTrainJob(job, "test")
	harness.Must(t, err)
	if got := extracted.Spec; !*got.Suspend || got.ManagedBy != nil {
		t.Errorf("got the applied fields %+v, want suspend but not the default of managedBy", got)
	}
}
