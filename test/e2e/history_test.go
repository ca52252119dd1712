//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/test/harness"
)

// withArchive deploys the archive as docs/history.md says, until the test ends. The cluster has
// no provisioner, so the volume is made here.
func withArchive(t *testing.T, admin harness.Reader) {
	t.Helper()
	if err := os.MkdirAll(shared, 0o777); err != nil {
		t.Fatal(err)
	}
	disk, err := os.MkdirTemp(shared, "archive-")
	if err = errors.Join(err, os.Chmod(disk, 0o777)); err != nil {
		t.Fatal(err)
	}
	admin.Write(t, "volume.yaml", fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: archive-}
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 4Gi}, hostPath: {path: %q}}`, disk))
	admin.Run(t, "kubectl create -f volume.yaml")
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", filepath.Join(harness.SourceDir(), "artifacts", "history")); err != nil {
			t.Errorf("remove the archive: %v\n%s", err, out)
		}
	})
	admin.Run(t, harness.Commands(t, "history.md", "kubectl apply -k artifacts/history"))
	if out, err := env.TryKubectl(t.Context(), "-n", harness.SystemNamespace, "rollout", "status", "deployment/trainjob-history", "--timeout="+soon.String()); err != nil {
		t.Fatalf("the archive: %v\n%s\n%s", err, out, controllerLogs(t.Context(), 50))
	}
}

func TestTheArchiveShowsAJobThatIsGoneAndIsBackedUp(t *testing.T) {
	t.Parallel()
	admin := env.NewReader(t)
	withArchive(t, admin)
	var uid types.UID
	given(t, "the archive, and a short job", torch(), twoEach("-steps=10")).
		when("it has completed", complete).
		when("it is deleted", func(s *story) {
			uid = s.read().UID
			env.DeleteJob(t, s.namespace, s.job)
		}).
		then("the archive has it with its pods, through a forwarded port", func(*story) {
			admin.Start(t, harness.Commands(t, "history.md", "kubectl -n trainjob-system port-forward"))
			harness.Eventually(t, soon, func() string {
				var life history.Life
				body, err := harness.Get(t.Context(), "http://127.0.0.1:8090/api/v1/jobs/"+string(uid))
				if err = errors.Join(err, json.Unmarshal([]byte(body), &life)); err != nil {
					return err.Error()
				}
				if life.State != trainer.TrainJobComplete || life.Gone.IsZero() || len(life.Pods) < 2 {
					return fmt.Sprintf("%+v with %d pods", life.Summary, len(life.Pods))
				}
				return ""
			})
		}).
		then("so has a backup", func(*story) {
			admin.Run(t, harness.Commands(t, "history.md", "kubectl -n trainjob-system exec"))
			backup, err := store.Open(t.Context(), admin.Path("archive.db"))
			if err != nil {
				t.Fatal(err)
			}
			defer backup.Close()
			if _, err := backup.Life(t.Context(), uid); err != nil {
				t.Error(err)
			}
		})
}
