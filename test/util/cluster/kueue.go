package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"text/template"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
)

// Manifests copied from the Kueue module, relative to the cache directory.
const (
	kueueCRDFile     = "manifests/kueue-crds.yaml"
	kueueWebhookFile = "manifests/kueue-webhooks.yaml"
)

// These names must match the names that Kueue expects.
const (
	kueueNamespace = "kueue-system"
	kueueService   = "kueue-webhook-service"
	kueueSecret    = "kueue-webhook-server-cert"
	kueueCAName    = "kueue-ca"
)

var kueuePorts = []string{kueueHealthPort, kueueWebhookPort}

// KueuePodsReadyTimeout is the time after which Kueue evicts an admitted workload whose pods are not ready. It is the default of
// Kueue 0.19, and applies to older versions too.
const KueuePodsReadyTimeout = 30 * time.Minute

// kueueGroups lists the API groups of Kueue's own resources and of the integrations enabled in kueueConfig.
var kueueGroups = []string{"kueue.x-k8s.io", "trainer.kubeflow.org", "jobset.x-k8s.io", "batch", corev1.GroupName}

// kueueConfig has the settings of a default Kueue installation that affect TrainJobs and pods. It enables internal certificate
// management. Otherwise Kueue reads its metrics certificates from a hard-coded system directory, even though metrics are disabled.
var kueueConfig = template.Must(template.New("kueue").Parse(`apiVersion: config.kueue.x-k8s.io/v1beta2
kind: Configuration
namespace: ` + kueueNamespace + `
leaderElection: {leaderElect: false}
internalCertManagement:
  enable: true
  webhookServiceName: ` + kueueService + `
  webhookSecretName: ` + kueueSecret + `
webhook: {host: 127.0.0.1, port: {{.WebhookPort}}, certDir: {{printf "%q" .Keys}}}
health: {healthProbeBindAddress: "127.0.0.1:{{.HealthPort}}"}
metrics: {bindAddress: "0"}
clientConnection: {qps: 500, burst: 500}
controller:
  groupKindConcurrency: {Job.batch: 5, Pod: 5, Workload.kueue.x-k8s.io: 10, LocalQueue.kueue.x-k8s.io: 5, ClusterQueue.kueue.x-k8s.io: 5}
featureGates: {VisibilityOnDemand: false}
manageJobsWithoutQueueName: {{.RequireQueue}}
waitForPodsReady:
  timeout: {{.PodsReady}}
integrations:
  frameworks: [batch/job, jobset.x-k8s.io/jobset, trainer.kubeflow.org/trainjob, pod]
`))

// prepareKueue writes Kueue's configuration and certificates and registers its webhooks. It reinstalls the
// CRDs if the webhook port has changed.
func prepareKueue(ctx context.Context, c *Cluster) error {
	var config bytes.Buffer
	err := kueueConfig.Execute(&config, map[string]any{
		"WebhookPort": c.port(kueueWebhookPort), "HealthPort": c.port(kueueHealthPort),
		"Keys": c.path("kueue"), "PodsReady": KueuePodsReadyTimeout, "RequireQueue": c.kueueRequiresQueue,
	})
	if err != nil {
		return fmt.Errorf("failed to render the Kueue configuration: %w", err)
	}
	if err := writeFile(c.path("kueue.yaml"), config.Bytes(), 0o644); err != nil {
		return err
	}
	if err := c.installKueueCRDs(ctx); err != nil {
		return err
	}
	keys, err := c.kueueSecretData()
	if err != nil {
		return err
	}
	if err := c.applyKueueSecret(ctx, keys); err != nil {
		return err
	}
	client, configurations, err := c.kueueWebhooks(keys["ca.crt"])
	if err != nil {
		return err
	}
	for _, configuration := range configurations {
		if err := apply(ctx, client.Resource(webhookResource(configuration)), configuration); err != nil {
			return err
		}
	}
	return nil
}

