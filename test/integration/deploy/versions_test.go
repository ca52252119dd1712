package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// expectInstallationRejected checks that make install and make deploy fail with a message, before any write.
func expectInstallationRejected(t *testing.T, e *harness.Env, handlers *http.ServeMux, want string) {
	t.Helper()
	// If make deploy passes its checks, the invalid platform stops it before the build.
	for _, command := range []string{"make install", "make deploy IMAGE=127.0.0.1:1/controller PLATFORMS=none"} {
		out, err := runThroughProxy(t, e, handlers, command)
		if err == nil {
			t.Errorf("%s succeeded, want an error", command)
		}
		harness.ExpectOutput(t, out, want)
	}
}

// runThroughProxy runs commands in the repository, and fails the test if they write to the cluster.
// Requests that match none of the handlers go to the API server.
func runThroughProxy(t *testing.T, e *harness.Env, handlers *http.ServeMux, commands string) (string, error) {
	t.Helper()
	target, err := url.Parse(e.Cluster.RESTConfig().Host)
	harness.Must(t, err)
	apiServer := httputil.NewSingleHostReverseProxy(target)
	apiServer.Transport, err = rest.TransportFor(e.Cluster.RESTConfig())
	harness.Must(t, err)

	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, pattern := handlers.Handler(r)
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("got the request %s %s, want no writes", r.Method, r.URL)
			w.WriteHeader(http.StatusForbidden)
		case pattern != "":
			handler.ServeHTTP(w, r)
		default:
			apiServer.ServeHTTP(w, r)
		}
	}))
	defer proxy.Close()

	shell := e.NewShell(t)
	shell.Write(t, "kubeconfig", fmt.Sprintf(`current-context: proxy
contexts: [{name: proxy, context: {cluster: proxy}}]
clusters: [{name: proxy, cluster: {server: %q}}]`, proxy.URL))

	return shell.Try(t, "export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache\n"+inRepository(commands))
}

const checkVersions = "source hack/context.sh; require_versions"

func TestKubernetesVersions(t *testing.T) {
	uninstall(t)
	withVersion := func(version string) *http.ServeMux {
		handlers := http.NewServeMux()
		handlers.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"gitVersion": %q}`, version) })
		return handlers
	}

	expectInstallationRejected(t, &env, withVersion("v1.32.3-eks-4096722"), "… runs Kubernetes 1.32: the controller needs 1.33 or later")

	if out, err := runThroughProxy(t, &env, withVersion("v1.33.0-gke.1"), checkVersions); err != nil || out != "" {
		t.Errorf("got error %v and output %q on Kubernetes 1.33, want neither", err, out)
	}
}

func TestVersionChecksWithoutResponse(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	handlers := http.NewServeMux()
	handlers.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		<-r.Context().Done()
	})

	if out, err := runThroughProxy(t, &env, handlers, checkVersions); err != nil || out != "" {
		t.Errorf("got error %v and output %q, want neither", err, out)
	}
	if requests.Load() == 0 {
		t.Error("invalid test setup: the checks sent no request to the proxy")
	}
}

// TestJobSetVersions turns JobSet's CRD into those of earlier releases, by removing the fields that they lack.
func TestJobSetVersions(t *testing.T) {
	t.Parallel()
	old, err := harness.Start(t.Context(), cluster.APIServerOnly())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, old.Stop()) })

	source, err := cluster.ModuleDir(t.Context(), "sigs.k8s.io/jobset")
	harness.Must(t, err)
	old.Kubectl(t, "create", "-f", filepath.Join(source, "config", "components", "crd", "bases", "jobset.x-k8s.io_jobsets.yaml"))

	removeField := func(parent, name string) {
		t.Helper()
		path := "/spec/versions/0/schema/openAPIV3Schema/properties/" + parent + "/properties/" + name
		old.Kubectl(t, "patch", "crd", "jobsets.jobset.x-k8s.io", "--type=json", "-p", fmt.Sprintf(`[{"op": "remove", "path": %q}]`, path))
		harness.Eventually(t, harness.Timeout, func() string {
			schema, err := old.TryKubectl(t.Context(), "get", "--raw", "/openapi/v3/apis/jobset.x-k8s.io/v1alpha2")
			if err != nil || strings.Contains(schema, `"`+name+`":`) {
				return fmt.Sprintf("the API server has not published a schema without %s (error: %v)", name, err)
			}
			return ""
		})
	}

	const message = "CRD jobsets.jobset.x-k8s.io is older than JobSet v0.11"
	shell := old.NewShell(t)
	kubeconfig, _ := old.NewIdentity(t) // has only the controller's permissions
	controller := fmt.Sprintf("%q --kubeconfig %q --leader-elect=false --webhook=false --bind-address=127.0.0.1:0", old.Binary, kubeconfig)
	expectControllerRuns := func(t *testing.T, wantErrors int) {
		t.Helper()
		process := startInBackground(t, shell, "exec "+controller)
		waitForLogLine(t, process.log, "Starting workers")
		if log := readFile(t, process.log); strings.Count(log, message) != wantErrors {
			t.Errorf("want %d errors about JobSet's version, got:\n%s", wantErrors, log)
		}
	}

	t.Run("the pinned version is supported", func(t *testing.T) { expectControllerRuns(t, 0) })

	removeField("spec", "volumeClaimPolicies")
	t.Run("v0.10 stops an installation", func(t *testing.T) {
		expectInstallationRejected(t, old, http.NewServeMux(), "… "+message+" …")
	})
	t.Run("the controller logs one error on v0.10", func(t *testing.T) { expectControllerRuns(t, 1) })

	removeField("spec/properties/replicatedJobs/items", "groupName")
	t.Run("the controller exits on v0.8", func(t *testing.T) {
		process := startInBackground(t, shell, controller+` || echo "exit code $?"`)
		waitForLogLine(t, process.log, "exit code 1")
		if log := readFile(t, process.log); !strings.Contains(log, message) || strings.Contains(log, "Caches are synced") {
			t.Errorf("want an error about JobSet's version before the controller becomes ready, got:\n%s", log)
		}
	})
}
