//go:build linux

package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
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
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/test/util/builders"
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

func deleteHistoryServer(t *testing.T) {
	if out, err := env.TryKubectl(context.Background(), "delete", "-k", filepath.Join(harness.SourceDir(), "artifacts", "history")); err != nil {
		t.Errorf("failed to delete the history server: %v\n%s", err, out)
	}
}

func getHistoryPod(t *testing.T) *corev1.Pod {
	t.Helper()
	pods, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(t.Context(),
		metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=trainjob-history"})
	if err != nil || len(pods.Items) != 1 {
		t.Fatalf("got the pods %v (error: %v), want one", pods, err)
	}
	return &pods.Items[0]
}

// killHistoryServer kills the server, which leaves its write-ahead log behind, and waits until the kubelet has noticed.
func killHistoryServer(t *testing.T, ready bool) {
	t.Helper()
	if !killProcess(t, getHistoryPod(t), "/trainjob-history") {
		t.Fatal("the history server is not running")
	}
	harness.Eventually(t, defaultTimeout, func() string {
		if status := getHistoryPod(t).Status.ContainerStatuses[0]; status.RestartCount == 0 || status.Ready != ready {
			return fmt.Sprintf("got %+v, want a restarted container with ready=%t", status, ready)
		}
		return ""
	})
}

func TestHistoryServer(t *testing.T) {
	t.Parallel()
	admin := env.NewShell(t)
	t.Cleanup(func() { deleteHistoryServer(t) })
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

// TestRestartOfNodeCutsOffBackup runs serially, because it stops a node.
func TestRestartOfNodeCutsOffBackup(t *testing.T) {
	skipIfShort(t)
	admin := env.NewShell(t)
	t.Cleanup(func() { deleteHistoryServer(t) })
	addLargeRecords(t, filepath.Join(installHistoryServer(t, admin), "history.db"))

	for _, page := range []string{"admin/history.md", "../CHANGELOG.md"} {
		dir := t.TempDir()
		backup := fmt.Sprintf("cd %q\n", dir) + harness.Commands(t, page, "DATABASE=") + harness.Commands(t, page, backupCommand)

		t.Logf("when the command of %s completes, then the backup has all records", page)
		harness.Eventually(t, defaultTimeout, func() string { // The node may still be starting.
			if out, err := admin.Try(t, backup); err != nil {
				return fmt.Sprintf("%v: %s", err, out)
			}
			return ""
		})
		whole, err := os.ReadFile(filepath.Join(dir, "history.db"))
		harness.Must(t, err)
		database := filepath.Join(t.TempDir(), "restored.db")
		db, err := store.Open(t.Context(), database)
		harness.Must(t, err)
		harness.Must(t, db.Close())
		if n, err := store.Restore(t.Context(), database, t.TempDir(), bytes.NewReader(whole), nil); err != nil || n < largeRecords {
			t.Errorf("restored %d records (error: %v), want at least %d", n, err, largeRecords)
		}

		t.Log("when the node stops during the transfer, then the command fails, and the previous backup remains")
		const pause = `kubectl() {
  { command kubectl "$@"; echo "kubectl has exited with code $?" >&2; } |
    { head -c 100000; touch started; until [ -e stopped ]; do sleep 0.1; done; cat; }
}
`
		result := make(chan error, 1)
		go func() {
			out, err := admin.Try(t, pause+backup)
			t.Log(out)
			result <- err
		}()
		harness.Eventually(t, defaultTimeout, func() string {
			if _, err := os.Stat(filepath.Join(dir, "started")); err != nil {
				return err.Error()
			}
			return ""
		})
		node := getHistoryPod(t).Spec.NodeName
		harness.Must(t, errors.Join(testCluster.KillNode(node), os.WriteFile(filepath.Join(dir, "stopped"), nil, 0o600)))
		harness.Must(t, testCluster.StartNode(t.Context(), node))

		if err := <-result; err == nil {
			t.Error("the command has succeeded")
		}
		if kept, err := os.ReadFile(filepath.Join(dir, "history.db")); !bytes.Equal(kept, whole) {
			t.Errorf("got a backup of %d bytes (error: %v), want the previous one of %d", len(kept), err, len(whole))
		}
	}
}

// largeRecords is the number of records of 1 MiB that exceed all buffers between a pod and kubectl.
const largeRecords = 64

func addLargeRecords(t *testing.T, database string) {
	t.Helper()
	db, err := store.Open(t.Context(), database)
	harness.Must(t, err)
	defer db.Close()

	noise := make([]byte, 768<<10)
	for i := range largeRecords {
		rand.Read(noise)
		job := builders.TrainJob(fmt.Sprint("large-", i))
		log := history.Log{Text: base64.StdEncoding.EncodeToString(noise)}
		harness.Must(t, db.Write(t.Context(), []history.Change{{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Logs: []history.Log{log}}}))
	}
}
