package delegating

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history/auth"
	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
)

// testCA signs proxy client certificates.
type testCA struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) *testCA {
	t.Helper()
	a := &testCA{}
	a.certificate, a.key = a.sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "test-ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	return a
}

func (a *testCA) sign(t *testing.T, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber, template.NotBefore, template.NotAfter = big.NewInt(1), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, signer := template, key
	if a.certificate != nil {
		parent, signer = a.certificate, a.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return certificate, key
}

func TestAuthenticateRequestHeader(t *testing.T) {
	trusted, untrusted := newTestCA(t), newTestCA(t)
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: trusted.certificate.Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	// Request header authentication does not need the API server.
	authorizer, err := New(t.Context(), &rest.Config{Host: "https://127.0.0.1:1"}, FrontProxy{
		CAFile: caFile, Names: []string{"front"}, UserHeader: "X-Remote-User", GroupHeader: "X-Remote-Group",
	})
	if err != nil {
		t.Fatal(err)
	}
	cert := func(commonName string, usage x509.ExtKeyUsage) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, ExtKeyUsage: []x509.ExtKeyUsage{usage}}
	}
	for name, c := range map[string]struct {
		ca                *testCA
		template          *x509.Certificate
		wantAuthenticated bool
	}{
		"valid certificate":  {ca: trusted, template: cert("front", x509.ExtKeyUsageClientAuth), wantAuthenticated: true},
		"no certificate":     {},
		"untrusted CA":       {ca: untrusted, template: cert("front", x509.ExtKeyUsageClientAuth)},
		"wrong common name":  {ca: trusted, template: cert("back", x509.ExtKeyUsageClientAuth)},
		"server certificate": {ca: trusted, template: cert("front", x509.ExtKeyUsageServerAuth)},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "https://history/", nil)
			r.Header.Set("X-Remote-User", "ann")
			r.Header.Add("X-Remote-Group", "ml")
			r.Header.Add("X-Remote-Group", "ops")
			r.TLS = &tls.ConnectionState{}
			if c.ca != nil {
				certificate, _ := c.ca.sign(t, c.template)
				r.TLS.PeerCertificates = []*x509.Certificate{certificate}
			}
			user, err := authorizer.Authenticate(r)
			if !c.wantAuthenticated {
				if !errors.Is(err, auth.ErrUnauthenticated) {
					t.Errorf("Authenticate() = %+v, %v; want ErrUnauthenticated", user, err)
				}
				return
			}
			if err != nil || user.Name != "ann" || !slices.Equal(user.Groups, []string{"ml", "ops", "system:authenticated"}) {
				t.Errorf("Authenticate() = %+v, %v; want user ann in groups ml, ops and system:authenticated", user, err)
			}
		})
	}
}
