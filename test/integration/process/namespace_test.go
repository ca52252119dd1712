package process

import (
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

func TestAControllerOfOneNamespaceWatchesNoOther(t *testing.T) {
	alone(t)
	ours, theirs := env.Namespace(t), env.Namespace(t)
	for _, namespace := range []string{theirs, ours} {
		env.NewRuntime(t, namespace, builders.TorchSpec())
		env.NewJob(t, namespace, "a")
	}
	since, err := env.Cluster.AuditNow(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	replica(t, "scoped", "--watch-namespace="+ours)
	env.AwaitState(t, ours, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Soon)
	if state := env.Job(t, theirs, "a").Status.State; state != "" {
		t.Errorf("the job of another namespace is %s, want it left alone", state)
	}
	watches, err := env.Cluster.AuditEvents(t.Context(), since, cluster.AuditFilter{
		UserAgentPrefix: "trainjob-controller", Match: func(e cluster.AuditEvent) bool { return e.Stage == "ResponseStarted" },
	})
	if err != nil || len(watches) == 0 {
		t.Fatalf("%d watches (%v)", len(watches), err)
	}
	for _, watch := range watches {
		if watch.Namespace != ours && watch.Resource != "clustertrainingruntimes" {
			t.Errorf("it watches %s", watch.RequestURI)
		}
	}
}
