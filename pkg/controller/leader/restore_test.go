package leader

import (
	"errors"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRestoreDetector(t *testing.T) {
	var restored bool
	detector := &restoreDetector{onRestore: func() { restored = true }}

	for _, step := range []struct {
		version string
		want    bool
	}{{"9", false}, {"10", false}, {"10", false}, {"9", true}} {
		// The API server is down during a restore, and client-go returns an empty Lease with the error.
		outage := errors.New("connection refused")
		if _, err := detector.check(&coordinationv1.Lease{}, outage); !errors.Is(err, outage) {
			t.Errorf("got error %v, want %v", err, outage)
		}

		_, err := detector.check(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{ResourceVersion: step.version}}, nil)
		if restored != step.want || errors.Is(err, ErrRestored) != step.want {
			t.Errorf("resourceVersion %s: got restored %t and error %v, want restored %t", step.version, restored, err, step.want)
		}
	}
}
