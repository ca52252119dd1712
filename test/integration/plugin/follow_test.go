package plugin

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// A restarted API server denies the requests of a user until it has loaded its RBAC rules. Each command
// polls at other moments, so that some get a denial. The test is not parallel because of the restart.
func TestFollowDuringRestart(t *testing.T) {
	s := newSweep(t, nil, "a")
	env.NewNamedRuntime(t, s.Namespace, "torch-distributed", builders.TorchSpec())
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", "print(1)")

	// No controller manager aggregates the rules of the edit role here.
	env.Kubectl(t, "patch", "clusterrole", "edit", "--type=merge", "-p", `{"rules": [{"apiGroups": ["", "trainer.kubeflow.org"],
		"resources": ["trainjobs", "trainingruntimes", "pods", "secrets"], "verbs": ["get", "list", "watch", "create"]}]}`)
	editor := plugin.NewEditor(t, &env, s.Namespace)
	editor.Timeout = s.Timeout

	commands := []*plugin.Command{editor.Start(t, "run", "--dir", dir, "--name=b", "--workdir=None", "train.py").WaitFor("Pending")}
	for range 20 {
		commands = append(commands, editor.Start(t, "logs", "-f", "a").WaitFor("Pending"))
		time.Sleep(50 * time.Millisecond)
	}
	commands = append(commands, editor.Start(t, "wait", "a", "b").WaitFor("Waiting for"))

	harness.Must(t, env.Cluster.StopComponent(cluster.APIServer))
	for _, command := range commands {
		command.WaitFor("; retrying")
	}

	harness.Must(t, env.Cluster.StartComponent(t.Context(), cluster.APIServer))
	harness.Eventually(t, harness.Timeout, func() string { // The client may still use a stale connection.
		if _, err := s.jobs().Get(t.Context(), "a", metav1.GetOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})

	s.setState(t, "a", trainer.TrainJobComplete)
	s.setState(t, "b", trainer.TrainJobComplete)
	for _, command := range commands {
		command.ExpectExit(0, "Complete\n")
	}
}
