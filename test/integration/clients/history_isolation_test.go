package clients

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // registers the "pgx" driver
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/postgres"
)

// tenant holds a namespace that contains a runtime, and a token with view access to that namespace.
type tenant struct{ namespace, token string }

func newTenant(t *testing.T, namespace string) tenant {
	t.Helper()
	env.NewRuntime(t, namespace, builders.TorchSpec())
	return tenant{namespace: namespace, token: viewerToken(t, namespace)}
}

// createAndWaitForRecord creates a suspended TrainJob and waits until the server has stored it with its runtime snapshot.
func (server *historyServer) createAndWaitForRecord(
	t *testing.T, owner tenant, name string, options ...builders.TrainJobOption,
) *history.Record {
	t.Helper()
	env.NewTrainJob(t, owner.namespace, name, append(options, builders.Suspend(true))...)
	return server.waitUntil(t, owner, name, "a runtime snapshot", func(r *history.Record) bool { return r.Snapshot != "" })
}

func (server *historyServer) waitUntil(t *testing.T, owner tenant, name, want string, done func(*history.Record) bool) *history.Record {
	t.Helper()
	return server.waitForRecord(t, owner.token, owner.namespace, name, func(r *history.Record) string {
		if done(r) {
			return ""
		}
		return fmt.Sprintf("expected the record of TrainJob %s to have %s", name, want)
	})
}

// waitForMetric waits until the series of a metric with the given labels are positive.
func (server *historyServer) waitForMetric(t *testing.T, name string, labels map[string]string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		if all := server.Metrics(t); harness.MetricValue(all, name, labels) == 0 {
			return fmt.Sprintf("got the series %v of %s, want a positive one with the labels %v", all[name], name, labels)
		}
		return ""
	})
}

