package certificate

import (
	"bytes"
	"crypto/tls"
	"strings"
	"testing"
	"time"
)

// served is the certificate that a client would get.
func served(t *testing.T, l *LongLived) *tls.Certificate {
	t.Helper()
	certificate, err := l.GetCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	return certificate
}

// Training code reads the authorities at its start and never again.
func TestWhoHasReadTheAuthoritiesOnceIsServedForAThirdOfALifeAtLeast(t *testing.T) {
	w := newWorld(t, mutatingConfiguration(), validatingConfiguration())
	k := w.keeper()
	k.LongLived = &LongLived{Name: name}
	type client struct {
		since       time.Time
		authorities []byte
	}
	var clients []client
	rotations := map[string]bool{}
	const reconcile = 3 * 24 * time.Hour // all that matters here happens in weeks
	for range 70 {
		w.steps(k)
		now := w.clock.Now()
		clients = append(clients, client{now, []byte(k.LongLived.Authorities())})
		certificate := served(t, k.LongLived)
		rotations[certificate.Leaf.SerialNumber.String()] = true
		pair := &Pair{certificate: *certificate}
		for _, c := range clients {
			if age := now.Sub(c.since); age < lifetime/3-reconcile && !pair.trustedBy(c.authorities, now) {
				t.Fatalf("%v: who has read the authorities %v ago does not trust the certificate", now, age)
			}
		}
		w.clock.Step(reconcile)
	}
	if len(rotations) < 3 {
		t.Errorf("%d certificates were served, want some rotations", len(rotations))
	}
}

func TestACertificateForOtherNamesIsNotForClientsThatStay(t *testing.T) {
	first := made(t, nil, epoch, name)
	second := made(t, first, epoch, name, "progress.ns.svc")
	reported := 0
	l := &LongLived{Name: "progress.ns.svc", Changed: func() { reported++ }}
	if _, err := l.GetCertificate(nil); err == nil || l.Authorities() != "" {
		t.Error("there is a certificate before the first")
	}
	l.follow(epoch, lifetime, first.Authorities, first.Current, first.Previous)
	if _, err := l.GetCertificate(nil); err == nil || reported != 0 {
		t.Error("a certificate for another name is served")
	}
	for range 2 {
		l.follow(epoch, lifetime, second.Authorities, second.Current, second.Previous)
	}
	if got := served(t, l); !bytes.Equal(got.Leaf.Raw, second.Current.leaf().Raw) || l.Authorities() != string(second.Authorities) {
		t.Error("not the certificate that is for the name")
	}
	if reported != 1 {
		t.Errorf("new authorities were reported %d times, want once", reported)
	}
	l.follow(epoch.Add(2*lifetime), lifetime, second.Authorities, second.Current, second.Previous)
	served(t, l) // what there is
}

func TestFilesForClientsThatStayNeedTheNameAndTheAuthority(t *testing.T) {
	w := newWorld(t, mutatingConfiguration(), validatingConfiguration())
	dir, stored := t.TempDir(), made(t, nil, epoch, name)
	files := filesOf(stored)
	config := FilesConfig{
		Configurations: Configurations{Client: w.client.AdmissionregistrationV1(), Name: configurationName},
		Dir:            dir, Names: []string{name}, Holder: &Holder{}, Clock: w.clock, LongLived: &LongLived{Name: name},
	}
	write(t, dir, map[string][]byte{"tls.crt": files["tls.crt"], "tls.key": files["tls.key"]})
	if _, err := NewFiles(config); err == nil || !strings.Contains(err.Error(), "ca.crt") {
		t.Errorf("without ca.crt: %v", err)
	}
	write(t, dir, files)
	if _, err := NewFiles(config); err != nil || config.LongLived.Authorities() != string(stored.Authorities) {
		t.Errorf("%v, %q", err, config.LongLived.Authorities())
	}
	config.LongLived = &LongLived{Name: "progress.ns.svc"}
	if _, err := NewFiles(config); err == nil || !strings.Contains(err.Error(), "progress.ns.svc") {
		t.Errorf("with a certificate for another name: %v", err)
	}
}
