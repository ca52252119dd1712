package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"helm.sh/helm/v4/pkg/action"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/cli"
	"helm.sh/helm/v4/pkg/kube"
	helmrelease "helm.sh/helm/v4/pkg/release/v1"
)

// controlPlane is a real API server, which takes or refuses what Helm sends. Nothing runs on
// it: test/integration/deploy sees to it that the Deployment does.
type controlPlane struct{ kubeconfig, kubectl string }

// startControlPlane has the main module start one, which ends with the test.
func startControlPlane(t *testing.T) controlPlane {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	program, dir := filepath.Join(t.TempDir(), "localcluster"), filepath.Join(t.TempDir(), "cluster")
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		var out bytes.Buffer
		cmd.Dir, cmd.Stdout, cmd.Stderr = root, &out, os.Stderr
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, &out)
		}
		return out.String()
	}
	run("go", "build", "-o", program, "./test/cluster/cmd/localcluster")
	t.Cleanup(func() { run(program, "-dir", dir, "down") })
	said := regexp.MustCompile(`KUBECONFIG=(.+)\nkubectl: (.+)\n`).FindStringSubmatch(run(program, "-dir", dir, "-bare", "up"))
	if said == nil {
		t.Fatal("localcluster does not say where its kubeconfig and kubectl are")
	}
	return controlPlane{kubeconfig: said[1], kubectl: said[2]}
}

// run runs kubectl, which must end well.
func (c controlPlane) run(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(c.kubectl, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+c.kubeconfig)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// helm is the configuration of Helm's commands.
func (c controlPlane) helm(t *testing.T) *action.Configuration {
	t.Helper()
	settings := cli.New()
	settings.KubeConfig = c.kubeconfig
	settings.SetNamespace(own)
	configuration := action.NewConfiguration()
	if err := configuration.Init(settings.RESTClientGetter(), own, "secret"); err != nil {
		t.Fatal(err)
	}
	return configuration
}

// upgrade returns the notes that Helm prints.
func (c controlPlane) upgrade(t *testing.T, to *chart.Chart, values map[string]any) string {
	t.Helper()
	upgrade := action.NewUpgrade(c.helm(t))
	upgrade.Namespace, upgrade.ResetThenReuseValues = own, true
	upgrade.WaitStrategy = kube.HookOnlyStrategy
	upgraded, err := upgrade.Run("trainjob", to, values)
	if err != nil {
		t.Fatalf("helm upgrade: %v", err)
	}
	return upgraded.(*helmrelease.Release).Info.Notes
}

// test is helm test. There are no nodes: its pod has to be admitted, and is then said to have succeeded.
func (c controlPlane) test(t *testing.T) {
	t.Helper()
	c.run(t, "-n", own, "create", "serviceaccount", "default")
	test := action.NewReleaseTesting(c.helm(t))
	test.Namespace, test.Timeout = own, 3*time.Minute
	ended := make(chan error, 1)
	go func() {
		_, cleanUp, err := test.Run("trainjob")
		ended <- errors.Join(err, cleanUp())
	}()
	const pod = "pod/trainjob-controller-test"
	c.run(t, "-n", own, "wait", pod, "--for=create", "--timeout=2m")
	c.run(t, "-n", own, "patch", pod, "--subresource=status", "-p", `{"status":{"phase":"Succeeded"}}`)
	if err := <-ended; err != nil {
		t.Fatalf("helm test: %v", err)
	}
}

// older is the chart as of a version in which TrainJobs had no short name yet.
func older(t *testing.T) *chart.Chart {
	t.Helper()
	c := loaded(t)
	c.Metadata.Version = "0.0.1"
	const shortName = "    shortNames:\n    - tj\n"
	for _, file := range c.Templates {
		if strings.HasSuffix(file.Name, "crd-trainjobs.trainer.kubeflow.org.yaml") && bytes.Contains(file.Data, []byte(shortName)) {
			file.Data = bytes.Replace(file.Data, []byte(shortName), nil, 1)
			return c
		}
	}
	t.Fatal("the CRD of TrainJobs is not in the chart, or has no short name")
	return nil
}

func loaded(t *testing.T) *chart.Chart {
	t.Helper()
	found, err := loader.Load(folder)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// What docs/helm.md says of a release's life, done by Helm.
func TestHelmInstallsUpgradesAndUninstalls(t *testing.T) {
	if os.Getenv("TRAINJOB_HELM") == "" {
		t.Skip("needs a control plane: make test-integration sets TRAINJOB_HELM")
	}
	c := startControlPlane(t)
	c.run(t, "create", "namespace", own)
	c.run(t, "label", "namespace", own, "pod-security.kubernetes.io/enforce=restricted")
	install := action.NewInstall(c.helm(t))
	install.ReleaseName, install.Namespace = "trainjob", own
	install.WaitStrategy = kube.HookOnlyStrategy
	if _, err := install.Run(older(t), nil); err != nil {
		t.Fatalf("helm install: %v", err)
	}
	if replicas := c.run(t, "-n", own, "get", "deployment", "trainjob-controller", "-o", "jsonpath={.spec.replicas}"); replicas != "2" {
		t.Errorf("%s replicas, want 2", replicas)
	}
	shortNames := func() string {
		return c.run(t, "get", "crd", "trainjobs.trainer.kubeflow.org", "-o", "jsonpath={.spec.names.shortNames}")
	}
	if got := shortNames(); got != "" {
		t.Fatalf("the older chart's CRD has the short names %s already", got)
	}

	c.test(t)

	// Nobody answers the webhook here: it goes before there are objects to judge.
	c.upgrade(t, loaded(t), map[string]any{"webhook": map[string]any{"certificates": "none"}})
	if got := shortNames(); got != `["tj"]` {
		t.Errorf("the CRD has the short names %s after the upgrade, want tj", got)
	}
	notes := c.upgrade(t, loaded(t), map[string]any{"runtimes": map[string]any{"install": true}})
	if hooks := c.run(t, "get", "validatingwebhookconfigurations", "-o", "name"); strings.Contains(hooks, "/trainjob-controller\n") {
		t.Error("the upgrade has not kept webhook.certificates=none")
	}
	// The notes have a job to begin with, which somebody without this repository can run.
	_, job, found := strings.Cut(notes, "kubectl apply -f - <<EOF\n")
	job, _, ends := strings.Cut(job, "EOF\n")
	if !found || !ends {
		t.Fatalf("there is no job in the notes:\n%s", notes)
	}
	file := filepath.Join(t.TempDir(), "job.yaml")
	if err := os.WriteFile(file, []byte(job), 0o600); err != nil {
		t.Fatal(err)
	}
	c.run(t, "apply", "-f", file)

	uninstall := action.NewUninstall(c.helm(t))
	uninstall.WaitStrategy = kube.HookOnlyStrategy
	if _, err := uninstall.Run("trainjob"); err != nil {
		t.Fatalf("helm uninstall: %v", err)
	}
	c.run(t, "get", "trainjob", "hello") // with its CRD
	if left := c.run(t, "get", "clustertrainingruntimes,clusterroles,deployments", "-A", "-o", "name"); strings.Contains(left, "trainjob-controller") || strings.Contains(left, "clustertrainingruntime") {
		t.Errorf("left after uninstalling:\n%s", left)
	}
	c.run(t, "delete", "crd", "trainjobs.trainer.kubeflow.org", "trainingruntimes.trainer.kubeflow.org", "clustertrainingruntimes.trainer.kubeflow.org")
}
