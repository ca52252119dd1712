package app

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestErrorsOfTheAPIServerSayWhatHelps(t *testing.T) {
	jobs, runtimes := trainer.Resource("trainjobs"), trainer.Resource("trainingruntimes")
	for want, err := range map[string]error{
		`there is no TrainJob "c" in this namespace: choose another one with -n; kubectl get tj -A lists all jobs`:                 apierrors.NewNotFound(jobs, "c"),
		`TrainJob a: trainingruntimes.trainer.kubeflow.org "x" not found: create it, or correct the name`:                          fmt.Errorf("TrainJob a: %w", apierrors.NewNotFound(runtimes, "x")),
		`you lack the right: trainjobs.trainer.kubeflow.org "c" is forbidden: cannot patch; ask your admin for it`:                 apierrors.NewForbidden(jobs, "c", errors.New("cannot patch")),
		`trainjobs.trainer.kubeflow.org "c" already exists: choose another name with --name`:                                       apierrors.NewAlreadyExists(jobs, "c"),
		"dial: refused; check that the server runs and that this is its address: kubectl config view --minify shows the cluster's": &net.OpError{Op: "dial", Err: errors.New("refused")},
		"--output=x: give json or yaml": errors.New("--output=x: give json or yaml"),
		"the cluster does not know what was asked for: the server could not find the requested resource (get trainjobs.trainer.kubeflow.org c); " +
			"install the controller's CRDs, or choose another cluster with --context": apierrors.NewGenericServerResponse(http.StatusNotFound, "get", jobs, "c", "404 page not found", 0, true),
	} {
		if got := inWords(err); got != want {
			t.Errorf("it says\n%s\nwant\n%s", got, want)
		}
	}
}
