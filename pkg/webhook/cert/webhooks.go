package cert

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/url"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/utils/ptr"
)

// configuration represents either a MutatingWebhookConfiguration or a ValidatingWebhookConfiguration.
type configuration struct {
	mutating        bool
	resourceVersion string
	webhooks        []webhook
}

type webhook struct {
	name   string
	client admissionregistrationv1.WebhookClientConfig
}

// getConfigurations returns the webhook configurations that exist.
func (m *Manager) getConfigurations(ctx context.Context) ([]configuration, error) {
	api := m.Client.AdmissionregistrationV1()
	var configs []configuration

	mutating, err := api.MutatingWebhookConfigurations().Get(ctx, m.ConfigurationName, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("failed to get MutatingWebhookConfiguration: %w", err)
	}
	if err == nil {
		config := configuration{mutating: true, resourceVersion: mutating.ResourceVersion}
		for _, w := range mutating.Webhooks {
			config.webhooks = append(config.webhooks, webhook{name: w.Name, client: w.ClientConfig})
		}
		configs = append(configs, config)
	}

	validating, err := api.ValidatingWebhookConfigurations().Get(ctx, m.ConfigurationName, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("failed to get ValidatingWebhookConfiguration: %w", err)
	}
	if err == nil {
		config := configuration{resourceVersion: validating.ResourceVersion}
		for _, w := range validating.Webhooks {
			config.webhooks = append(config.webhooks, webhook{name: w.Name, client: w.ClientConfig})
		}
		configs = append(configs, config)
	}

	return configs, nil
}

// injectBundle sets the caBundle of all webhooks in a configuration, provided that the
// configuration has not changed since it was read. On success it also updates config.
func (m *Manager) injectBundle(ctx context.Context, config configuration, bundle []byte) error {
	var stale []any
	for _, w := range config.webhooks {
		if !bytes.Equal(w.client.CABundle, bundle) {
			stale = append(stale, map[string]any{"name": w.name, "clientConfig": map[string]any{"caBundle": bundle}})
		}
	}

	if len(stale) == 0 {
		return nil
	}

	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": config.resourceVersion},
		"webhooks": stale,
	})
	if err != nil {
		return err
	}

	api := m.Client.AdmissionregistrationV1()
	name := m.ConfigurationName
	if config.mutating {
		_, err = api.MutatingWebhookConfigurations().Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	} else {
		_, err = api.ValidatingWebhookConfigurations().Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("failed to inject CA bundle: %w", err)
	}

	for i := range config.webhooks {
		config.webhooks[i].client.CABundle = bundle
	}

	return nil
}

// verify checks a serving certificate as the API server does when it calls the webhook.
func (w webhook) verify(cert *tls.Certificate) error {
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	if service := w.client.Service; service != nil {
		options.DNSName = service.Name + "." + service.Namespace + ".svc"
	} else if address, err := url.Parse(ptr.Deref(w.client.URL, "")); err == nil {
		options.DNSName = address.Hostname()
	}

	for _, der := range cert.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(intermediate)
		}
	}

	if len(w.client.CABundle) > 0 { // Otherwise, the system roots are used.
		var err error
		if options.Roots, err = certutil.NewPoolFromBytes(w.client.CABundle); err != nil {
			return fmt.Errorf("invalid caBundle: %w", err)
		}
	}

	_, err := cert.Leaf.Verify(options)
	return err
}
