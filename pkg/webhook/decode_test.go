package webhook

import (
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// A mutating review comes before the schema, which refuses such a quantity.
func TestAQuantityWithAHugeExponentIsNotParsed(t *testing.T) {
	raw := `{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob","spec":{"trainer":{"resourcesPerNode":{"limits":{"cpu":"1e-99999"}}}}}`
	if _, err := decode[trainer.TrainJob]([]byte(raw)); err == nil || !strings.Contains(err.Error(), "exponent") {
		t.Errorf("error %v, want one about the exponent", err)
	}
}
