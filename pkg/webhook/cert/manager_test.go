package cert

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	certutil "k8s.io/client-go/util/cert"

	"github.com/trainjob/controller/pkg/metrics"
	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
)

const (
	configName   = "controller"
	webhookHost  = "webhook.system.svc"
	progressHost = "progress.system.svc"
	lifetime     = 10 * time.Minute
)

var (
	secretName   = types.NamespacedName{Namespace: "system", Name: "ca"}
	clientConfig = admissionregistrationv1.WebhookClientConfig{
		Service: &admissionregistrationv1.ServiceReference{Namespace: "system", Name: "webhook"},
	}
)

func TestMain(m *testing.M) {
	// The default handlers rate-limit informer errors using the real clock, which is decades ahead of
	// the fake clock in a synctest bubble.
	utilruntime.ErrorHandlers = nil
	m.Run()
}

// fixture runs managers against a fake API server, in the virtual time of a synctest bubble.
type fixture struct {
	*testing.T
	client *fake.Clientset
	down   atomic.Bool
}

func runWithFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, client: fake.NewSimpleClientset(
			&admissionregistrationv1.MutatingWebhookConfiguration{
				ObjectMeta: metav1.ObjectMeta{Name: configName},
				Webhooks:   []admissionregistrationv1.MutatingWebhook{{Name: "mutate", ClientConfig: clientConfig}},
			},
			&admissionregistrationv1.ValidatingWebhookConfiguration{
				ObjectMeta: metav1.ObjectMeta{Name: configName},
				Webhooks: []admissionregistrationv1.ValidatingWebhook{
					{Name: "validate-a", ClientConfig: clientConfig},
					{Name: "validate-b", ClientConfig: clientConfig},
				},
			},
		)}
		f.client.PrependReactor("*", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			return f.down.Load(), nil, errors.New("connection refused")
		})
		test(f)
	})
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) config() Config {
	return Config{
		Client:            f.client,
		ConfigurationName: configName,
		Secret:            secretName,
		Hosts:             []string{webhookHost},
		Lifetime:          lifetime,
		ProgressHost:      progressHost,
		Metrics:           metrics.NewWebhook(),
	}
}

func (f *fixture) start(config Config) *Manager {
	f.Helper()
	m, err := NewManager(f.Context(), config)
	f.must(err)
	var wg sync.WaitGroup
	wg.Go(func() { m.Run(f.Context()) })
	f.Cleanup(wg.Wait)
	synctest.Wait()
	return m
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) secret() *corev1.Secret {
	f.Helper()
	secret, err := f.client.CoreV1().Secrets(secretName.Namespace).Get(f.Context(), secretName.Name, metav1.GetOptions{})
	f.must(err)
	return secret
}

func (f *fixture) webhooks() []webhook {
	f.Helper()
	configs, err := (&Manager{Config: f.config()}).getConfigurations(f.Context())
	f.must(err)
	return append(configs[0].webhooks, configs[1].webhooks...)
}

func (f *fixture) setBundle(bundle []byte) {
	f.Helper()
	m := &Manager{Config: f.config()}
	configs, err := m.getConfigurations(f.Context())
	f.must(err)
	for _, config := range configs {
		f.must(m.injectBundle(f.Context(), config, bundle))
	}
}

func (f *fixture) servingCertificate(m *Manager) *tls.Certificate {
	f.Helper()
	cert, err := m.GetCertificate(nil)
	f.must(err)
	return cert
}

// expectTrusted checks every few seconds that the replicas are ready, and that their certificates
// are accepted by an API server with either the current or a stale CA bundle. It returns the number
// of certificates observed.
func (f *fixture) expectTrusted(d time.Duration, replicas ...*Manager) int {
	f.Helper()
	seen := map[string]bool{}
	lagging := f.webhooks()
	for end := time.Now().Add(d); time.Now().Before(end); sleep(propagationDelay / 2) {
		current := f.webhooks()
		for _, m := range replicas {
			f.must(m.Check(nil))
			seen[f.servingCertificate(m).Leaf.SerialNumber.String()] = true
			f.must(current[0].verify(f.servingCertificate(m)))
			f.must(lagging[2].verify(f.servingCertificate(m)))
		}
		lagging = current
	}
	return len(seen)
}

