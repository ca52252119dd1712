package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"k8s.io/utils/clock"
)

func TestWithoutAuthenticationOnlyThisMachineIsAnswered(t *testing.T) {
	guard := New(Config{Clock: clock.RealClock{}})
	for name, c := range map[string]struct {
		from, host, forwarded string
		answered              bool
	}{
		"this machine":                         {from: "127.0.0.1:4000", host: "127.0.0.1:8090", answered: true},
		"this machine by name":                 {from: "[::1]:4000", host: "localhost:8090", answered: true},
		"another machine":                      {from: "10.0.0.7:4000", host: "127.0.0.1:8090"},
		"a site that has its name lead here":   {from: "127.0.0.1:4000", host: "evil.example.com:8090"},
		"a proxy on this machine for somebody": {from: "127.0.0.1:4000", host: "127.0.0.1:8090", forwarded: "10.0.0.7"},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "http://"+c.host+"/", nil)
			r.RemoteAddr = c.from
			if c.forwarded != "" {
				r.Header.Set("X-Forwarded-For", c.forwarded)
			}
			user, err := guard.Identify(r)
			if !c.answered {
				if !errors.Is(err, ErrUnknown) {
					t.Errorf("answered as %+v (%v)", user, err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if all, err := guard.Among(t.Context(), user, []string{"a"}); all != nil || err != nil {
				t.Errorf("sees only %v (%v)", all, err)
			}
		})
	}
}

// authority signs certificates of proxies.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{}
	a.certificate, a.key = a.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

func (a *authority) sign(t *testing.T, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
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

func (a *authority) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.certificate)
	return pool
}

func TestOnlyAProxyWithItsCertificateSpeaksForOthers(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	guard := New(Config{Clock: clock.RealClock{}, Proxy: &Proxy{Roots: ours.pool(), Names: []string{"front"}, UserHeader: "X-Remote-User", GroupHeader: "X-Remote-Group"}})
	client := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	for name, c := range map[string]struct {
		by       *authority
		template *x509.Certificate
		believed bool
	}{
		"the proxy":                       {ours, &x509.Certificate{Subject: pkix.Name{CommonName: "front"}, ExtKeyUsage: client}, true},
		"no certificate":                  {nil, nil, false},
		"another authority's certificate": {theirs, &x509.Certificate{Subject: pkix.Name{CommonName: "front"}, ExtKeyUsage: client}, false},
		"another name":                    {ours, &x509.Certificate{Subject: pkix.Name{CommonName: "back"}, ExtKeyUsage: client}, false},
		"a server's certificate":          {ours, &x509.Certificate{Subject: pkix.Name{CommonName: "front"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "https://history/", nil)
			r.Header.Set("X-Remote-User", "ann")
			r.Header.Add("X-Remote-Group", "ml")
			r.Header.Add("X-Remote-Group", "ops")
			r.TLS = &tls.ConnectionState{}
			if c.by != nil {
				certificate, _ := c.by.sign(t, c.template)
				r.TLS.PeerCertificates = []*x509.Certificate{certificate}
			}
			user, err := guard.Identify(r)
			if !c.believed {
				if !errors.Is(err, ErrUnknown) {
					t.Errorf("believed: %+v (%v)", user, err)
				}
				return
			}
			if err != nil || user.Username != "ann" || !slices.Equal(user.Groups, []string{"ml", "ops", "system:authenticated"}) {
				t.Errorf("%+v (%v)", user, err)
			}
		})
	}
}
