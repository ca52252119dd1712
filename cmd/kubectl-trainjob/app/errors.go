package app

import (
	"errors"
	"fmt"
	"net"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/trainjob/controller/pkg/apierror"
)

// inWords is what the user reads of an error: the answers of the API server that users meet
// do not say what helps.
func inWords(err error) string {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return fmt.Sprintf("%v; check that the server runs and that this is its address: kubectl config view --minify shows the cluster's", err)
	}
	answer, isAnswer := errors.AsType[*apierrors.StatusError](err)
	switch meaning := apierror.Of(err); {
	case !isAnswer:
	case meaning == apierror.MissingKind:
		return fmt.Sprintf("the cluster does not know what was asked for: %v; install the controller's CRDs, or choose another cluster with --context", err)
	case meaning == apierror.Gone && answer.ErrStatus.Details != nil && answer.ErrStatus.Details.Kind == "trainjobs":
		return fmt.Sprintf("there is no TrainJob %q in this namespace: choose another one with -n; kubectl get tj -A lists all jobs", answer.ErrStatus.Details.Name)
	case meaning == apierror.Gone:
		return fmt.Sprintf("%v: create it, or correct the name", err)
	case apierrors.IsAlreadyExists(err):
		return fmt.Sprintf("%v: choose another name with --name", err)
	case apierrors.IsForbidden(err):
		return fmt.Sprintf("you lack the right: %v; ask your admin for it", err)
	}
	return err.Error()
}
