package webhook

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	certutil "k8s.io/client-go/util/cert"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// syncTimeout is the timeout for the controller to sync the webhook configurations.
const syncTimeout = time.Minute

// selfSignedCert returns a certificate for the loopback address, its key and its CA.
func selfSignedCert(t *testing.T) (cert, key, ca []byte) {
	t.Helper()
	cert, key, err := certutil.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, ca, found := bytes.Cut(cert, []byte("-----END CERTIFICATE-----\n"))
	if !found || len(ca) == 0 {
		t.Fatalf("failed to find a CA certificate in:\n%s", cert)
	}
	return cert, key, ca
}

// setCABundle sets the caBundle of all webhooks.
func setCABundle(t *testing.T, caBundle []byte) {
	t.Helper()
	hook := func(name string) map[string]any {
		return map[string]any{"name": name + ".trainer.kubeflow.org", "clientConfig": map[string]any{"caBundle": caBundle}}
	}
	patch := func(hooks ...any) []byte {
		data, err := json.Marshal(map[string]any{"webhooks": hooks})
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	api := env.Core.AdmissionregistrationV1()
	if _, err := api.MutatingWebhookConfigurations().Patch(t.Context(), harness.WebhookName, types.StrategicMergePatchType,
		patch(hook("mutate-trainjob")), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.ValidatingWebhookConfigurations().Patch(t.Context(), harness.WebhookName, types.StrategicMergePatchType,
		patch(hook("validate-trainjob"), hook("validate-runtime"), hook("warn-runtime")), metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

func waitForReady(t *testing.T, c *harness.Controller, ready bool, wantReason string) {
	t.Helper()
	harness.Eventually(t, syncTimeout, func() string {
		body, err := c.Get(t.Context(), "/readyz")
		switch {
		case ready && err != nil:
			return err.Error()
		case !ready && err == nil:
			return "expected the readiness check to fail, got: " + body
		case !ready && !strings.Contains(err.Error(), wantReason):
			return "unexpected readiness check error: " + err.Error()
		}
		return ""
	})
}

func TestNotReadyWithoutConfigurations(t *testing.T) {
	api := env.Core.AdmissionregistrationV1()
	if err := api.ValidatingWebhookConfigurations().Delete(t.Context(), harness.WebhookName, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := api.MutatingWebhookConfigurations().Delete(t.Context(), harness.WebhookName, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	waitForReady(t, env.Controller, false, `webhook configurations "trainjob-controller" not found`)
	if err := env.RegisterWebhooks(t.Context(), proxy.Address()); err != nil {
		t.Fatal(err)
	}
	if err := env.WaitForWebhooks(t.Context()); err != nil {
		t.Fatal(err)
	}
	waitForReady(t, env.Controller, true, "")
}

func TestSecretRecreation(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	const secret = "trainjob-controller-webhook-cert"
	secrets := env.Core.CoreV1().Secrets(harness.SystemNamespace)
	before, err := secrets.Get(t.Context(), secret, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := secrets.Delete(t.Context(), secret, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	job := 0
	harness.Eventually(t, syncTimeout, func() string {
		job++
		env.NewTrainJob(t, namespace, "job-"+string(rune('a'+job%26))+string(rune('a'+job/26)), builders.Suspend(true)) // Must be admitted.
		after, err := secrets.Get(t.Context(), secret, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if bytes.Equal(after.Data[corev1.TLSCertKey], before.Data[corev1.TLSCertKey]) {
			return "the certificate is unchanged"
		}
		known, err := getCABundle(t.Context())
		if err != nil || !bytes.Equal(known, after.Data["ca.crt"]) {
			return "the webhook configuration does not contain the new CA"
		}
		return ""
	})
}

// writeSecretVolume updates files as the kubelet does: it writes a new directory and then swaps a symlink.
func writeSecretVolume(t *testing.T, dir, version string, files map[string][]byte) {
	t.Helper()
	if err := os.Mkdir(filepath.Join(dir, version), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, version, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
		link := filepath.Join(dir, name)
		if _, err := os.Lstat(link); err != nil {
			if err := os.Symlink(filepath.Join("..data", name), link); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.Symlink(version, filepath.Join(dir, "..new")); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "..new"), filepath.Join(dir, "..data")); err != nil {
		t.Fatal(err)
	}
}

func TestCertificateFileReload(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	stopWebhookServer(t)
	originalBackends := proxy.Backends()
	t.Cleanup(func() { setBackends(t, originalBackends...) })
	cert, key, ca := selfSignedCert(t)
	nextCert, nextKey, nextCA := selfSignedCert(t)
	combinedCA := append(bytes.Clone(ca), nextCA...)
	setCABundle(t, combinedCA)
	dir := t.TempDir()
	writeSecretVolume(t, dir, "..one", map[string][]byte{"tls.crt": cert, "tls.key": key, "ca.crt": ca})
	c, address := startReplica(t, env.Binary, "files", "--webhook-cert-dir="+dir)
	setBackends(t, address)
	if err := env.WaitForWebhooks(t.Context()); err != nil {
		t.Fatal(err)
	}
	first, err := getCertificateSerial(t.Context(), address, ca)
	if err != nil {
		t.Fatal(err)
	}
	writeSecretVolume(t, dir, "..two", map[string][]byte{"tls.crt": nextCert, "tls.key": nextKey, "ca.crt": nextCA})
	harness.Eventually(t, syncTimeout, func() string {
		if serial, err := getCertificateSerial(t.Context(), address, combinedCA); err != nil || serial == first {
			return "the webhook server still serves the old certificate"
		}
		return ""
	})
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	if now, err := getCABundle(t.Context()); err != nil || !bytes.Equal(now, combinedCA) {
		t.Errorf("the controller changed the caBundle (error: %v)", err)
	}
	// The controller is not ready while the API server does not trust its certificate.
	setCABundle(t, ca)
	waitForReady(t, c, false, "certificate signed by unknown authority")
	setCABundle(t, combinedCA)
	waitForReady(t, c, true, "")
}
