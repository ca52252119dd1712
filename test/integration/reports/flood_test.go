package reports

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// flagValue returns the value of one of the controller's flags.
func flagValue(name string) string {
	at := slices.IndexFunc(env.Flags, func(flag string) bool { return strings.HasPrefix(flag, name+"=") })
	return strings.TrimPrefix(env.Flags[at], name+"=")
}

func TestHandshakeFlood(t *testing.T) {
	namespace, pods := startJobs(t, "bert")
	t.Run("progress port", func(t *testing.T) {
		env.Controller.FloodHandshakes(t, flagValue("--progress-bind-address"), func() {
			if code, body := newReporter(t, &pods["bert"][0]).post(t, reportBody(45)); code != http.StatusOK {
				t.Errorf("got status code %d with body %s, want 200", code, body)
			}
		})
		waitForProgress(t, namespace, "bert", "45")
	})
	t.Run("webhook port", func(t *testing.T) {
		job := builders.TrainJob("gpt", builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName))
		job.Namespace = namespace
		env.Controller.FloodHandshakes(t, flagValue("--webhook-bind-address"), func() {
			_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if err != nil {
				t.Error(err)
			}
		})
	})
}
