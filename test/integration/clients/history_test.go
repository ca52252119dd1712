package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	plugin "github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// viewerToken creates a ServiceAccount with the view role in a namespace and returns its token.
func viewerToken(t *testing.T, namespace string) string {
	t.Helper()
	const name = "reader"
	serviceAccount := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: name}}
	_, err := env.Core.CoreV1().ServiceAccounts(namespace).Create(t.Context(), serviceAccount, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = env.Core.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name}, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "view"},
		Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: namespace, Name: name}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	waitForAccess(t, namespace, "--as=system:serviceaccount:"+namespace+":"+name)
	return token(t, namespace, name)
}

// waitForAccess waits until the user impersonated by the kubectl flags can get TrainJobs in a namespace. Call it before
// the user's first request, because the history server caches denials.
func waitForAccess(t *testing.T, namespace string, flags ...string) {
	t.Helper()
	args := append([]string{"auth", "can-i", "get", "trainjobs", "-n", namespace}, flags...)
	harness.Eventually(t, harness.Timeout, func() string {
		if out, err := env.TryKubectl(t.Context(), args...); err != nil {
			return fmt.Sprintf("the user cannot get TrainJobs yet: %v: %s", err, out)
		}
		return ""
	})
}

// failingRuntimeSpec returns a two-node runtime whose pods exit with code 7.
func failingRuntimeSpec() trainer.TrainingRuntimeSpec {
	spec := harness.WithPodAnnotation(builders.TorchSpec(), "node", cluster.ExitCodeAnnotation, "7")
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.BackoffLimit = new(int32(0))
	return spec
}

func TestDeletedTrainJobHistory(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, failingRuntimeSpec())
	job := env.NewTrainJob(t, namespace, "llama", builders.TTL(0), builders.Trainer(trainer.Trainer{
		Env: []corev1.EnvVar{{Name: "HF_TOKEN", Value: "hunter2"}, {Name: "EPOCHS", Value: "3"}},
	}))
	env.WaitForDeleted(t, namespace, "llama")
	record := server.waitForRecord(t, user, namespace, "llama", func(l *history.Record) string {
		if l.DeletionReason != history.DeletionReasonTTLExpired || l.JobSet == nil || l.Snapshot == "" || len(l.Events) == 0 {
			return fmt.Sprintf("record is incomplete: %+v", l.Summary)
		}
		for _, pod := range l.Pods {
			s := pod.Status.ContainerStatuses
			if len(s) > 0 && s[0].State.Terminated != nil && s[0].State.Terminated.ExitCode == 7 && pod.Spec.NodeName != "" {
				return ""
			}
		}
		return "no pod with exit code 7 is recorded"
	})
	if record.UID != job.UID || record.State != trainer.TrainJobFailed || record.Finished.IsZero() {
		t.Errorf("got record %+v, want the failed TrainJob", record.Summary)
	}
	if !slices.ContainsFunc(record.Transitions, func(tr history.Transition) bool { return tr.State == trainer.TrainJobFailed }) {
		t.Errorf("got transitions %+v, want one to Failed", record.Transitions)
	}
	checkUIAndPluginOutput(t, server, user, job)
}

// checkUIAndPluginOutput verifies how the failed TrainJob is shown in the web UI and by the kubectl plugin.
func checkUIAndPluginOutput(t *testing.T, server *historyServer, user string, job *trainer.TrainJob) {
	t.Helper()
	code, page, err := server.get(t.Context(), user, "/jobs/"+string(job.UID))
	if err != nil || code != http.StatusOK || !bytes.Contains(page, []byte("exit code 7")) || !bytes.Contains(page, []byte("PET_NNODES")) {
		t.Errorf("got %d (error %v), want a page with the exit code and PET_NNODES:\n%s", code, err, page)
	}
	if bytes.Contains(page, []byte("hunter2")) || !bytes.Contains(page, []byte("EPOCHS")) {
		t.Error("expected the page to redact the value of HF_TOKEN and to show EPOCHS")
	}

	var out, errs bytes.Buffer
	args := []string{"history", "llama", "--kubeconfig", env.Cluster.Kubeconfig(), "--token", user, "-n", job.Namespace,
		"--history-url", "https://" + server.address, "--history-ca-file", filepath.Join(server.dir, "tls.crt")}
	code = plugin.Run(args, genericiooptions.IOStreams{In: strings.NewReader(""), Out: &out, ErrOut: &errs})
	if code != 0 || !strings.Contains(out.String(), "exited 7") {
		t.Errorf("kubectl trainjob history exited with code %d, want 0 and output containing the pod's exit code:\n%s%s",
			code, &out, &errs)
	}
}

