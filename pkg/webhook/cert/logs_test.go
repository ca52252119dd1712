package cert

import (
	"bytes"
	"crypto/tls"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	logsapi "k8s.io/component-base/logs/api/v1"
	logsjson "k8s.io/component-base/logs/json"
	"k8s.io/klog/v2"
)

func TestExpiryInJSONLogs(t *testing.T) {
	runWithFixture(t, func(f *fixture) {
		var log bytes.Buffer
		logger, _ := logsjson.Factory{}.Create(logsapi.LoggingConfiguration{}, logsapi.LoggingOptions{ErrorStream: &log})
		ctx := klog.NewContext(f.Context(), logger)

		m, err := NewManager(ctx, f.config())
		f.must(err)
		var wg sync.WaitGroup
		wg.Go(func() { m.Run(ctx) })
		f.Cleanup(wg.Wait)
		synctest.Wait()

		secret := f.secret()
		ca, err := tls.X509KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
		f.must(err)
		for message, expiry := range map[string]time.Time{
			"Stored the webhook CA":           ca.Leaf.NotAfter,
			"Using a new serving certificate": f.servingCertificate(m).Leaf.NotAfter,
		} {
			want := regexp.MustCompile(message + `.*"expires":"` + expiry.Format(time.RFC3339))
			if !want.Match(log.Bytes()) {
				f.Errorf("no line matches %s in the log:\n%s", want, &log)
			}
		}
	})
}
