package access

import (
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
)

// Proxy is a front proxy that has found out who its users are, as kube-apiserver knows them.
type Proxy struct {
	// Roots have signed the proxy's certificate.
	Roots *x509.CertPool
	// Names that the certificate may have; none is any.
	Names []string
	// UserHeader and GroupHeader say who the user is.
	UserHeader, GroupHeader string
}

// user is whom the proxy speaks for. The headers of anybody else say nothing: nil.
func (p *Proxy) user(r *http.Request, now time.Time) *User {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return nil
	}
	between := x509.NewCertPool()
	for _, certificate := range r.TLS.PeerCertificates[1:] {
		between.AddCert(certificate)
	}
	shown := r.TLS.PeerCertificates[0]
	if _, err := shown.Verify(x509.VerifyOptions{
		Roots: p.Roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}); err != nil {
		return nil
	}
	name := r.Header.Get(p.UserHeader)
	if name == "" || (len(p.Names) > 0 && !slices.Contains(p.Names, shown.Subject.CommonName)) {
		return nil
	}
	return &User{UserInfo: authenticationv1.UserInfo{Username: name, Groups: append(slices.Clone(r.Header.Values(p.GroupHeader)), "system:authenticated")}, known: true}
}

// local says whether a request comes from this machine and asks for this machine. A page from
// elsewhere that has its own name lead here has that name in its requests.
func local(r *http.Request) bool {
	if forwarded := r.Header.Get("X-Forwarded-For") + r.Header.Get("Forwarded"); forwarded != "" {
		return false // a proxy on this machine, for somebody
	}
	return Loopback(r.RemoteAddr) && Loopback(r.Host)
}

// Loopback says whether an address, with or without port, is this machine's own.
func Loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}
