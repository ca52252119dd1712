package stack

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// When a webhook denies a request with only a message, the API server responds with code 400 and no reason.
func TestWebhookDenial(t *testing.T) {
	t.Parallel()
	const message = "no GPUs for team a on Fridays"
	for resource, tc := range map[string]struct {
		group string
		spec  trainer.TrainingRuntimeSpec
		probe func(t *testing.T, namespace string) error
	}{
		"jobsets": {"jobset.x-k8s.io", builders.TorchSpec(), func(t *testing.T, namespace string) error {
			js := builders.JobSet(builders.TrainJob("probe"))
			js.Namespace, js.OwnerReferences, js.Spec = namespace, nil, builders.TorchSpec().Template.Spec
			_, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Create(t.Context(), js, dryRun)
			return err
		}},
		"configmaps": {"", builders.TorchSpec(), func(t *testing.T, namespace string) error {
			_, err := env.Core.CoreV1().ConfigMaps(namespace).Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "probe"}}, dryRun)
			return err
		}},
		"secrets": {"", builders.MPISpec(), func(t *testing.T, namespace string) error {
			_, err := env.Core.CoreV1().Secrets(namespace).Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "probe"}}, dryRun)
			return err
		}},
	} {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, harness.WithPodAnnotation(harness.WithHeldPods(tc.spec), "launcher", cluster.HoldAnnotation, cluster.HoldRunning))
			denial := env.Deny(t, namespace, tc.group, resource, message)
			harness.Eventually(t, harness.Timeout, func() string {
				if err := tc.probe(t, namespace); err == nil || !strings.Contains(err.Error(), message) {
					return fmt.Sprintf("the webhook is not active yet: %v", err)
				}
				return ""
			})
			probeDenials := denial.Denied()
			env.NewTrainJob(t, namespace, "a")
			job := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Timeout)
			if !strings.Contains(job.Status.Message, message) {
				t.Errorf("got message %q, want it to contain %q", job.Status.Message, message)
			}
			harness.Eventually(t, time.Minute, func() string { return checkAggregatedEvent(t, namespace, "a") })
			if lines := getErrorLogLines(t, namespace); len(lines) > 0 {
				t.Errorf("unexpected errors in the log after %d denials:\n%s", denial.Denied()-probeDenials, strings.Join(lines, "\n"))
			}
			denial.Allow(t)
			env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", time.Minute+harness.Timeout)
		})
	}
}

// The runtime and the TrainJob each fit in etcd, but the JobSet built from them does not.
func TestJobSetTooLarge(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.WithLongArguments(builders.TorchSpec(), 14))
	env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{Args: builders.LongArguments(14)}))
	job := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Timeout)
	for _, want := range []string{"JobSet", "too large"} {
		if !strings.Contains(job.Status.Message, want) {
			t.Errorf("expected the status message to contain %q, got %.300q", want, job.Status.Message)
		}
	}
	if len(job.Status.Message) > 2000 {
		t.Errorf("len(status.message) = %d, want at most 2000", len(job.Status.Message))
	}
	t.Logf("status message: %s", job.Status.Message)
	env.WaitForEvent(t, namespace, "a", "Warning/CreationFailed")
	if lines := getErrorLogLines(t, namespace); len(lines) > 1 {
		t.Errorf("got more than one error in the log:\n%.2000s", strings.Join(lines, "\n"))
	}
}

var dryRun = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// checkAggregatedEvent returns "" if there is one CreationFailed event with a count of at least 3, and a
// description of the mismatch otherwise.
func checkAggregatedEvent(t *testing.T, namespace, job string) string {
	t.Helper()
	list, err := env.Core.CoreV1().Events(namespace).List(t.Context(),
		metav1.ListOptions{FieldSelector: "involvedObject.kind=TrainJob,involvedObject.name=" + job})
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
		t.Fatalf("got duplicate CreationFailed events: %v", found)
	}
	if count < 3 {
		return fmt.Sprintf("got events %v, want one with a count of at least 3", found)
	}
	return ""
}

// getErrorLogLines returns the error lines in the controller's log that mention a namespace.
func getErrorLogLines(t *testing.T, namespace string) []string {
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

func TestSuspensionWithUnreachableWebhook(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	job := env.NewTrainJob(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", harness.Timeout)

	address, err := harness.FreeAddress()
	harness.Must(t, err)
	configurations := env.Core.AdmissionregistrationV1().ValidatingWebhookConfigurations()
	_, err = configurations.Create(t.Context(), &admissionv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
		Webhooks: []admissionv1.ValidatingWebhook{{
			Name:                    "unreachable.example.com",
			AdmissionReviewVersions: []string{"v1"},
			SideEffects:             new(admissionv1.SideEffectClassNone),
			ClientConfig:            admissionv1.WebhookClientConfig{URL: new("https://" + address)},
			NamespaceSelector:       &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Update},
				Rule:       admissionv1.Rule{APIGroups: []string{"jobset.x-k8s.io"}, APIVersions: []string{"*"}, Resources: []string{"jobsets"}},
			}},
		}},
	}, metav1.CreateOptions{})
	harness.Must(t, err)
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := env.TryKubectl(t.Context(), "-n", namespace, "label", "jobset", "a", "probe=1", "--dry-run=server"); err == nil {
			return "the webhook is not active yet"
		}
		return ""
	})

	env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
	status := env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, trainer.ReasonSuspensionFailed, harness.Timeout).Status
	if t.Log(status.Message); !strings.Contains(status.Message, "unreachable.example.com") {
		t.Error("the message does not quote the error")
	}
	env.WaitForEvent(t, namespace, "a", "Warning/"+trainer.ReasonSuspensionFailed)

	harness.Must(t, configurations.Delete(t.Context(), namespace, metav1.DeleteOptions{}))
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, time.Minute+harness.Timeout)
	env.WaitForJobSet(t, job, true)
	env.WaitForEvent(t, namespace, "a", "Normal/"+trainer.ReasonSuspended)
}
