package trainjob

import (
	"strings"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// CustomChecks returns the names of the init containers that the annotations of a pod declare as
// preflight checks.
func CustomChecks(annotations map[string]string) []string {
	return strings.Fields(strings.ReplaceAll(annotations[trainer.AnnotationPreflightChecks], ",", " "))
}