func (f *fixture) expectNotReady(m *Manager, want string) {
	f.Helper()
	if err := m.Check(nil); err == nil || !strings.Contains(err.Error(), want) {
		f.Errorf("Check() = %v, want an error containing %q", err, want)
	}
}

func TestRotation(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		a, b := f.start(f.config()), f.start(f.config())
		bundle := a.CABundle()
		if bundle == "" || bundle != b.CABundle() || bundle != string(f.secret().Data[corev1.TLSCertKey]) {
			f.Fatal("expected both replicas to use the CA in the Secret")
		}
		<-a.CABundleChanged()
		sleep(time.Second)
		f.client.ClearActions()
		sleep(lifetime / 2)
		if actions := f.client.Actions(); len(actions) > 0 {
			f.Errorf("unexpected requests from idle replicas: %v", actions)
		}

		if got := f.expectTrusted(lifetime, a, b); got != 6 {
			f.Errorf("got %d serving certificates, want 3 for each replica", got)
		}
		for _, action := range f.client.Actions() {
			if action.GetVerb() != "get" {
				f.Errorf("unexpected write during rotation: %v", action)
			}
		}
		if len(a.CABundleChanged()) > 0 {
			f.Error("unexpected CA bundle change during rotation")
		}
		// A training pod that read the CA bundle before the rotation must still be able to connect.
		pod := admissionregistrationv1.WebhookClientConfig{URL: new("https://" + progressHost), CABundle: []byte(bundle)}
		f.must(webhook{client: pod}.verify(f.servingCertificate(b)))
	})
}

func TestCAReplacement(t *testing.T) {
	update := func(f *fixture, data map[string][]byte) {
		secret := f.secret()
		secret.Data = data
		_, err := f.client.CoreV1().Secrets(secretName.Namespace).Update(f.Context(), secret, metav1.UpdateOptions{})
		f.must(err)
	}
	for name, breakSecret := range map[string]func(*fixture){
		"deleted": func(f *fixture) {
			f.must(f.client.CoreV1().Secrets(secretName.Namespace).Delete(f.Context(), secretName.Name, metav1.DeleteOptions{}))
		},
		"empty": func(f *fixture) { update(f, nil) },
		"not a CA": func(f *fixture) {
			cert, key, err := certutil.GenerateSelfSignedCertKeyWithOptions(certutil.SelfSignedCertKeyOptions{Host: webhookHost, MaxAge: 2 * MaxLifetime})
			f.must(err)
			update(f, map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: key})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithFixture(t, func(f *fixture) {
				a := f.start(f.config())
				sleep(3 * time.Second)
				b := f.start(f.config())
				old := f.secret().Data[corev1.TLSCertKey]
				<-b.CABundleChanged()

				breakSecret(f)
				f.expectTrusted(time.Minute, a, b)
				current := f.secret().Data[corev1.TLSCertKey]
				if bytes.Equal(current, old) || b.CABundle() != string(current)+string(old) || len(b.CABundleChanged()) == 0 {
					f.Fatalf("expected a change notification and a bundle with the new and old CAs, got:\n%s", b.CABundle())
				}

				sleep(caOverlap - 2*time.Minute)
				f.expectTrusted(2*time.Minute, a, b)
				for _, w := range f.webhooks() {
					if !bytes.Equal(w.client.CABundle, current) {
						f.Errorf("expected the caBundle of %s to contain only the new CA", w.name)
					}
				}
			})
		})
	}
}

func TestExpiringCA(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		old, bundle, err := (&Manager{Config: f.config()}).syncSecret(f.Context(), time.Now())
		f.must(err)
		sleep(time.Until(old.Leaf.NotAfter) - MaxLifetime + time.Second)
		m := f.start(f.config())
		f.must(m.Check(nil))
		if got := m.CABundle(); got == string(bundle) || !strings.HasSuffix(got, string(bundle)) {
			f.Errorf("expected a bundle with the new and expiring CAs, got:\n%s", got)
		}
	})
}