// forgeSnapshot creates a ConfigMap in namespace that spoofs the TrainJob's runtime snapshot.
func forgeSnapshot(t *testing.T, namespace string, job *trainer.TrainJob, name, text string) {
	t.Helper()
	owner := metav1.NewControllerRef(job, trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
	owner.Name = name
	_, err := env.Core.CoreV1().ConfigMaps(namespace).Create(t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name:            name + "-runtime-snapshot",
			Labels:          map[string]string{trainer.LabelTrainJobName: name},
			OwnerReferences: []metav1.OwnerReference{*owner},
		},
		Data: map[string]string{runtimesnapshot.DataKey: text},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
}

// startPostgres returns the URL of an empty database.
func startPostgres(t *testing.T) string {
	t.Helper()
	server, err := postgres.Start(context.Background(), harness.SourceDir())
	if errors.Is(err, postgres.ErrNotInstalled) && os.Getenv("TRAINJOB_POSTGRES") != "required" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	database, err := server.CreateDatabase(t.Context(), "history")
	if err != nil {
		t.Fatal(err)
	}
	return database
}

func TestHistoryForgedSnapshots(t *testing.T) {
	t.Parallel()
	database := startPostgres(t)
	server := startHistoryServer(t, t.TempDir(), "--database="+database)
	attacker, victim := newTenant(t, env.Namespace(t)), newTenant(t, env.Namespace(t))

	t.Run("a snapshot with another tenant's owner is ignored", func(t *testing.T) {
		target := server.createAndWaitForRecord(t, victim, "target")
		forgeSnapshot(t, attacker.namespace, target.TrainJob, "target", "image: forged")
		server.createAndWaitForRecord(t, victim, "barrier") // its snapshot is observed after the forged one
		got := server.waitUntil(t, victim, "target", "", func(*history.Record) bool { return true })
		if got.Snapshot != target.Snapshot || got.Digest != runtimesnapshot.Digest(got.Snapshot) {
			t.Errorf("got snapshot %q with digest %s, want the original", got.Snapshot, got.Digest)
		}
	})
	t.Run("a NUL byte in an annotation does not block database writes", func(t *testing.T) {
		record := server.createAndWaitForRecord(t, attacker, "nul", func(job *trainer.TrainJob) {
			job.Annotations = map[string]string{"note": "a\x00b"}
		})
		if got := record.TrainJob.Annotations["note"]; got != "a\x00b" {
			t.Errorf("got annotation %q from the database, want it unchanged", got)
		}
		server.createAndWaitForRecord(t, victim, "later")
	})
	t.Run("readiness fails while writes fail", func(t *testing.T) {
		db, err := sql.Open("pgx", database)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if _, err := db.ExecContext(t.Context(), "ALTER TABLE parts RENAME TO missing"); err != nil {
			t.Fatal(err)
		}
		env.NewTrainJob(t, victim.namespace, "buffered", builders.Suspend(true))
		harness.Eventually(t, harness.Timeout, func() string {
			if body, err := server.Get(t.Context(), "/readyz"); err == nil || !strings.Contains(body, "writes have been failing") {
				return fmt.Sprintf("/readyz returned %q (error: %v), want a failure", body, err)
			}
			return ""
		})
		server.waitForMetric(t, "trainjob_history_write_duration_seconds_count", map[string]string{"result": "error"})
		if _, err := db.ExecContext(t.Context(), "ALTER TABLE missing RENAME TO parts"); err != nil {
			t.Fatal(err)
		}
		if err := server.WaitForReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		server.waitUntil(t, victim, "buffered", "a runtime snapshot", func(r *history.Record) bool { return r.Snapshot != "" })
		// Skip the log check because the log contains the expected write error.
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
		server.Controller = nil
	})
}

func TestHistoryLargeObjects(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server := startHistoryServer(t, dir)
	attacker, victim := newTenant(t, env.Namespace(t)), newTenant(t, env.Namespace(t))
	server.createAndWaitForRecord(t, victim, "old")
	env.DeleteTrainJob(t, victim.namespace, "old")
	server.waitUntil(t, victim, "old", "a deletion time", func(r *history.Record) bool { return !r.Deleted.IsZero() })

	job := server.createAndWaitForRecord(t, attacker, "a").TrainJob
	forgeSnapshot(t, attacker.namespace, job, "large", "a: "+rand.String(1_000_000))
	server.waitForMetric(t, "trainjob_history_dropped_updates_total", map[string]string{"namespace": attacker.namespace, "reason": "too_large"})
	const events = 4
	for i := range events {
		_, err := env.Core.CoreV1().Events(attacker.namespace).Create(t.Context(), &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{Name: fmt.Sprint("flood-", i)},
			InvolvedObject: corev1.ObjectReference{Kind: trainer.TrainJobKind, Namespace: job.Namespace, Name: job.Name, UID: job.UID},
			Reason:         "Flood",
			Message:        rand.String(1_300_000),
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
	}
	record := server.waitUntil(t, attacker, "a", "all events", func(r *history.Record) bool {
		return strings.Count(fmt.Sprint(r.Events), "Flood") == events
	})
	if text, err := json.Marshal(record); len(text) > 100_000 || err != nil {
		t.Errorf("got a record of %d bytes (error: %v), want the large objects truncated or dropped", len(text), err)
	}

	// The server purges records at startup.
	server.stop(t)
	server = startHistoryServer(t, dir, "--retention-size=2Mi")
	server.waitForMetric(t, "trainjob_history_stored_bytes", map[string]string{"namespace": attacker.namespace})
	server.waitUntil(t, victim, "old", "", func(*history.Record) bool { return true })
}

func TestHistoryRecreatedNamespace(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	const namespace = "recreated"
	env.Kubectl(t, "create", "namespace", namespace)
	old := server.createAndWaitForRecord(t, newTenant(t, namespace), "first-team")
	env.DeleteNamespace(t, namespace)
	env.Kubectl(t, "create", "namespace", namespace)
	successor := newTenant(t, namespace)
	current := server.createAndWaitForRecord(t, successor, "second-team")

	adminNamespace := env.Namespace(t)
	env.Kubectl(t, "create", "clusterrolebinding", "history-admin", "--clusterrole=view", "--serviceaccount="+adminNamespace+":reader")
	admin := viewerToken(t, adminNamespace)
	for _, path := range []string{
		"/",
		"/api/v1/jobs",
		"/api/v1/jobs?namespace=" + namespace,
		"/jobs/" + string(old.UID),
		"/api/v1/jobs/" + string(old.UID),
		"/api/v1/namespaces/" + namespace + "/jobs/first-team",
		"/diff?job=" + string(old.UID) + "&job=" + string(current.UID),
	} {
		code, body, err := server.get(t.Context(), successor.token, path)
		if err != nil || bytes.Contains(body, []byte("first-team")) || code != http.StatusNotFound && !bytes.Contains(body, []byte("second-team")) {
			t.Errorf("GET %s as a user of the recreated namespace: got %d (error: %v), want 404 or only the new TrainJob: %.200s",
				path, code, err, body)
		}
		if code, body, err := server.get(t.Context(), admin, path); code != http.StatusOK || !bytes.Contains(body, []byte("first-team")) {
			t.Errorf("GET %s with cluster-wide access: got %d (error: %v), want the old TrainJob: %.200s", path, code, err, body)
		}
	}
}

// The first team's permission is cached, and the server's watch still shows its namespace.
func TestHistoryRecreatedNamespaceWithLateWatch(t *testing.T) {
	t.Parallel()
	proxy := harness.NewAPIProxy(t, env.Config, nil)
	server := startHistoryServerBehind(t, proxy, t.TempDir())
	const namespace = "reassigned"
	env.Kubectl(t, "create", "namespace", namespace)
	env.NewRuntime(t, namespace, builders.TorchSpec())

	// The first team's account outlives the namespace.
	home := env.Namespace(t)
	first := tenant{namespace: namespace, token: viewerToken(t, home)}
	env.Kubectl(t, "-n", namespace, "create", "rolebinding", "first", "--clusterrole=view", "--serviceaccount="+home+":reader")
	waitForAccess(t, namespace, "--as=system:serviceaccount:"+home+":reader")
	oldJob := server.createAndWaitForRecord(t, first, "first-team")

	proxy.Hold("namespaces")
	env.DeleteNamespace(t, namespace)
	env.Kubectl(t, "create", "namespace", namespace)
	second := newTenant(t, namespace)
	newJob := env.NewTrainJob(t, namespace, "second-team", builders.Suspend(true))

	adminNamespace := env.Namespace(t)
	env.Kubectl(t, "create", "clusterrolebinding", "late-watch-admin", "--clusterrole=view", "--serviceaccount="+adminNamespace+":reader")
	server.waitForRecord(t, viewerToken(t, adminNamespace), namespace, newJob.Name, func(*history.Record) string { return "" })

	expectHidden := func(when string, user tenant, name string, uid types.UID) {
		t.Helper()
		for _, path := range []string{"/api/v1/jobs", "/api/v1/jobs/" + string(uid), "/api/v1/namespaces/" + namespace + "/jobs/" + name} {
			code, body, err := server.get(t.Context(), user.token, path)
			if err != nil || code != http.StatusOK && code != http.StatusNotFound || bytes.Contains(body, []byte(name)) {
				t.Errorf("%s, GET %s by the other team: got %d (error: %v), want no %s: %.200s", when, path, code, err, name, body)
			}
		}
	}
	expectHidden("while the watch is behind", second, oldJob.Name, oldJob.UID)
	expectHidden("while the watch is behind", first, newJob.Name, newJob.UID)

	proxy.Release("namespaces")
	server.waitForRecord(t, second.token, namespace, newJob.Name, func(*history.Record) string { return "" })
	expectHidden("after the watch has caught up", second, oldJob.Name, oldJob.UID)
	expectHidden("after the watch has caught up", first, newJob.Name, newJob.UID)
}

func TestHistoryOmitCommands(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir(), "--omit-commands")
	owner := newTenant(t, env.Namespace(t))
	record := server.createAndWaitForRecord(t, owner, "a", builders.Trainer(trainer.Trainer{
		Command: []string{"confidential"}, Args: []string{"confidential"}, Env: []corev1.EnvVar{{Name: "EPOCHS", Value: "confidential"}},
	}))
	for _, path := range []string{"/jobs/", "/api/v1/jobs/"} {
		code, body, err := server.get(t.Context(), owner.token, path+string(record.UID))
		if code != http.StatusOK || bytes.Contains(body, []byte("confidential")) || !bytes.Contains(body, []byte("EPOCHS")) {
			t.Errorf("GET %s: got %d (error: %v), want only the name of the environment variable:\n%s", path, code, err, body)
		}
	}
}

// testLogPermissions checks that container output is shown only to users who can get pods/log.
func testLogPermissions(t *testing.T, server *historyServer, viewer tenant, job *trainer.TrainJob) {
	namespace, name := job.Namespace, job.Name
	pods := env.Core.CoreV1().Pods(namespace)
	pod := &corev1.Pod{
		// A suspended TrainJob has no JobSet, so the JobSet UID label is set to the TrainJob's UID.
		ObjectMeta: metav1.ObjectMeta{Name: "p", Labels: map[string]string{jobset.JobSetNameKey: "x", jobset.JobSetUIDKey: string(job.UID)}},
		Spec: corev1.PodSpec{
			SchedulerName: "none", ServiceAccountName: "reader", Containers: []corev1.Container{{Name: "node", Image: "train"}},
		},
	}
	if _, err := pods.Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	const status = `{"status":{"containerStatuses":[{"name":"node","state":{"terminated":{"exitCode":0,"message":"confidential"}}}]}}`
	if _, err := pods.Patch(t.Context(), pod.Name, types.MergePatchType, []byte(status), metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
	hasOutput := func(r *history.Record) bool { return strings.Contains(fmt.Sprint(r.Pods), "confidential") }
	server.waitUntil(t, viewer, name, "the termination message", hasOutput)

	env.Kubectl(t, "create", "serviceaccount", "limited", "-n", namespace)
	env.Kubectl(t, "create", "role", "limited", "-n", namespace, "--verb=get", "--resource=trainjobs,pods")
	env.Kubectl(t, "create", "rolebinding", "limited", "-n", namespace, "--role=limited", "--serviceaccount="+namespace+":limited")
	waitForAccess(t, namespace, "--as=system:serviceaccount:"+namespace+":limited")
	limited := tenant{namespace: namespace, token: token(t, namespace, "limited")}
	if hasOutput(server.waitUntil(t, limited, name, "a pod", func(r *history.Record) bool { return len(r.Pods) > 0 })) {
		t.Error("expected the termination message to be hidden from a user without access to pods/log")
	}
}
