package controller

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/savedlogs"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// The documented steps after a restore with Velero must remove all restored objects, and none of the new ones.
func TestRestoreWithoutOwnerReferences(t *testing.T) {
	t.Parallel()
	env, namespace := setUpWithoutRuntime(t)
	env.NewRuntime(t, namespace, builders.MPISpec())
	original := env.NewTrainJob(t, namespace, "a")
	env.WaitForJobSet(t, original, false)
	configMaps := env.Core.CoreV1().ConfigMaps(namespace)
	logs := savedlogs.Encode(original, savedlogs.Saved{savedlogs.Cause: {1: "error"}})
	if _, err := configMaps.Create(t.Context(), logs, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	// A restore leaves a TrainJob with a new UID, its objects without owner references, and no JobSet.
	deleteTrainJob(t, namespace, "a", metav1.DeletePropagationOrphan)
	waitForTrainJobDeletion(t, namespace, "a", harness.Timeout)
	deleteJobSet(t, namespace, "a")
	restored := env.NewTrainJob(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonSnapshotConflict, harness.Timeout)

	fill := strings.NewReplacer("kubectl", "kubectl -n "+namespace, "NAME", "a")
	env.NewShell(t).Run(t, fill.Replace(harness.Commands(t, "admin/operations.md", "kubectl delete")))

	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
	checkSecrets(t, namespace, []*trainer.TrainJob{restored})
	checkHostfile(t, restored)
	if _, err := configMaps.Get(t.Context(), logs.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("got error %v for the restored logs, want NotFound, because they keep new logs from being saved", err)
	}
}
