package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

func writeKubeconfig(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRestConfig(t *testing.T) {
	// The context, the cluster and its host have the same name.
	kubeconfig := func(name string) string {
		const content = "{current-context: X, contexts: [{name: X, context: {cluster: X}}], clusters: [{name: X, cluster: {server: X}}]}"
		return writeKubeconfig(t, strings.ReplaceAll(content, "X", name))
	}
	twoFiles := kubeconfig("first") + string(filepath.ListSeparator) + kubeconfig("second")
	for name, tc := range map[string]struct{ flag, env, context, wantHost, wantErr string }{
		"environment variable":  {env: kubeconfig("from-env"), wantHost: "from-env"},
		"flag takes precedence": {flag: kubeconfig("from-flag"), env: kubeconfig("from-env"), wantHost: "from-flag"},
		"missing file":          {flag: "/does/not/exist", env: kubeconfig("from-env"), wantErr: "/does/not/exist"},
		"outside a cluster":     {wantErr: "use --kubeconfig or $KUBECONFIG"},
		"no current context":    {flag: writeKubeconfig(t, "{}"), wantErr: "has no current context"},
		"two files":             {env: twoFiles, wantHost: "first"},
		"another context":       {env: twoFiles, context: "second", wantHost: "second"},
		"unknown context":       {env: twoFiles, context: "third", wantErr: `"third" does not exist`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("KUBECONFIG", tc.env)
			t.Setenv("KUBERNETES_SERVICE_HOST", "")
			config, err := restConfig(&Options{Kubeconfig: tc.flag, Context: tc.context})
			if tc.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
					t.Errorf("got error %v, want one containing %q", err, tc.wantErr)
				}
			} else if err != nil || config.Host != tc.wantHost {
				t.Errorf("restConfig() = %v, %v, want host %q", config, err, tc.wantHost)
			}
		})
	}
}

func TestContextRequiresKubeconfig(t *testing.T) {
	o := NewOptions()
	o.Context = "a"

	t.Setenv("KUBECONFIG", "")
	if err := o.Validate(); err == nil || !strings.Contains(err.Error(), `--context "a": requires --kubeconfig`) {
		t.Errorf("got error %v, want one that asks for a kubeconfig", err)
	}
	t.Setenv("KUBECONFIG", "file")
	if err := o.Validate(); err != nil {
		t.Errorf("got error %v with KUBECONFIG, want none", err)
	}
}

func TestOIDCKubeconfig(t *testing.T) {
	config, err := restConfig(&Options{Kubeconfig: writeKubeconfig(t, `
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://api"}}]
users: [{name: u, user: {auth-provider: {name: oidc, config: {client-id: a, idp-issuer-url: "https://issuer"}}}}]`)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := newClients(config, 1, 1); err != nil {
		t.Error(err)
	}
}

func TestSharedClientRateLimit(t *testing.T) {
	config := &rest.Config{Host: "127.0.0.1:1"}
	c, err := newClients(config, 7, 7)
	if err != nil {
		t.Fatal(err)
	}
	limiter := c.core.CoreV1().RESTClient().GetRateLimiter()
	if limiter.QPS() != 7 || config.RateLimiter != nil {
		t.Errorf("got QPS %v and config.RateLimiter %v, want 7 and nil", limiter.QPS(), config.RateLimiter)
	}
	for name, client := range map[string]rest.Interface{
		"batch":     c.core.BatchV1().RESTClient(),
		"TrainJobs": c.trainer.TrainerV1alpha1().RESTClient(),
		"JobSets":   c.jobSet.JobsetV1alpha2().RESTClient(),
	} {
		if client.GetRateLimiter() != limiter {
			t.Errorf("expected the %s client to use the shared rate limiter", name)
		}
	}
}

func TestSpamFilterAllowsTerminalEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const warnings = 100
		sent := map[string]int{}
		client := fake.NewSimpleClientset()
		var last *corev1.Event
		client.PrependReactor("*", "events", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if create, ok := action.(clienttesting.CreateAction); ok {
				last = create.GetObject().(*corev1.Event)
			}
			sent[last.Reason]++
			return true, last, nil
		})
		recorder, job := newRecorder(t.Context(), client), builders.TrainJob("a")
		for range warnings {
			recorder.Event(job, corev1.EventTypeWarning, "FailedCreate", "exceeded quota")
		}
		recorder.Event(job, corev1.EventTypeWarning, trainer.ReasonDeadlineExceeded, "deadline exceeded")
		synctest.Wait()
		if sent[trainer.ReasonDeadlineExceeded] != 1 || sent["FailedCreate"] >= warnings {
			t.Errorf("got Event counts %v, want one terminal Event and fewer than %d warnings", sent, warnings)
		}
	})
}
