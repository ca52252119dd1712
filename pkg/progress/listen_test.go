package progress

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	certutil "k8s.io/client-go/util/cert"

	"github.com/trainjob/controller/pkg/trainjob"
)

// bare is a Server that knows no job.
func bare(t *testing.T) *Server {
	t.Helper()
	w := newWorld(t)
	t.Cleanup(func() {
		w.stop()
		<-w.stopped
	})
	return w.server
}

func TestAListenerAnswersOverTLSUntilItIsStopped(t *testing.T) {
	cert, key, err := certutil.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	server := bare(t)
	listener, err := server.Listen(t.Context(), "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := server.Listen(t.Context(), listener.Address(), &tls.Config{}); err == nil {
		t.Error("two listen at one address")
	}
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authorities}}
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
	if err != nil || response.StatusCode != http.StatusForbidden || !bytes.Contains(body, []byte("no bearer token")) {
		t.Errorf("%s %s, %v, want 403", response.Status, body, err)
	}
	listener.Stop(t.Context())
	if response, err := post(); err == nil {
		response.Body.Close()
		t.Error("it answers after it was stopped")
	}
	// The server reports a closed connection from that one's goroutine, a moment later.
	allClosed := func(context.Context) (bool, error) { return listener.open.Load() == 0, nil }
	if err := wait.PollUntilContextTimeout(t.Context(), time.Millisecond, 30*time.Second, true, allClosed); err != nil {
		t.Fatalf("%d connections are still open", listener.open.Load())
	}
}

func TestOpenConnectionsAreCounted(t *testing.T) {
	l := &Listener{}
	l.count(http.StateNew)
	l.count(http.StateActive)
	if got := l.count(http.StateIdle); got != 1 {
		t.Errorf("%d connections are open, want 1", got)
	}
	if got := l.count(http.StateClosed); got != 0 {
		t.Errorf("%d connections are open, want none", got)
	}
}
