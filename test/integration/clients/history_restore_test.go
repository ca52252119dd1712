package clients

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/harness"
)

// run runs a subcommand of trainjob-history with the server's database, as kubectl exec does, unless args has another.
func (server *historyServer) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	binary, err := harness.BuildBinary(t.Context(), "./cmd/trainjob-history", harness.RaceEnabled)
	harness.Must(t, err)

	cmd := exec.CommandContext(t.Context(), binary, append([]string{"--database", filepath.Join(server.dir, "history.db")}, args...)...)
	cmd.Env = append(cmd.Environ(), "KUBECONFIG="+filepath.Join(server.dir, "kubeconfig"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// In a rebuilt cluster, a namespace has a new UID, like one that is recreated.
func TestHistoryRestoreInRebuiltCluster(t *testing.T) {
	t.Parallel()
	const namespace = "rebuilt"
	backup := filepath.Join(t.TempDir(), "backup.db")
	mustRun := func(server *historyServer, args ...string) {
		t.Helper()
		if out, err := server.run(t, args...); err != nil {
			t.Fatalf("%q failed: %v\n%s", args, err, out)
		}
	}

	before := startHistoryServer(t, t.TempDir())
	env.Kubectl(t, "create", "namespace", namespace)
	old := before.createAndWaitForRecord(t, newTenant(t, namespace), "before")
	mustRun(before, "backup", backup)
	before.stop(t)
	env.DeleteNamespace(t, namespace)

	server := startHistoryServer(t, t.TempDir())
	out, _ := server.run(t, "restore", backup, "--adopt-namespaces", namespace)
	expectContains(t, out, "invalid --adopt-namespaces", "no such namespace")

	env.Kubectl(t, "create", "namespace", namespace)
	team := newTenant(t, namespace)
	server.createAndWaitForRecord(t, team, "after")
	mustRun(server, "restore", backup)
	if code, _, err := server.get(t.Context(), team.token, "/api/v1/jobs/"+string(old.UID)); code != http.StatusNotFound {
		t.Errorf("got %d (error: %v) for the record of a namespace that was not adopted, want 404", code, err)
	}

	mustRun(server, "restore", backup, "--adopt-namespaces", namespace)
	server.stop(t)
	server = startHistoryServer(t, server.dir)
	server.waitUntil(t, team, "before", "its snapshot and its deletion", func(r *history.Record) bool {
		return r.Snapshot == old.Snapshot && !r.Deleted.IsZero()
	})
	server.waitUntil(t, team, "after", "no deletion", func(r *history.Record) bool { return r.Deleted.IsZero() })
}

func TestHistoryRestoreOfReusedNamespace(t *testing.T) {
	t.Parallel()
	const namespace = "reused-before-backup"
	database := "--database=" + startPostgres(t)
	server := startHistoryServer(t, t.TempDir(), database)
	env.Kubectl(t, "create", "namespace", namespace)
	server.createAndWaitForRecord(t, newTenant(t, namespace), "of-team-a")
	env.DeleteNamespace(t, namespace)
	env.Kubectl(t, "create", "namespace", namespace)

	// Nothing shows when the server has seen the new namespace.
	rebuilt := startHistoryServer(t, t.TempDir())
	harness.Eventually(t, harness.Timeout, func() string {
		backup := filepath.Join(t.TempDir(), "backup.db")
		if out, err := server.run(t, "backup", backup, database); err != nil {
			t.Fatalf("the backup failed: %v\n%s", err, out)
		}
		if out, _ := rebuilt.run(t, "restore", backup, "--adopt-namespaces", namespace); !strings.Contains(out, "cannot adopt") {
			return "team B has adopted the records of team A: " + out
		}
		return ""
	})
}
