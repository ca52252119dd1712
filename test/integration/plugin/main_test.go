// Package plugin tests the kubectl plugin with many TrainJobs, and with an API server that fails. No controller runs: the
// tests write the status, and so determine the order of events.
package plugin

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

var env harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.MainWithoutController(m, cluster.APIServerOnly(), &env, harness.Start))
}

// sweep is a namespace, and a user who reaches it through a proxy.
type sweep struct {
	plugin.User
	proxy *harness.APIProxy
}

// newSweep creates TrainJobs with the label sweep=lr. wrap can be nil.
func newSweep(t *testing.T, wrap func(http.RoundTripper) http.RoundTripper, names ...string) *sweep {
	t.Helper()
	s := &sweep{proxy: harness.NewAPIProxy(t, env.Cluster.RESTConfig(), wrap)}
	s.Namespace = env.CreateNamespace(t)
	s.Timeout = 2 * time.Minute

	// A client certificate does not pass the proxy.
	withToken, _ := env.NewIdentity(t)
	s.Kubeconfig = s.proxy.Kubeconfig(t, withToken)
	env.Kubectl(t, "-n", s.Namespace, "create", "rolebinding", "user", "--clusterrole=cluster-admin", "--user="+harness.ControllerUser)

	workqueue.ParallelizeUntil(t.Context(), 8, len(names), func(i int) { s.create(t, names[i]) })

	return s
}

func (s *sweep) jobs() trainerclient.TrainJobInterface {
	return env.Trainer.TrainerV1alpha1().TrainJobs(s.Namespace)
}

func (s *sweep) create(t *testing.T, name string) {
	job := builders.TrainJob(name)
	job.ObjectMeta = metav1.ObjectMeta{Name: name, Labels: map[string]string{"sweep": "lr"}}
	if _, err := s.jobs().Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
		t.Errorf("failed to create TrainJob %s: %v", name, err)
	}
}

func (s *sweep) setState(t *testing.T, name string, state trainer.TrainJobState, metrics ...trainer.Metric) {
	t.Helper()
	job := env.TrainJob(t, s.Namespace, name)
	builders.State(state, "Reason"+string(state), time.Now())(job)
	if len(metrics) > 0 {
		job.Status.TrainerStatus = &trainer.TrainerStatus{ProgressPercentage: new(int32(80)), Metrics: metrics, LastUpdatedTime: metav1.Now()}
	}

	_, err := s.jobs().UpdateStatus(t.Context(), job, metav1.UpdateOptions{})
	harness.Must(t, err)
}

func numberedNames(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("run-%03d", i)
	}

	return names
}

func expectStdout(t *testing.T, command *plugin.Command, want string) {
	t.Helper()
	if got := command.Stdout(); got != want {
		t.Errorf("got output %q, want %q", got, want)
	}
}
