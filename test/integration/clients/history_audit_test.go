package clients

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/builders"
)

// audited is the namespace whose deletions the control plane records as docs/history.md asks.
const audited = "audited"

func TestAuditEventsTellWhoHasDeletedAJob(t *testing.T) {
	t.Parallel()
	a := start(t, t.TempDir())
	env.Kubectl(t, "create", "namespace", audited)
	env.Kubectl(t, "create", "serviceaccount", "shipper", "-n", audited)
	env.Kubectl(t, "create", "clusterrolebinding", "shipper", "--clusterrole=trainjob-history-audit", "--serviceaccount="+audited+":shipper")
	user := reader(t, audited)
	deleters := map[string]string{"plain": "ann", "held": "bob", "rest": "cat"}
	env.NewRuntime(t, audited, builders.TorchSpec())
	for name := range deleters {
		env.NewJob(t, audited, name, builders.Suspended(true))
		a.awaitLife(t, user, audited, name, func(*history.Life) string { return "" })
	}
	env.Kubectl(t, "patch", "trainjob", "held", "-n", audited, "--type=merge", "-p", `{"metadata":{"finalizers":["example.com/hold"]}}`)
	const jobs = "/apis/trainer.kubeflow.org/v1alpha1/namespaces/" + audited + "/trainjobs"
	for _, args := range []string{
		"--as=eve trainjob plain --dry-run=server", "--as=eve --raw=" + jobs + "/rest?dryRun=All",
		"--as=ann trainjob plain", "--as=bob trainjob held", "--as=cat --raw=" + jobs,
	} {
		env.Kubectl(t, append([]string{"delete", "-n", audited, "--wait=false", "--as-group=system:masters"}, strings.Fields(args)...)...)
	}
	for sender, want := range map[string]int{"nonsense": http.StatusUnauthorized, user: http.StatusForbidden} {
		if got := a.shipAuditLog(t, sender); got != want {
			t.Errorf("events of somebody without the right are answered %d, want %d", got, want)
		}
	}
	shipper := token(t, audited, "shipper")
	for name, deleter := range deleters {
		a.awaitLife(t, user, audited, name, func(l *history.Life) string {
			if l.Deletion != nil && strings.HasSuffix(l.Deletion.User, " as "+deleter) {
				return ""
			}
			return fmt.Sprintf("%s is deleted by %+v, want %s; events are answered %d", name, l.Deletion, deleter, a.shipAuditLog(t, shipper))
		})
	}
}

// shipAuditLog sends what the API server has recorded of that namespace, and returns the status code.
func (a *archive) shipAuditLog(t *testing.T, token string) int {
	t.Helper()
	log, err := os.ReadFile(env.Cluster.LogFile("audit"))
	if err != nil {
		t.Fatal(err)
	}
	var events []string
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "/namespaces/"+audited+"/trainjobs") && strings.HasSuffix(line, "\n") {
			events = append(events, line)
		}
	}
	body := `{"apiVersion":"audit.k8s.io/v1","kind":"EventList","items":[` + strings.Join(events, ",") + "]}"
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+a.page+"/audit", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	response, err := a.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}
