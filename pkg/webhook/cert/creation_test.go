package cert

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	certutil "k8s.io/client-go/util/cert"
)

func TestCACreationTime(t *testing.T) {
	t.Run("changes only when the CA is replaced", func(t *testing.T) {
		runWithFixture(t, func(f *fixture) {
			created := time.Now()
			first := f.start(f.config())
			sleep(time.Minute)
			for _, m := range []*Manager{first, f.start(f.config())} {
				if got := m.CACreationTime(); !got.Equal(created) {
					f.Errorf("CACreationTime() = %v, want %v", got, created)
				}
			}

			deleted := time.Now()
			f.must(f.client.CoreV1().Secrets(secretName.Namespace).Delete(f.Context(), secretName.Name, metav1.DeleteOptions{}))
			sleep(time.Minute)
			if got := first.CACreationTime(); got.Before(deleted) || got.After(time.Now()) {
				f.Errorf("CACreationTime() = %v during CA rotation, want a time within a minute after %v", got, deleted)
			}
		})
	})

	t.Run("equals NotBefore for a user-provided CA", func(t *testing.T) {
		runWithFixture(t, func(f *fixture) {
			config := f.config()
			config.Dir = f.TempDir()
			chain, err := certutil.ParseCertsPEM(f.writeFiles(config.Dir, webhookHost, progressHost))
			f.must(err)
			if got, want := f.start(config).CACreationTime(), chain[1].NotBefore; !got.Equal(want) {
				f.Errorf("CACreationTime() = %v, want %v", got, want)
			}
		})
	})
}
