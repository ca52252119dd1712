package harness

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// APIProxy stands between a client and the API server. What becomes of a request is up to
// a RoundTripper.
type APIProxy struct {
	server *httptest.Server
}

// NewAPIProxy listens at a free loopback address until the test ends. The RoundTripper that
// wrap returns may pass requests on to the one it is given; where it returns an error, the
// client's request is cut off without an answer.
func NewAPIProxy(t *testing.T, api *rest.Config, wrap func(http.RoundTripper) http.RoundTripper) *APIProxy {
	t.Helper()
	target, err := url.Parse(api.Host)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := rest.TransportFor(rest.AnonymousClientConfig(api)) // requests bring their own credentials
	if err != nil {
		t.Fatal(err)
	}
	p := &APIProxy{server: httptest.NewUnstartedServer(&httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport:     wrap(transport),
		FlushInterval: -1, // watches have no end to wait for
		ErrorHandler:  func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:      log.New(io.Discard, "", 0), // of clients that went away
	})}
	p.server.Config.ErrorLog = log.New(io.Discard, "", 0) // of clients killed in a handshake
	p.server.EnableHTTP2 = true
	p.server.StartTLS() // client-go sends no token without
	t.Cleanup(func() {
		p.server.CloseClientConnections()
		p.server.Close()
	})
	return p
}

// Kubeconfig writes one like that of a file, but through the proxy.
func (p *APIProxy) Kubeconfig(t *testing.T, like string) string {
	t.Helper()
	config, err := clientcmd.LoadFromFile(like)
	if err != nil {
		t.Fatal(err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.server.Certificate().Raw})
	for name := range config.Clusters {
		config.Clusters[name] = &clientcmdapi.Cluster{Server: p.server.URL, CertificateAuthorityData: ca}
	}
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := clientcmd.WriteToFile(*config, file); err != nil {
		t.Fatal(err)
	}
	return file
}

// Cut ends the connections there are, watches included.
func (p *APIProxy) Cut() { p.server.CloseClientConnections() }

// RoundTripperFunc is a function as a RoundTripper.
type RoundTripperFunc func(*http.Request) (*http.Response, error)

// RoundTrip calls the function.
func (f RoundTripperFunc) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }
