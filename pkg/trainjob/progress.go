package trainjob

import (
	"fmt"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// ProgressAudience is what a token must have been issued for to report the progress of a
// job.
func ProgressAudience(namespace, name string) string {
	return fmt.Sprintf("%s/namespaces/%s/trainjobs/%s/status", trainer.SchemeGroupVersion, namespace, name)
}

// ProgressPath is where, on a progress server, the progress of a job is reported.
func ProgressPath(namespace, name string) string {
	return "/apis/" + ProgressAudience(namespace, name)
}