// A replica whose CA was dropped from the bundle must switch to the new CA without waiting for
// propagationDelay.
func TestCAReplacementByNewReplica(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		old := f.start(f.config())
		f.must(f.client.CoreV1().Secrets(secretName.Namespace).Delete(f.Context(), secretName.Name, metav1.DeleteOptions{}))
		f.start(f.config())
		sleep(checkPeriod)
		f.expectTrusted(time.Minute, old)
	})
}

func TestCABundleIsRestored(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		m := f.start(f.config())
		f.setBundle([]byte("garbage"))
		sleep(checkPeriod)
		for _, w := range f.webhooks() {
			f.must(w.verify(f.servingCertificate(m)))
		}
	})
}

func TestAPIServerOutage(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		f.down.Store(true)
		m := f.start(f.config())
		f.expectNotReady(m, "connection refused")

		f.down.Store(false)
		sleep(time.Second)
		f.must(m.Check(nil))

		f.down.Store(true)
		sleep(2 * lifetime)
		f.must(m.Check(nil))
	})
}

func TestNotReady(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		config := f.config()
		config.Hosts = []string{"webhook.elsewhere.svc"}
		f.expectNotReady(f.start(config), "not "+webhookHost)

		m := f.start(f.config())
		api := f.client.AdmissionregistrationV1()
		f.must(api.MutatingWebhookConfigurations().Delete(f.Context(), configName, metav1.DeleteOptions{}))
		sleep(checkPeriod)
		f.must(m.Check(nil)) // The remaining configuration must still be served.
		f.must(api.ValidatingWebhookConfigurations().Delete(f.Context(), configName, metav1.DeleteOptions{}))
		sleep(checkPeriod)
		f.expectNotReady(m, `webhook configurations "controller" not found`)
	})
}

// writeFiles writes a new certificate for the hosts and returns its chain, which is also used as
// the CA bundle.
func (f *fixture) writeFiles(dir string, hosts ...string) []byte {
	f.Helper()
	cert, key, err := certutil.GenerateSelfSignedCertKey(hosts[0], nil, hosts[1:])
	f.must(err)
	for name, data := range map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: key, bundleKey: cert} {
		f.must(os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	return cert
}

func TestCertificateFromFiles(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		config := f.config()
		config.Dir = f.TempDir()
		f.setBundle(f.writeFiles(config.Dir, webhookHost, progressHost))
		m := f.start(config)
		f.must(m.Check(nil))

		f.must(os.WriteFile(filepath.Join(config.Dir, corev1.TLSPrivateKeyKey), []byte("partial"), 0o600))
		f.expectTrusted(time.Minute, m)

		bundle := f.writeFiles(config.Dir, webhookHost, progressHost)
		sleep(checkPeriod)
		f.expectNotReady(m, "unknown authority") // The manager does not inject this bundle.
		if m.CABundle() != string(bundle) {
			f.Error("expected ca.crt to be reloaded")
		}
		f.setBundle(bundle)
		sleep(checkPeriod)
		f.must(m.Check(nil))
		for _, action := range f.client.Actions() {
			if action.GetResource().Resource == "secrets" {
				f.Errorf("unexpected request: %v", action)
			}
		}
	})
}

func TestInvalidCertificateFiles(t *testing.T) {
	for want, prepare := range map[string]func(f *fixture, dir string){
		"load tls.crt and tls.key":       func(*fixture, string) {},
		"also be valid for the progress": func(f *fixture, dir string) { f.writeFiles(dir, webhookHost) },
		"ca.crt: no such file or directory": func(f *fixture, dir string) {
			f.writeFiles(dir, webhookHost, progressHost)
			f.must(os.Remove(filepath.Join(dir, bundleKey)))
		},
	} {
		runWithFixture(t, func(f *fixture) {
			config := f.config()
			config.Dir = f.TempDir()
			prepare(f, config.Dir)
			if _, err := NewManager(context.Background(), config); err == nil || !strings.Contains(err.Error(), want) {
				f.Errorf("NewManager() = %v, want an error containing %q", err, want)
			}
		})
	}
}
