//go:build linux

package main

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// crane is a shell expression for the path of the crane binary. It must be evaluated in the repository root.
const crane = `"$(go -C hack/tools tool -n crane)"`

// startRegistry starts an in-memory container registry on loopback and returns its address.
func startRegistry(t *testing.T) string {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	expectOutput(t, crane+" help", "registry") // Build crane before the timeout below starts.
	registry := shell(t, "exec "+crane+" registry serve --address "+address)
	if err := registry.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = registry.Process.Kill() // it may have exited already
		_ = registry.Wait()         // returns an error after the signal
	})
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := harness.Get(t.Context(), "http://"+address+"/v2/"); err != nil {
			return err.Error()
		}
		return ""
	})
	return address
}

// The nodes are simulated, so the test acts as the kubelet: it pulls the Deployment's image and runs the binary.
func TestBuildAndDeploy(t *testing.T) {
	prefix, registry := cloneRepository(t), startRegistry(t)
	env, err := harness.StartWithoutCRDs(t.Context(), cluster.FullStack())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := env.Stop(); err != nil {
			t.Error(err)
		}
	})
	admin := env.NewShell(t)
	deploy := prefix + strings.NewReplacer("REGISTRY", registry, "amd64", runtime.GOARCH).
		Replace(harness.Commands(t, "getting-started/installation.md", "make deploy"))
	expectFailure := func(command, want string) {
		t.Helper()
		if out, err := admin.Try(t, command); err == nil || !strings.Contains(out, want) {
			t.Fatalf("%s: got error %v, want an error and output containing %q:\n%s", command, err, want, out)
		}
	}
	expectFailure(prefix+"make deploy", `invalid IMAGE "trainjob-controller"`)

	admin.Run(t, "kubectl create -f - <<<'{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, "+
		"metadata: {name: validator.trainer.kubeflow.org}}'")
	expectFailure(deploy, "Kubeflow Trainer is installed")
	env.Kubectl(t, "delete", "validatingwebhookconfiguration", "validator.trainer.kubeflow.org")

	env.Kubectl(t, "create", "clusterrole", "trainjob-controller", "--verb=get", "--resource=pods")
	env.Kubectl(t, "annotate", "clusterrole", "trainjob-controller", "meta.helm.sh/release-name=trainjob")
	expectFailure(deploy, "Helm release trainjob manages the controller")
	env.Kubectl(t, "delete", "clusterrole", "trainjob-controller")

	// Taint the nodes to block the rollout until the test has started the webhook server.
	env.Kubectl(t, "taint", "nodes", "--all", "example.com/hold:NoSchedule")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		if out, err := admin.Try(t, deploy); err != nil {
			t.Errorf("make deploy failed: %v\n%s", err, out)
		}
	})
	// Wait for the last object that kubectl applies. There is no timeout, because an uncached build can take several minutes.
	for !t.Failed() {
		if _, err := env.TryKubectl(t.Context(), "wait", "--for=create", "validatingwebhookconfiguration/trainjob-controller"); err == nil {
			break
		}
	}
	const getImage = "kubectl -n trainjob-system get deployment trainjob-controller -o jsonpath={..image}"
	image := admin.Run(t, getImage)
	if want := registry + "/trainjob-controller@sha256:"; !strings.HasPrefix(image, want) {
		t.Fatalf("got image %q, want prefix %q", image, want)
	}
	pull := func(image string) {
		t.Helper()
		admin.Run(t, prefix+fmt.Sprintf("%s export --platform linux/%s %s - | tar -xC %q", crane, runtime.GOARCH, image, admin.Path(".")))
	}
	pull(image)

	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	kubeconfig, _ := env.NewIdentity(t)
	controller, err := harness.LaunchController(admin.Path("trainjob-controller"), kubeconfig, admin.Path("controller.log"),
		append(harness.WebhookFlags(address), harness.LeaseNamespaceFlag)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = controller.Kill() }) // it may have exited already
	if err := errors.Join(env.RedirectWebhooks(t.Context(), address), controller.WaitForReady(t.Context()),
		env.WaitForWebhooks(t.Context())); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "taint", "nodes", "--all", "example.com/hold-")
	wg.Wait()

	admin.Run(t, "kubectl apply -f artifacts/examples/plain.yaml")
	env.WaitForState(t, "default", "plain", trainer.TrainJobComplete, "", 3*harness.Timeout)
	pull(admin.Run(t, "kubectl -n trainjob-system get deployment trainjob-controller -o 'jsonpath={..preflight-image}'"))
	admin.Run(t, "test -x preflight")

	// Deploying again with an explicit tag pushes that tag and leaves the Deployment unchanged.
	env.Kubectl(t, "delete", "validatingwebhookconfiguration,mutatingwebhookconfiguration", "trainjob-controller") // Undo the redirect.
	tagged := strings.Replace(deploy, registry+"/trainjob-controller", registry+"/trainjob-controller:dev", 1)
	if out := admin.Run(t, tagged); !strings.Contains(out, "deployment.apps/trainjob-controller unchanged") {
		t.Errorf("expected the second make deploy not to change the Deployment:\n%s", out)
	}
	expectOutput(t, crane+" digest --full-ref "+registry+"/trainjob-controller:dev", image)
}
