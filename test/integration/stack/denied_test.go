package stack

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// A webhook of the cluster that gives nothing but a message is answered by the API server
// with code 400 and no reason.
func TestTheMessageOfAWebhookThatDeniesReachesTheUser(t *testing.T) {
	t.Parallel()
	const message = "no GPUs for team a on Fridays"
	for resource, tc := range map[string]struct {
		group string
		spec  trainer.TrainingRuntimeSpec
		probe func(t *testing.T, namespace string) error
	}{
		"jobsets": {"jobset.x-k8s.io", builders.TorchSpec(), func(t *testing.T, namespace string) error {
			js := builders.JobSetOf(builders.TrainJob("probe"))
			js.Namespace, js.OwnerReferences, js.Spec = namespace, nil, builders.TorchSpec().Template.Spec
			_, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Create(t.Context(), js, rehearsed)
			return err
		}},
		"configmaps": {"", builders.TorchSpec(), func(t *testing.T, namespace string) error {
			_, err := env.Core.CoreV1().ConfigMaps(namespace).Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "probe"}}, rehearsed)
			return err
		}},
		"secrets": {"", builders.MPISpec(), func(t *testing.T, namespace string) error {
			_, err := env.Core.CoreV1().Secrets(namespace).Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "probe"}}, rehearsed)
			return err
		}},
	} {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, annotated(holding(tc.spec), "launcher", cluster.HoldAnnotation, cluster.HoldRunning))
			denial := env.Deny(t, namespace, tc.group, resource, message)
			harness.Eventually(t, harness.Soon, func() string {
				if err := tc.probe(t, namespace); err == nil || !strings.Contains(err.Error(), message) {
					return fmt.Sprintf("the webhook is not asked yet: %v", err)
				}
				return ""
			})
			rehearsals := denial.Asked()
			env.NewJob(t, namespace, "a")
			job := env.AwaitState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Soon)
			if !strings.Contains(job.Status.Message, message) {
				t.Errorf("the message is %q, and does not say %q", job.Status.Message, message)
			}
			harness.Eventually(t, time.Minute, func() string { return countsUp(t, namespace, "a") })
			if lines := errorLines(t, namespace); len(lines) > 0 {
				t.Errorf("after %d denials the log has errors:\n%s", denial.Asked()-rehearsals, strings.Join(lines, "\n"))
			}
			denial.Allow(t)
			env.AwaitState(t, namespace, "a", trainer.TrainJobRunning, "", time.Minute+harness.Soon)
		})
	}
}

// Runtime and job are each within what can be stored; the JobSet made of both is not.
func TestAJobSetThatIsTooLargeIsRefusedWithItsSize(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.WithLongArguments(builders.TorchSpec(), 14))
	env.NewJob(t, namespace, "a", builders.Trainer(trainer.Trainer{Args: builders.LongArguments(14)}))
	job := env.AwaitState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Soon)
	for _, want := range []string{"JobSet", "too large"} {
		if !strings.Contains(job.Status.Message, want) {
			t.Errorf("the message does not say %q: %.300s", want, job.Status.Message)
		}
	}
	if len(job.Status.Message) > 2000 {
		t.Errorf("the message has %d bytes", len(job.Status.Message))
	}
	t.Logf("the message: %s", job.Status.Message)
	env.AwaitEvent(t, namespace, "a", "Warning/CreationFailed")
	if lines := errorLines(t, namespace); len(lines) > 1 {
		t.Errorf("the log repeats itself:\n%.2000s", strings.Join(lines, "\n"))
	}
}

var rehearsed = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// countsUp says what is wrong unless one warning of CreationFailed has counted three times.
func countsUp(t *testing.T, namespace, job string) string {
	t.Helper()
	list, err := env.Core.CoreV1().Events(namespace).List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.kind=TrainJob,involvedObject.name=" + job})
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	count := int32(0)
	for _, e := range list.Items {
		if e.Reason == trainer.ReasonCreationFailed {
			found, count = append(found, fmt.Sprint(e.Message, " ×", e.Count)), e.Count
		}
	}
	if len(found) > 1 {
		t.Fatalf("more than one event tells of the same: %v", found)
	}
	if count < 3 {
		return fmt.Sprintf("want one event that counts up, have %v", found)
	}
	return ""
}

// errorLines are the lines of the controller's log that report an error in a namespace.
func errorLines(t *testing.T, namespace string) []string {
	t.Helper()
	log, err := os.ReadFile(env.LogFile())
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.SplitSeq(string(log), "\n") {
		if strings.HasPrefix(line, "E") && strings.Contains(line, namespace) {
			lines = append(lines, line)
		}
	}
	return lines
}
