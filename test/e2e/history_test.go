//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/postgres"
)

// runHistoryGuide runs the commands of docs/admin/history.md that start with one of the prefixes.
func runHistoryGuide(t *testing.T, admin harness.Shell, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		admin.Run(t, harness.Commands(t, "admin/history.md", prefix))
	}
}

// tryWithDatabase runs a command of docs/admin/history.md after the one that sets DATABASE, or with another database.
func tryWithDatabase(t *testing.T, admin harness.Shell, database, prefix string) error {
	t.Helper()
	setup := harness.Commands(t, "admin/history.md", "DATABASE=")
	if database != "" {
		setup = fmt.Sprintf("DATABASE=%q\n", database)
	}
	out, err := admin.Try(t, setup+harness.Commands(t, "admin/history.md", prefix))
	t.Log(out)
	return err
}

const backupCommand = "kubectl -n trainjob-system exec deploy"

func restoreHistory(t *testing.T, admin harness.Shell, database string, uid types.UID) {
	t.Helper()
	harness.Must(t, tryWithDatabase(t, admin, database, "kubectl -n trainjob-system exec -i"))
	runHistoryGuide(t, admin, "kubectl -n trainjob-system rollout restart", "kubectl -n trainjob-system rollout status")
	expectHistoryRecord(t, admin, uid)
}

// testHistoryInPostgreSQL restores the last backup to PostgreSQL, and a backup of that to a new database.
func testHistoryInPostgreSQL(t *testing.T, admin harness.Shell, disk string, uid types.UID) {
	server, err := postgres.Start(t.Context(), harness.SourceDir())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Stop()) })

	for _, name := range []string{"first", "second"} {
		_, err := server.CreateDatabase(t.Context(), name)
		harness.Must(t, err)
		database := "postgres://test@/" + name + "?host=/data"
		if name == "first" { // The nodes have no network access, so the pod finds the socket on its volume.
			harness.Must(t, os.Link(server.Socket(), filepath.Join(disk, filepath.Base(server.Socket()))))
		}

		env.Kubectl(t, "-n", harness.SystemNamespace, "patch", "deploy/trainjob-history", "--type=json", "--patch",
			`[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--database=`+database+`"}]`)
		runHistoryGuide(t, admin, "kubectl -n trainjob-system rollout status")
		restoreHistory(t, admin, database, uid)
		harness.Must(t, tryWithDatabase(t, admin, database, backupCommand))
	}
}

// installHistoryServer installs the history server with an empty volume, and returns the volume's directory.
// It creates the PersistentVolume, because the cluster has no dynamic provisioner.
func installHistoryServer(t *testing.T, admin harness.Shell) (disk string) {
	t.Helper()
	if err := os.MkdirAll(sharedDir, 0o777); err != nil {
		t.Fatal(err)
	}
	disk, err := os.MkdirTemp(sharedDir, "history-")
	if err = errors.Join(err, os.Chmod(disk, 0o777)); err != nil {
		t.Fatal(err)
	}
	admin.Write(t, "volume.yaml", fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: history-}
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 4Gi}, hostPath: {path: %q}}`, disk))
	admin.Run(t, "kubectl create -f volume.yaml")

	// The image is preloaded on the nodes without a registry prefix.
	admin.Write(t, "kustomization.yaml", strings.ReplaceAll(harness.Manifests(t, "admin/history.md")[0], "REGISTRY/", ""))
	admin.Run(t, "ln -sfn . trainjob-controller")
	runHistoryGuide(t, admin, "kubectl apply -k .", "kubectl -n trainjob-system rollout status")

	return disk
}

// expectHistoryRecord forwards the server's port, and waits for the record of a completed and deleted TrainJob.
func expectHistoryRecord(t *testing.T, admin harness.Shell, uid types.UID) {
	// The end of the subtest stops the forwarding.
	t.Run("record", func(t *testing.T) {
		admin.Start(t, harness.Commands(t, "admin/history.md", "kubectl -n trainjob-system port-forward"))
		harness.Eventually(t, defaultTimeout, func() string {
			var record history.Record
			body, err := harness.Get(t.Context(), "http://127.0.0.1:8090/api/v1/jobs/"+string(uid))
			if err = errors.Join(err, json.Unmarshal([]byte(body), &record)); err != nil {
				return err.Error()
			}
			if record.State != trainer.TrainJobComplete || record.Deleted.IsZero() || len(record.Pods) < 2 {
				return fmt.Sprintf("got record %+v with %d pods, want a completed and deleted TrainJob with at least 2 pods",
					record.Summary, len(record.Pods))
			}
			return ""
		})
	})
}

// killHistoryServer kills the server, which leaves its write-ahead log behind, and waits until the kubelet has noticed.
func killHistoryServer(t *testing.T, ready bool) {
	t.Helper()
	getPod := func() *corev1.Pod {
		pods, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(t.Context(),
			metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=trainjob-history"})
		if err != nil || len(pods.Items) != 1 {
			t.Fatalf("got the pods %v (error: %v), want one", pods, err)
		}
		return &pods.Items[0]
	}

	if !killProcess(t, getPod(), "/trainjob-history") {
		t.Fatal("the history server is not running")
	}
	harness.Eventually(t, defaultTimeout, func() string {
		if status := getPod().Status.ContainerStatuses[0]; status.RestartCount == 0 || status.Ready != ready {
			return fmt.Sprintf("got %+v, want a restarted container with ready=%t", status, ready)
		}
		return ""
	})
}

func TestHistoryServer(t *testing.T) {
	t.Parallel()
	admin := env.NewShell(t)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", filepath.Join(harness.SourceDir(), "artifacts", "history")); err != nil {
			t.Errorf("failed to delete the history server: %v\n%s", err, out)
		}
	})
	disk := installHistoryServer(t, admin)

	var uid types.UID
	given(t, "the history server and a short TrainJob", torchRuntime(), withTwoProcs("-steps=10")).
		when("it has completed", expectComplete).
		when("it is deleted", func(s *scenario) {
			uid = s.getJob().UID
			env.DeleteTrainJob(t, s.namespace, s.job)
		}).
		then("the history API returns the TrainJob and its pods", func(*scenario) { expectHistoryRecord(t, admin, uid) }).
		when("the database is backed up, and then damaged", func(*scenario) {
			harness.Must(t, tryWithDatabase(t, admin, "", backupCommand))
			for _, file := range []string{"history.db", "history.db-wal"} {
				harness.Must(t, os.WriteFile(filepath.Join(disk, file), []byte("damaged"), 0o600))
			}
			if err := tryWithDatabase(t, admin, "", backupCommand); err == nil {
				t.Error("the backup of a damaged database has succeeded")
			}
			killHistoryServer(t, false)
		}).
		when("the server gets an empty volume, and is killed once more", func(*scenario) {
			runHistoryGuide(t, admin, "kubectl -n trainjob-system delete")
			disk = installHistoryServer(t, admin)
			killHistoryServer(t, true)
		}).
		then("a restore of the previous backup brings the TrainJob back", func(*scenario) { restoreHistory(t, admin, "", uid) }).
		then("the same commands work with PostgreSQL", func(*scenario) { testHistoryInPostgreSQL(t, admin, disk, uid) })
}
