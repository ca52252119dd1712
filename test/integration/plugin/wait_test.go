package plugin

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func TestWaitResults(t *testing.T) {
	t.Parallel()
	s := newSweep(t, nil, "early", "failed", "recreated", "relabeled", "ttl")
	s.setState(t, "early", trainer.TrainJobComplete)
	command := s.Start(t, "wait", "-l", "sweep=lr").WaitFor("early Complete\n", "Waiting for 4 TrainJobs: failed (Pending), ")

	s.setState(t, "failed", trainer.TrainJobFailed)
	command.WaitFor("failed Failed")

	s.create(t, "late")
	env.PatchTrainJob(t, s.Namespace, "relabeled", `{"metadata":{"labels":null}}`)
	s.setState(t, "ttl", trainer.TrainJobComplete)
	env.DeleteTrainJob(t, s.Namespace, "ttl")
	env.DeleteTrainJob(t, s.Namespace, "recreated")
	s.create(t, "recreated")
	s.setState(t, "recreated", trainer.TrainJobComplete)
	s.setState(t, "relabeled", trainer.TrainJobComplete)
	expectStdout(t, command.ExpectExit(1), "early Complete\nfailed Failed: ReasonFailed.\nttl Complete\n"+
		"recreated Unknown: it was deleted before it finished\nrelabeled Complete\n")

	expectStdout(t, s.Start(t, "wait", namePrefix+"early", "early", "relabeled").ExpectExit(0), "early Complete\nrelabeled Complete\n")
	s.Start(t, "wait", "ttl", "early").ExpectExit(1, `"ttl" not found`, "early Complete")
	s.Start(t, "wait", "late", "--timeout=5s").ExpectExit(1, "timed out after 5s waiting for 1 TrainJob: late (Pending)")
	s.Start(t, "wait", "late", "--kubeconfig", env.Cluster.Kubeconfig(), "--as=nobody").ExpectExit(1, "cannot list")

	command = s.Start(t, "wait", "late").WaitFor("Waiting for")
	command.Interrupt()
	command.ExpectExit(130)
}

// While the connection is lost, a TrainJob finishes and its TTL deletes it.
func TestWaitAfterLostConnection(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	s := newSweep(t, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(r *http.Request) (*http.Response, error) {
			if down.Load() {
				return nil, errors.New("the network is down")
			}
			return next.RoundTrip(r)
		})
	}, "a", "b")

	command := s.Start(t, "wait", "a", "b").WaitFor("Waiting for")
	s.setState(t, "a", trainer.TrainJobComplete)
	command.WaitFor("a Complete")

	down.Store(true)
	s.proxy.CloseConnections()
	command.WaitFor("; retrying")
	s.setState(t, "b", trainer.TrainJobComplete)
	env.DeleteTrainJob(t, s.Namespace, "b")
	down.Store(false)

	expectStdout(t, command.ExpectExit(0), "a Complete\nb Complete\n")
}

// A restarted API server has lost the events from before, so the watch expires. The test is not parallel because of the restart.
func TestWaitDuringOutage(t *testing.T) {
	s := newSweep(t, nil, "finished", "later", "recreated", "vanished")
	unaware := s.Start(t, "wait", "-l", "sweep=lr").WaitFor("Waiting for")

	s.proxy.Hold("trainjobs")
	s.setState(t, "finished", trainer.TrainJobComplete)
	env.DeleteTrainJob(t, s.Namespace, "vanished")
	env.DeleteTrainJob(t, s.Namespace, "recreated")
	s.create(t, "recreated")
	s.setState(t, "recreated", trainer.TrainJobComplete)

	direct := s.User
	direct.Kubeconfig = env.Cluster.Kubeconfig()
	before := direct.Start(t, "wait", "later").WaitFor("Waiting for")

	harness.Must(t, env.Cluster.StopComponent(cluster.APIServer))
	s.proxy.CloseConnections()
	s.proxy.Release("trainjobs")
	before.WaitFor("; retrying")
	during := direct.Start(t, "wait", "later", "finished").WaitFor("; retrying")
	direct.Start(t, "wait", "later", "--timeout=1s").ExpectExit(1, "timed out after 1s waiting for the API server")

	harness.Must(t, env.Cluster.StartComponent(t.Context(), cluster.APIServer))
	harness.Eventually(t, harness.Timeout, func() string { // The client may still use a stale connection.
		if _, err := s.jobs().Get(t.Context(), "later", metav1.GetOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})

	unaware.WaitFor("finished Complete", "recreated Unknown: it was deleted while", "vanished Unknown: it was deleted while")
	s.setState(t, "later", trainer.TrainJobComplete)
	t.Log("\n" + unaware.ExpectExit(1, "later Complete").Transcript())
	t.Log("\n" + during.ExpectExit(0, "finished Complete", "later Complete").Transcript())
	expectStdout(t, before.ExpectExit(0), "later Complete\n")
}
