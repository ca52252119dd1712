package webhook

import (
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// The mutating webhook runs before schema validation, which would reject this quantity.
func TestDecodeHugeExponent(t *testing.T) {
	raw := `{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob","spec":{"trainer":{"resourcesPerNode":{"limits":{"cpu":"1e-99999"}}}}}`
	request := &admissionv1.AdmissionRequest{Object: runtime.RawExtension{Raw: []byte(raw)}}
	if _, _, err := decodeTrainJobs(request); err == nil || !strings.Contains(err.Error(), "exponent") {
		t.Errorf("got error %v, want an exponent limit error", err)
	}
}
