package progress

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"k8s.io/apimachinery/pkg/util/wait"
	certutil "k8s.io/client-go/util/cert"
	componentmetrics "k8s.io/component-base/metrics"

	"github.com/trainjob/controller/pkg/trainjob"
)

// newEmptyServer returns a Server without any TrainJobs.
func newEmptyServer(t *testing.T) *Server {
	t.Helper()
	f := newFixture(t)
	t.Cleanup(func() {
		f.stop()
		<-f.stopped
	})
	return f.server
}

func TestListen(t *testing.T) {
	cert, key, err := certutil.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	server := newEmptyServer(t)
	registry := componentmetrics.NewKubeRegistry()
	if err := server.metrics.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	waitForConnections := func(want float64) {
		t.Helper()
		err := wait.PollUntilContextTimeout(t.Context(), time.Millisecond, 30*time.Second, true, func(context.Context) (bool, error) {
			families, err := registry.Gather()
			return slices.ContainsFunc(families, func(f *dto.MetricFamily) bool {
				return f.GetName() == "trainjob_controller_progress_connections" && f.GetMetric()[0].GetGauge().GetValue() == want
			}), err
		})
		if err != nil {
			t.Fatalf("failed waiting for the connection gauge to reach %v: %v", want, err)
		}
	}
	listener, err := server.Listen(t.Context(), "127.0.0.1:0", func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &pair, nil })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := server.Listen(t.Context(), listener.Address(), nil); err == nil {
		t.Error("expected an error when listening on an address that is in use")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport}
	post := func() (*http.Response, error) {
		return client.Post("https://"+listener.Address()+trainjob.ProgressPath("ns", "a"), "application/json", strings.NewReader("{}"))
	}
	response, err := post()
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil || response.StatusCode != http.StatusForbidden || !bytes.Contains(body, []byte("missing bearer token")) {
		t.Errorf("got %s %s (error %v), want 403", response.Status, body, err)
	}
	waitForConnections(1)
	listener.Stop(t.Context())
	if response, err := post(); err == nil {
		response.Body.Close()
		t.Error("expected a request after Stop to fail")
	}
	waitForConnections(0)
}