// kueueWebhooks returns a dynamic client and Kueue's webhook configurations.
func (c *Cluster) kueueWebhooks(caCert []byte) (dynamic.Interface, []*unstructured.Unstructured, error) {
	configurations, err := c.loadLocalWebhooks(kueueWebhookFile, "kueue-", kueueWebhookPort, caCert, isEnabledKueueWebhook)
	if err != nil {
		return nil, nil, err
	}
	client, err := dynamic.NewForConfig(c.RESTConfig())
	return client, configurations, err
}

// isEnabledKueueWebhook reports whether all rules of a webhook are for groups in kueueGroups.
func isEnabledKueueWebhook(hook map[string]any) bool {
	rules, _, _ := unstructured.NestedSlice(hook, "rules")
	for _, entry := range rules {
		rule, _ := entry.(map[string]any)
		groups, _, _ := unstructured.NestedStringSlice(rule, "apiGroups")
		if len(groups) == 0 || slices.ContainsFunc(groups, func(group string) bool { return !slices.Contains(kueueGroups, group) }) {
			return false
		}
	}
	return len(rules) > 0
}

func kueueArgs(c *Cluster) []string {
	return []string{
		"--config=" + c.path("kueue.yaml"),
		"--kubeconfig=" + c.kubeconfigPath(Kueue),
		"--zap-log-level=2",
	}
}

func kueueReady(ctx context.Context, c *Cluster) error {
	return c.get(ctx, c.url("http", kueueHealthPort)+"/readyz")
}

// installKueueCRDs installs Kueue's CRDs, and configures their conversion webhooks to call the local Kueue process.
func (c *Cluster) installKueueCRDs(ctx context.Context) error {
	if c.port(kueueWebhookPort) == 0 {
		if err := c.choosePorts(kueuePorts); err != nil {
			return err
		}
	}
	if c.kueueCRDPort == c.port(kueueWebhookPort) {
		return nil
	}
	keys, err := c.kueueSecretData()
	if err != nil {
		return err
	}
	crds, err := c.componentCRDs(kueueCRDFile)
	if err != nil {
		return err
	}
	converted := []string{"localqueues", "clusterqueues", "cohorts", "workloads", "multikueueclusters"}
	for _, crd := range crds {
		plural, _, _ := unstructured.NestedString(crd.Object, "spec", "names", "plural")
		if !slices.Contains(converted, plural) {
			continue
		}
		conversion := map[string]any{"strategy": "Webhook", "webhook": map[string]any{
			"conversionReviewVersions": []any{"v1"},
			"clientConfig": map[string]any{
				"url":      c.url("https", kueueWebhookPort) + "/convert",
				"caBundle": base64.StdEncoding.EncodeToString(keys["ca.crt"]),
			},
		}}
		if err := unstructured.SetNestedMap(crd.Object, conversion, "spec", "conversion"); err != nil {
			return fmt.Errorf("failed to set the conversion webhook of %s: %w", crd.GetName(), err)
		}
	}
	if err := c.installCRDs(ctx, crds); err != nil {
		return err
	}
	c.kueueCRDPort = c.port(kueueWebhookPort)
	return nil
}

// kueueSecretData returns the data for Kueue's webhook certificate Secret. The certificates that Kueue generates are not valid for
// 127.0.0.1. Kueue reuses the provided certificates because the CA has the expected name and key type.
func (c *Cluster) kueueSecretData() (map[string][]byte, error) {
	keys := map[string][]byte{}
	for _, name := range []string{"ca.crt", "ca.key", "tls.crt", "tls.key"} {
		data, err := os.ReadFile(c.path("kueue", name))
		if os.IsNotExist(err) {
			return c.createKueueKeys()
		}
		if err != nil {
			return nil, fmt.Errorf("failed to read the Kueue webhook certificates: %w", err)
		}
		keys[name] = data
	}
	return keys, nil
}

