package certificate

import (
	"bytes"
	"crypto/tls"
	"sync/atomic"
	"time"
)

// LongLived is for clients that read once whom to trust and then stay for weeks, as training
// code does. API servers learn of a new certificate within seconds; these are served the
// oldest one that is still valid, so that whoever has read the authorities since a rotation,
// or up to a third of a certificate's life before it expires, is not shut out.
type LongLived struct {
	// Name by which these clients come. A certificate that is not for it is not served.
	Name string
	// Changed, if set, is called when the authorities change.
	Changed func()

	given atomic.Pointer[given]
}

// given is what clients get: a certificate, and whom to trust.
type given struct {
	pair        *Pair
	authorities []byte
}

// GetCertificate is made for tls.Config.
func (l *LongLived) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if given := l.given.Load(); given != nil {
		return &given.pair.certificate, nil
	}
	return nil, errNone
}

// Authorities are those to trust, in PEM; none before there is a certificate.
func (l *LongLived) Authorities() string {
	if given := l.given.Load(); given != nil {
		return string(given.authorities)
	}
	return ""
}

// follow chooses anew, after a look at what is stored. The first of the pairs is the newest.
// Without any that will do, what is served is served on. Only one goroutine calls it.
func (l *LongLived) follow(now time.Time, lifetime time.Duration, authorities []byte, pairs ...*Pair) {
	if l == nil || len(authorities) == 0 {
		return
	}
	before := l.given.Load()
	var chosen *Pair
	for _, pair := range pairs {
		// Clocks differ, and the one that is chosen has to do until the next look.
		soon := now.Add(lifetime / 60)
		if pair.usable(now) && (chosen == nil || pair.usable(soon)) && len(pair.missing([]string{l.Name})) == 0 && pair.trustedBy(authorities, now) {
			chosen = pair
		}
	}
	if chosen == nil {
		return
	}
	l.given.Store(&given{chosen, authorities})
	if l.Changed != nil && (before == nil || !bytes.Equal(before.authorities, authorities)) {
		l.Changed()
	}
}
