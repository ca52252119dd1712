package deploy

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/workerhook"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// Building images is too slow for this suite, so the test applies the manifests of make deploy itself. The pods are simulated
// and the controller runs as a local process. TestInstallation in test/e2e runs the whole page on real nodes.
func TestClusterQuickstart(t *testing.T) {
	// Remove anything that earlier tests installed.
	if out, err := env.TryKubectl(t.Context(), "delete", "-k", harness.ArtifactPath("deploy"), "--ignore-not-found", "--timeout=120s"); err != nil {
		t.Fatalf("failed to uninstall the controller: %v: %s", err, out)
	}
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	shell.Write(t, "kustomization.yaml", "resources: [artifacts/deploy]\ncomponents: [artifacts/deploy/components/progress]\n")
	shell.Run(t, "kubectl apply -k .\nkubectl -n trainjob-system rollout status deployment/trainjob-controller --timeout=5m")
	startLocalController(t)
	// Restart kube-controller-manager, whose garbage collector takes 30 seconds to discover new CRDs.
	harness.Must(t, env.Cluster.StopComponent(cluster.ControllerManager))
	harness.Must(t, env.Cluster.StartComponent(t.Context(), cluster.ControllerManager))
	shell.Run(t, "kubectl apply -k artifacts/runtimes")

	// The guide does not delete this namespace, so it keeps the ConfigMap of the worker hook.
	other := env.CreateNamespace(t)
	env.Kubectl(t, "-n", other, "create", "configmap", "mine")
	shell.Run(t, "sed 's/namespace: default/namespace: "+other+"/' artifacts/examples/torch.yaml | kubectl create -f -")
	env.WaitForState(t, other, "torch", trainer.TrainJobComplete, "", 3*harness.Timeout)
	env.Kubectl(t, "-n", other, "get", "configmap", workerhook.ConfigMapName())

	harness.Must(t, env.ServeLogs(t.Context(), func(pod, _ string) string {
		index, _, _ := strings.Cut(strings.TrimPrefix(pod, "train-node-0-"), "-")
		return "rank " + index + " of 2\n"
	}))
	for _, section := range harness.Guide(t, "getting-started/installation.md") {
		for i, block := range section.Blocks {
			harness.ExpectOutput(t, shell.Run(t, block), section.Output[i])
			if t.Failed() {
				t.Fatalf("failed to run guide section %q", section.Heading)
			}
		}
	}

	if left := shell.Run(t, "kubectl get -k . --ignore-not-found -o name"); left != "" {
		t.Errorf("the uninstallation left these objects:\n%s", left)
	}
	left := env.Kubectl(t, "-n", other, "get", "configmaps", "-o", "name")
	if strings.Contains(left, "hook") || !strings.Contains(left, "mine") {
		t.Errorf("got these ConfigMaps after the uninstallation, want only that of the worker hook to be deleted:\n%s", left)
	}
}

// startLocalController runs the controller with the Deployment's arguments and points the webhooks at it.
func startLocalController(t *testing.T) {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	kubeconfig, _ := env.NewIdentity(t)
	args := append(containerArgs(t, renderDeployment(t, harness.ArtifactPath("deploy"))),
		"--webhook-bind-address="+address, "--webhook-extra-sans=127.0.0.1", "--webhook-namespace="+harness.SystemNamespace)
	c, err := harness.LaunchController(env.Binary, kubeconfig, filepath.Join(t.TempDir(), "controller.log"), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Kill() // it may have exited after the guide removed its permissions
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", harness.ArtifactPath("webhook"), "--ignore-not-found"); err != nil {
			t.Errorf("failed to delete the webhook configurations: %v: %s", err, out)
		}
	})
	if err := errors.Join(env.RedirectWebhooks(t.Context(), address), c.WaitForReady(t.Context()), env.WaitForWebhooks(t.Context())); err != nil {
		t.Fatal(err)
	}
}

var inlineCommandRegexp = regexp.MustCompile("`(kubectl(?: [^ `]+){3,})`")

// runInlineCommands runs the kubectl commands that appear as inline code in the docs against a cluster with
// one TrainJob. Destructive commands run in dry-run mode.
func runInlineCommands(t *testing.T, job string) {
	installCertManagerCRDs(t)
	if err := env.ServeLogs(t.Context(), func(string, string) string { return "a line\n" }); err != nil {
		t.Fatal(err)
	}
	shell, pod := env.NewShell(t), listControllerPods(t)[0]
	fill := strings.NewReplacer("NAME", job, "POD", pod.Name, "NODE", pod.Spec.NodeName,
		"delete -k", "delete --dry-run=server -k", "delete deployment", "delete --dry-run=server deployment")
	var commands []string
	for _, page := range []string{"getting-started/installation.md", "reference/installation.md", "troubleshooting/alerts.md"} {
		text, err := os.ReadFile(filepath.Join(harness.SourceDir(), "docs", page))
		found := inlineCommandRegexp.FindAllStringSubmatch(string(text), -1)
		if len(found) == 0 {
			t.Fatalf("found no inline commands in %s (error: %v)", page, err)
		}
		for _, match := range found {
			if command := fill.Replace(match[1]); !strings.Contains(command, "port-forward") && !slices.Contains(commands, command) { // covered by test/e2e
				commands = append(commands, command)
			}
		}
	}
	for _, command := range commands {
		if shell.Run(t, command); strings.Contains(command, "rollout restart") {
			waitForReplicas(t, 2)
		}
	}
}
