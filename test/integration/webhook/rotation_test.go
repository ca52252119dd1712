package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/cmd/trainjob-controller/app"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

var (
	numCreates             = harness.ShortOrLong(64, 200)
	createsPerCertLifetime = numCreates * 5 / 8
	certLifetime           = harness.ShortOrLong(20*time.Second, 125*time.Second)
)

// envRunReplica makes the test binary call runReplica instead of running the tests.
const envRunReplica = "TRAINJOB_TEST_RUN_REPLICA"

// runReplica runs the controller with certificates that expire after certLifetime, and returns the exit code.
func runReplica() int {
	options := app.NewOptions()
	options.Webhook.CertLifetime = certLifetime
	for _, section := range options.Flags().FlagSets {
		pflag.CommandLine.AddFlagSet(section)
	}
	pflag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	if err := app.Run(ctx, options); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// startReplica starts an additional controller with webhooks and returns it with its webhook address.
func startReplica(t *testing.T, binary, name string, flags ...string) (*harness.Controller, string) {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	flags = append(webhookFlags(address), flags...)
	c, err := harness.StartController(t.Context(), binary, env.ControllerKubeconfig(), filepath.Join(t.TempDir(), name+".log"), flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
		if problems, err := harness.LogErrors(c.LogFile); err != nil || len(problems) > 0 {
			t.Errorf("replica %s logged errors %v (read error: %v), want none", name, problems, err)
		}
	})
	return c, address
}

// setBackends points the proxy at the given servers and closes its existing connections.
func setBackends(t *testing.T, addresses ...string) {
	t.Helper()
	proxy.SetBackends(addresses...)
	proxy.CloseConnections()
}

func getCABundle(ctx context.Context) ([]byte, error) {
	found, err := env.Core.AdmissionregistrationV1().ValidatingWebhookConfigurations().Get(ctx, harness.WebhookName, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return found.Webhooks[0].ClientConfig.CABundle, nil
}

// getCertificateSerial verifies the certificate at address against bundle and returns its serial number.
func getCertificateSerial(ctx context.Context, address string, bundle []byte) (string, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	dialer := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: "127.0.0.1"}}
	connection, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer connection.Close()
	return connection.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

// certProber repeatedly connects to servers, like a client that never reloads its CA bundle.
type certProber struct {
	// trusted is the CA bundle from before the first rotation.
	trusted []byte

	mu      sync.Mutex
	serials map[string]map[string]bool // by address
	errs    []error
}

func (w *certProber) run(ctx context.Context, addresses []string) {
	for ctx.Err() == nil {
		for _, address := range addresses {
			serial, err := getCertificateSerial(ctx, address, w.trusted)
			w.mu.Lock()
			switch {
			case err == nil:
				if w.serials[address] == nil {
					w.serials[address] = map[string]bool{}
				}
				w.serials[address][serial] = true
			case ctx.Err() == nil:
				w.errs = append(w.errs, fmt.Errorf("%s: %w", address, err))
			}
			w.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// All TrainJob create requests must succeed while two webhook replicas each rotate their certificate twice.
func TestCertificateRotation(t *testing.T) {
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	stopWebhookServer(t)
	before, err := getCABundle(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	interval := certLifetime / time.Duration(createsPerCertLifetime)
	binary, err := os.Executable()
	harness.Must(t, err)
	t.Setenv(envRunReplica, "1")
	originalBackends := proxy.Backends()
	t.Cleanup(func() { setBackends(t, originalBackends...) })
	_, first := startReplica(t, binary, "first", "--leader-elect=true")
	_, second := startReplica(t, binary, "second", "--leader-elect=true")
	setBackends(t, first, second)
	if err := env.WaitForWebhooks(t.Context()); err != nil {
		t.Fatal(err)
	}

	probeCtx, stop := context.WithCancel(t.Context())
	prober := &certProber{trusted: before, serials: map[string]map[string]bool{}}
	var running sync.WaitGroup
	running.Go(func() { prober.run(probeCtx, []string{first, second}) })
	for i := range numCreates {
		job := builders.TrainJob(fmt.Sprintf("job-%d", i), builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName), builders.Suspend(true))
		job.Namespace = namespace
		if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
			t.Errorf("failed to create TrainJob %d: %v", i, err)
		}
		// Make the API server reconnect, so that it verifies the current certificate.
		proxy.CloseConnections()
		<-time.After(interval)
	}
	stop()
	running.Wait()
	for _, err := range prober.errs {
		t.Error(err)
	}
	for _, address := range []string{first, second} {
		if n := len(prober.serials[address]); n < 3 {
			t.Errorf("got %d distinct certificates from %s, want at least 3", n, address)
		}
	}
	served := proxy.Served()
	if served[first] == 0 || served[second] == 0 {
		t.Errorf("got connection counts %v, want at least one per replica", served)
	}
	t.Logf("certificates by replica: %d, %d; connections: %v", len(prober.serials[first]), len(prober.serials[second]), served)
}