func TestHistoryAuthorization(t *testing.T) {
	t.Parallel()
	server := startHistoryServer(t, t.TempDir())
	allowed, denied := env.Namespace(t), env.Namespace(t)
	allowedToken, deniedToken := viewerToken(t, allowed), viewerToken(t, denied)
	jobs := map[string]*trainer.TrainJob{}
	for _, namespace := range []string{allowed, denied} {
		env.NewRuntime(t, namespace, builders.TorchSpec())
		jobs[namespace] = env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	}
	server.waitForRecord(t, allowedToken, allowed, "a", func(*history.Record) string { return "" })
	server.waitForRecord(t, deniedToken, denied, "a", func(*history.Record) string { return "" })
	for path, want := range map[string]int{
		"/jobs/" + string(jobs[allowed].UID):                                          http.StatusOK,
		"/jobs/" + string(jobs[denied].UID):                                           http.StatusNotFound,
		"/api/v1/jobs/" + string(jobs[denied].UID):                                    http.StatusNotFound,
		"/api/v1/namespaces/" + denied + "/jobs/a":                                    http.StatusNotFound,
		"/diff?job=" + string(jobs[allowed].UID) + "&job=" + string(jobs[denied].UID): http.StatusNotFound,
	} {
		if code, body, err := server.get(t.Context(), allowedToken, path); code != want || err != nil {
			t.Errorf("GET %s: got %d, want %d (error %v): %.200s", path, code, want, err, body)
		}
		for _, token := range []string{"", "invalid"} {
			if code, _, err := server.get(t.Context(), token, path); code != http.StatusUnauthorized || err != nil {
				t.Errorf("GET %s with token %q: got %d (error %v), want 401", path, token, code, err)
			}
		}
	}
	for query, want := range map[string]int{"": 1, "?namespace=" + denied: 0, "?namespace=" + allowed: 1} {
		code, body, err := server.get(t.Context(), allowedToken, "/api/v1/jobs"+query)
		var page history.Page
		if err != nil || code != http.StatusOK || json.Unmarshal(body, &page) != nil || len(page.Jobs) != want {
			t.Errorf("GET /api/v1/jobs%s: got %d TrainJobs, want %d (status %d, error %v)", query, len(page.Jobs), want, code, err)
		}
	}
	t.Run("log permissions", func(t *testing.T) {
		testLogPermissions(t, server, tenant{namespace: allowed, token: allowedToken}, jobs[allowed])
	})
}

func TestHistoryDeletionDuringDowntime(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := startHistoryServer(t, dir)
	namespace := env.Namespace(t)
	user := viewerToken(t, namespace)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	for _, name := range []string{"deleted", "kept"} {
		env.NewTrainJob(t, namespace, name, builders.Suspend(true))
		first.waitForRecord(t, user, namespace, name, func(*history.Record) string { return "" })
	}
	first.stop(t)
	env.DeleteTrainJob(t, namespace, "deleted")
	env.WaitForDeleted(t, namespace, "deleted")
	second := startHistoryServer(t, dir)
	for name, want := range map[string]history.DeletionReason{"deleted": history.DeletionReasonUnknown, "kept": history.DeletionReasonNone} {
		second.waitForRecord(t, user, namespace, name, func(l *history.Record) string {
			if l.DeletionReason != want {
				return fmt.Sprintf("TrainJob %s: got deletion reason %q, want %q", name, l.DeletionReason, want)
			}
			return ""
		})
	}
}

// The history server must not write to the cluster or make requests that its RBAC rules deny.
func TestReadOnlyHistoryServer(t *testing.T) {
	server := startHistoryServer(t, t.TempDir())
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	server.waitForRecord(t, viewerToken(t, namespace), namespace, "a", func(*history.Record) string { return "" })
	user := "system:serviceaccount:" + harness.SystemNamespace + ":" + historyServiceAccount
	events, err := env.Cluster.AuditEvents(t.Context(), 0, cluster.AuditFilter{User: user})
	if err != nil || len(events) == 0 {
		t.Fatalf("got %d audit events (error %v), want at least one", len(events), err)
	}
	for _, e := range events {
		isReview := e.Resource == "tokenreviews" || e.Resource == "subjectaccessreviews"
		if e.Code == http.StatusForbidden || (!isReview && !slices.Contains([]string{"get", "list", "watch"}, e.Verb)) {
			t.Errorf("unexpected request %s %s %s/%s with status %d", e.Verb, e.Resource, e.Namespace, e.Name, e.Code)
		}
	}
}