func (c *Cluster) createKueueKeys() (map[string][]byte, error) {
	caKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, fmt.Errorf("failed to generate a private key for Kueue: %w", err)
	}
	caTemplate := &x509.Certificate{
		Subject: pkix.Name{CommonName: kueueCAName}, DNSNames: []string{kueueCAName},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	ca, err := signCertificate(caTemplate, nil, caKey.Public(), caKey)
	if err != nil {
		return nil, err
	}
	parent, err := x509.ParseCertificate(ca)
	if err != nil {
		return nil, fmt.Errorf("failed to parse the Kueue CA certificate: %w", err)
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, fmt.Errorf("failed to generate a private key for Kueue: %w", err)
	}
	server, err := signCertificate(&x509.Certificate{
		Subject:     pkix.Name{CommonName: kueueService},
		DNSNames:    []string{kueueService + "." + kueueNamespace + ".svc"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, parent, key.Public(), caKey)
	if err != nil {
		return nil, err
	}
	keys := map[string][]byte{
		"ca.crt": pemBlock("CERTIFICATE", ca), "ca.key": pemBlock("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(caKey)),
		"tls.crt": pemBlock("CERTIFICATE", server), "tls.key": pemBlock("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)),
	}
	for name, data := range keys {
		if err := writeFile(c.path("kueue", name), data, 0o600); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// applyKueueSecret creates or updates Kueue's webhook certificate Secret.
func (c *Cluster) applyKueueSecret(ctx context.Context, keys map[string][]byte) error {
	client, err := kubernetes.NewForConfig(c.RESTConfig())
	if err != nil {
		return err
	}
	options := metav1.ApplyOptions{FieldManager: fieldManager, Force: true}
	if _, err := client.CoreV1().Namespaces().Apply(ctx, applycorev1.Namespace(kueueNamespace), options); err != nil {
		return fmt.Errorf("failed to create the Kueue namespace: %w", err)
	}
	secret := applycorev1.Secret(kueueSecret, kueueNamespace).WithType(corev1.SecretTypeOpaque).WithData(keys)
	if _, err := client.CoreV1().Secrets(kueueNamespace).Apply(ctx, secret, options); err != nil {
		return fmt.Errorf("failed to apply the Kueue webhook Secret: %w", err)
	}
	return nil
}

// AddKueue starts Kueue in a cluster that was started without it.
func (c *Cluster) AddKueue(ctx context.Context) error {
	c.opts.Kueue = true
	return c.StartComponent(ctx, Kueue)
}

// SetKueueRequiresQueue restarts Kueue with or without manageJobsWithoutQueueName, with which no job or pod starts outside of a queue.
func (c *Cluster) SetKueueRequiresQueue(ctx context.Context, required bool) error {
	if err := c.StopComponent(Kueue); err != nil {
		return err
	}
	c.kueueRequiresQueue = required
	return c.StartComponent(ctx, Kueue)
}

// RemoveKueue removes Kueue's webhooks and then stops Kueue. Its CRDs stay installed. Delete all Kueue objects
// first, because nothing removes their finalizers afterward.
func (c *Cluster) RemoveKueue(ctx context.Context) error {
	client, configurations, err := c.kueueWebhooks(nil)
	if err != nil {
		return err
	}
	for _, configuration := range configurations {
		err := client.Resource(webhookResource(configuration)).Delete(ctx, configuration.GetName(), metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("failed to remove the Kueue webhooks: %w", err)
		}
	}
	if err := c.StopComponent(Kueue); err != nil {
		return err
	}
	c.opts.Kueue = false
	return c.waitForKueueWebhooksRemoved(ctx)
}

// waitForKueueWebhooksRemoved waits until the API server stops calling Kueue's webhooks and accepts Jobs again.
func (c *Cluster) waitForKueueWebhooksRemoved(ctx context.Context) error {
	client, err := kubernetes.NewForConfig(c.RESTConfig())
	if err != nil {
		return err
	}
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "webhook-probe"}, Spec: batchv1.JobSpec{Template: corev1.PodTemplateSpec{
		Spec: corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "c", Image: "none"}}},
	}}}
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("timed out after one minute"))
	defer cancel()
	var last error
	err = poll(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, last = client.BatchV1().Jobs(metav1.NamespaceDefault).Create(ctx, job, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("failed to remove the Kueue webhooks: %w (last error: %v)", err, last)
	}
	return nil
}
