package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// WebhookName is the name of both webhook configurations.
const WebhookName = "trainjob-controller"

// WebhookFlags returns the flags that make the controller serve webhooks on address, with a certificate that
// is valid for the URLs that RegisterWebhooks uses.
func WebhookFlags(address string) []string {
	return []string{
		"--webhook=true", "--webhook-bind-address=" + address, "--webhook-namespace=" + SystemNamespace,
		"--webhook-extra-sans=127.0.0.1", "--webhook-shutdown-delay=0s",
	}
}

// RegisterWebhooks creates the webhook configurations in artifacts/webhook, with the Service reference
// replaced by a URL for address.
func (e *Env) RegisterWebhooks(ctx context.Context, address string) error {
	dir := filepath.Join(SourceDir(), "artifacts", "webhook")
	var mutating admissionregistrationv1.MutatingWebhookConfiguration
	var validating admissionregistrationv1.ValidatingWebhookConfiguration
	if err := errors.Join(
		unmarshalFileStrict(filepath.Join(dir, "mutating.yaml"), &mutating),
		unmarshalFileStrict(filepath.Join(dir, "validating.yaml"), &validating),
	); err != nil {
		return err
	}
	for i := range mutating.Webhooks {
		mutating.Webhooks[i].ClientConfig = withURL(mutating.Webhooks[i].ClientConfig, address)
		mutating.Webhooks[i].TimeoutSeconds = webhookTimeout(mutating.Webhooks[i].TimeoutSeconds)
	}
	for i := range validating.Webhooks {
		validating.Webhooks[i].ClientConfig = withURL(validating.Webhooks[i].ClientConfig, address)
		validating.Webhooks[i].TimeoutSeconds = webhookTimeout(validating.Webhooks[i].TimeoutSeconds)
	}
	api := e.Core.AdmissionregistrationV1()
	_, mutatingErr := api.MutatingWebhookConfigurations().Create(ctx, &mutating, metav1.CreateOptions{})
	_, validatingErr := api.ValidatingWebhookConfigurations().Create(ctx, &validating, metav1.CreateOptions{})
	return errors.Join(mutatingErr, validatingErr)
}

// webhookTimeout returns the timeout from the manifest, or the API server's maximum if the race detector is enabled,
// which makes the controller about ten times slower.
func webhookTimeout(seconds *int32) *int32 {
	if RaceEnabled {
		return new(int32(30))
	}
	return seconds
}

// RedirectWebhooks points the existing webhook configurations at address, because the test cluster cannot route traffic to
// Services.
func (e *Env) RedirectWebhooks(ctx context.Context, address string) error {
	api := e.Core.AdmissionregistrationV1()
	redirect := func(config *admissionregistrationv1.WebhookClientConfig) {
		if config.Service != nil {
			caBundle := config.CABundle
			*config = withURL(*config, address)
			config.CABundle = caBundle
		}
	}
	mutatingErr := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		all, err := api.MutatingWebhookConfigurations().Get(ctx, webhookConfigurationName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for i := range all.Webhooks {
			redirect(&all.Webhooks[i].ClientConfig)
		}
		_, err = api.MutatingWebhookConfigurations().Update(ctx, all, metav1.UpdateOptions{})
		return err
	})
	validatingErr := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		all, err := api.ValidatingWebhookConfigurations().Get(ctx, webhookConfigurationName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for i := range all.Webhooks {
			redirect(&all.Webhooks[i].ClientConfig)
		}
		_, err = api.ValidatingWebhookConfigurations().Update(ctx, all, metav1.UpdateOptions{})
		return err
	})
	return errors.Join(mutatingErr, validatingErr)
}

// webhookConfigurationName is the name of both configurations in artifacts/webhook.
const webhookConfigurationName = "trainjob-controller"

func withURL(config admissionregistrationv1.WebhookClientConfig, address string) admissionregistrationv1.WebhookClientConfig {
	return admissionregistrationv1.WebhookClientConfig{URL: new("https://" + address + *config.Service.Path)}
}

func unmarshalFileStrict(file string, into any) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := yaml.UnmarshalStrict(bytes.TrimSpace(data), into); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// WaitForWebhooks waits until the API server calls the webhooks and trusts their certificate. Changes to the
// configurations do not take effect immediately.
func (e *Env) WaitForWebhooks(ctx context.Context) error {
	var lastErr error
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, Timeout, true, func(context.Context) (bool, error) {
		lastErr = e.probeWebhooks(ctx) // use the outer context so that lastErr is not a timeout error
		return lastErr == nil, nil
	})
	if err != nil {
		return fmt.Errorf("webhooks are not active: %w: %w", err, lastErr)
	}
	return nil
}

// probeWebhooks sends two dry-run requests that only a webhook can deny. Kueue also denies a TrainJob with a
// missing runtime, and the API server returns the first denial, so the TrainJob request verifies only the mutating
// webhook. The request with an invalid runtime verifies that the controller's validating webhook is called.
func (e *Env) probeWebhooks(ctx context.Context) error {
	client, dryRun := e.Trainer.TrainerV1alpha1(), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	job := builders.TrainJob("probe", builders.Runtime(trainer.TrainingRuntimeKind, "does-not-exist"))
	_, err := client.TrainJobs(job.Namespace).Create(ctx, job, dryRun)
	if result := fmt.Sprint(err); !strings.Contains(result, "denied the request") {
		return fmt.Errorf("TrainJob with a missing runtime was not denied: %s", result)
	}
	runtime := builders.ClusterTrainingRuntime("probe", builders.PlainSpec())
	runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyAlways
	_, err = client.ClusterTrainingRuntimes().Create(ctx, runtime, dryRun)
	if result := fmt.Sprint(err); !strings.Contains(result, `"validate-runtime.trainer.kubeflow.org" denied the request`) {
		return fmt.Errorf("runtime with restartPolicy Always was not denied: %s", result)
	}
	return nil
}

// StartWithWebhooks starts the controller with webhooks enabled and applies the default runtimes.
func (e *Env) StartWithWebhooks(ctx context.Context) error {
	address, err := FreeAddress()
	if err != nil {
		return err
	}
	if err := e.RegisterWebhooks(ctx, address); err != nil {
		return fmt.Errorf("failed to register the webhooks: %w", err)
	}
	e.Flags = WebhookFlags(address)
	if err := e.StartController(ctx); err != nil {
		return err
	}
	if err := e.WaitForWebhooks(ctx); err != nil {
		return err
	}
	if out, err := e.TryKubectl(ctx, "apply", "-k", filepath.Join(SourceDir(), "artifacts", "runtimes")); err != nil {
		return fmt.Errorf("failed to apply the runtimes: %w\n%s", err, out)
	}
	return nil
}
