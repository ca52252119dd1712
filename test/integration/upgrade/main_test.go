// Package upgrade tests that the controller continues the TrainJobs of earlier versions, which
// test/frozen holds. It also records them.
package upgrade

import (
	"context"
	"os"
	"testing"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	harness.SetParallelism(20) // The tests mostly wait.
	os.Exit(harness.MainWithSetup(m, cluster.FullStack(), &env, setUp))
}

// setUp prepares the webhooks and the progress server. The tests start the controller.
func setUp(ctx context.Context) error {
	webhook, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	progress, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	env.Flags = append(harness.WebhookFlags(webhook),
		"--progress-server", "--progress-bind-address="+progress, "--progress-url=https://"+progress, "--progress-interval=1s")

	if err := env.RegisterWebhooks(ctx, webhook); err != nil {
		return err
	}

	return env.ServeLogs(ctx, func(pod, _ string) string { return podLog(pod) })
}

// podLog returns the log output of a simulated container.
func podLog(pod string) string { return pod + ": step 100, loss 2.31\n" }

// startController starts a controller that is stopped when the test ends.
func startController(t *testing.T, binary string) {
	t.Helper()

	own := env.NewClusterWideEnv(t)
	own.Binary = binary
	harness.Must(t, own.StartController(t.Context()))
	harness.Must(t, own.WaitForWebhooks(t.Context()))
}

// crashPod makes pod 1 of a TrainJob with two pods exit with an error.
func crashPod(t *testing.T, namespace, name string) {
	t.Helper()

	for _, pod := range env.WaitForPods(t, namespace, name, 2) {
		if pod.Annotations["batch.kubernetes.io/job-completion-index"] == "1" {
			env.ExitPod(t, pod, 7)
		}
	}
}
