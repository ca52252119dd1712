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
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

// WebhookName is the name of both webhook configurations.
const WebhookName = "trainjob-controller"

// WebhookFlags make a controller serve webhooks at an address, with a certificate that
// RegisterWebhooks' urls accept.
func WebhookFlags(address string) []string {
	return []string{
		"--webhook=true", "--webhook-bind-address=" + address, "--webhook-namespace=" + SystemNamespace,
		"--webhook-extra-sans=127.0.0.1", "--webhook-shutdown-delay=0s",
	}
}

// RegisterWebhooks creates the configurations of artifacts/webhook as they are, but for
// the Service, in whose place is an address.
func (e *Env) RegisterWebhooks(ctx context.Context, address string) error {
	dir := filepath.Join(SourceDir(), "artifacts", "webhook")
	var mutating admissionregistrationv1.MutatingWebhookConfiguration
	var validating admissionregistrationv1.ValidatingWebhookConfiguration
	if err := errors.Join(readStrictly(filepath.Join(dir, "mutating.yaml"), &mutating), readStrictly(filepath.Join(dir, "validating.yaml"), &validating)); err != nil {
		return err
	}
	for i := range mutating.Webhooks {
		mutating.Webhooks[i].ClientConfig = byURL(mutating.Webhooks[i].ClientConfig, address)
	}
	for i := range validating.Webhooks {
		validating.Webhooks[i].ClientConfig = byURL(validating.Webhooks[i].ClientConfig, address)
	}
	api := e.Core.AdmissionregistrationV1()
	_, mutatingErr := api.MutatingWebhookConfigurations().Create(ctx, &mutating, metav1.CreateOptions{})
	_, validatingErr := api.ValidatingWebhookConfigurations().Create(ctx, &validating, metav1.CreateOptions{})
	return errors.Join(mutatingErr, validatingErr)
}

// RedirectWebhooks has the API server call an address instead of the Service that the
// configurations name, which has no network here.
func (e *Env) RedirectWebhooks(ctx context.Context, address string) error {
	api := e.Core.AdmissionregistrationV1()
	redirect := func(config *admissionregistrationv1.WebhookClientConfig) {
		if config.Service != nil {
			authorities := config.CABundle
			*config = byURL(*config, address)
			config.CABundle = authorities
		}
	}
	mutatingErr := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		all, err := api.MutatingWebhookConfigurations().Get(ctx, webhookConfiguration, metav1.GetOptions{})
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
		all, err := api.ValidatingWebhookConfigurations().Get(ctx, webhookConfiguration, metav1.GetOptions{})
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

// webhookConfiguration is the name of both configurations of artifacts/webhook.
const webhookConfiguration = "trainjob-controller"

func byURL(config admissionregistrationv1.WebhookClientConfig, address string) admissionregistrationv1.WebhookClientConfig {
	return admissionregistrationv1.WebhookClientConfig{URL: ptr.To("https://" + address + *config.Service.Path)}
}

func readStrictly(file string, into any) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := yaml.UnmarshalStrict(bytes.TrimSpace(data), into); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// AwaitWebhooks waits until the API server asks the webhooks and trusts them, which is a
// moment after the configurations say so.
func (e *Env) AwaitWebhooks(ctx context.Context) error {
	var last error
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, Soon, true, func(context.Context) (bool, error) {
		last = e.probeWebhooks(ctx) // not cut off by the timeout, so that the last answer is a real one
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("the webhooks have no effect: %w: %w", err, last)
	}
	return nil
}

// probeWebhooks makes two dry runs that only a webhook can refuse. Validating webhooks are
// asked at the same time and the first refusal is the answer, and Kueue refuses a job without
// its runtime too. So the job shows only that mutation has let it pass; the runtime shows that
// our validation is asked.
func (e *Env) probeWebhooks(ctx context.Context) error {
	client, dryRun := e.Trainer.TrainerV1alpha1(), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	job := builders.TrainJob("probe", builders.Runtime(trainer.TrainingRuntimeKind, "there-is-none"))
	_, err := client.TrainJobs(job.Namespace).Create(ctx, job, dryRun)
	if answer := fmt.Sprint(err); !strings.Contains(answer, "denied the request") {
		return fmt.Errorf("a job without its runtime is answered with %s", answer)
	}
	runtime := builders.ClusterTrainingRuntime("probe", builders.PlainSpec())
	runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyAlways
	_, err = client.ClusterTrainingRuntimes().Create(ctx, runtime, dryRun)
	if answer := fmt.Sprint(err); !strings.Contains(answer, `"validate-runtime.trainer.kubeflow.org" denied the request`) {
		return fmt.Errorf("a runtime whose pods never end is answered with %s", answer)
	}
	return nil
}

// StartAsDeployed starts the controller with its webhooks, and applies the shipped runtimes.
func (e *Env) StartAsDeployed(ctx context.Context) error {
	address, err := FreeAddress()
	if err != nil {
		return err
	}
	if err := e.RegisterWebhooks(ctx, address); err != nil {
		return fmt.Errorf("register the webhooks: %w", err)
	}
	e.Flags = WebhookFlags(address)
	if err := e.StartController(ctx); err != nil {
		return err
	}
	if err := e.AwaitWebhooks(ctx); err != nil {
		return err
	}
	if out, err := e.TryKubectl(ctx, "apply", "-k", filepath.Join(SourceDir(), "artifacts", "runtimes")); err != nil {
		return fmt.Errorf("apply the runtimes: %w\n%s", err, out)
	}
	return nil
}
