package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// Objects can be applied in any order, so the controller may start before its CRDs and RBAC rules exist. It must
// become ready without a restart.
func TestInstall(t *testing.T) {
	ctx := t.Context()
	for _, path := range []string{harness.ArtifactPath("deploy", "base", "namespace.yaml"), harness.ArtifactPath("rbac", "service-account.yaml")} {
		env.Kubectl(t, "apply", "-f", path)
	}
	kubeconfig, _ := env.NewIdentity(t)
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	args := append(containerArgs(t, renderDeployment(t, harness.ArtifactPath("deploy"))),
		"--webhook-bind-address="+address, "--webhook-extra-sans=127.0.0.1", "--webhook-namespace="+harness.SystemNamespace)
	c, err := harness.LaunchController(env.Binary, kubeconfig, filepath.Join(t.TempDir(), "controller.log"), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Kill() }) // fails if already stopped
	harness.Eventually(t, harness.Timeout, func() string {
		_, err := c.Get(ctx, "/readyz")
		if err == nil {
			t.Fatal("expected the controller not to be ready before its CRDs and RBAC rules exist")
		}
		if !strings.Contains(err.Error(), "trainjobs") {
			return "/readyz does not mention the missing resource: " + err.Error()
		}
		return ""
	})
	if _, err := c.Get(ctx, "/healthz"); err != nil {
		t.Errorf("liveness check failed while waiting for CRDs: %v", err)
	}

	expectIdempotentApply(t, "-k", harness.ArtifactPath("deploy"))
	waitForReplicas(t, 2)
	// The pods are simulated, so point the webhooks at the local process instead of the Service.
	if err := env.RedirectWebhooks(ctx, address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // t.Context() is canceled before cleanup runs
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", harness.ArtifactPath("webhook"), "--ignore-not-found"); err != nil {
			t.Errorf("failed to delete the webhook configurations: %v: %s", err, out)
		}
	})
	if err := errors.Join(c.WaitForReady(ctx), env.WaitForWebhooks(ctx)); err != nil {
		t.Fatal(err)
	}
	env.Kubectl(t, "apply", "-k", harness.ArtifactPath("runtimes"))
	namespace := metav1.NamespaceDefault // the example's namespace
	env.Kubectl(t, "apply", "-f", harness.ArtifactPath("examples", "plain.yaml"))
	env.WaitForState(t, namespace, "plain", trainer.TrainJobComplete, "", 3*harness.Timeout)
	events := env.Audit(t, 0, cluster.AuditFilter{User: harness.ControllerUser, Namespace: namespace, Resource: "jobsets", Verbs: []string{"create"}})
	if len(events) != 1 || events[0].Code != 201 {
		t.Errorf("got JobSet create requests %+v from the ServiceAccount, want one that succeeded", events)
	}
	t.Run("inline commands in the administrator docs", func(t *testing.T) { runInlineCommands(t, "plain") })

	expectNestedManagedFieldsRejected(t, namespace, "plain")
	if err := c.Stop(); err != nil {
		t.Error(err)
	}
	expectNestedManagedFieldsRejected(t, namespace, "plain") // The webhook is now unavailable.
}

// expectNestedManagedFieldsRejected checks that an update cannot make TrainJobs unlistable.
func expectNestedManagedFieldsRejected(t *testing.T, namespace, name string) {
	t.Helper()
	// Large metadata goes to the webhook that limits the size before it reaches the policy.
	for depth, want := range map[int]string{1000: "trainjob-managed-fields", harness.UnlistableDepth: "mutate-trainjob"} {
		harness.Eventually(t, harness.Timeout, func() string {
			job := env.TrainJob(t, namespace, name)
			job.ManagedFields = append(job.ManagedFields, harness.NestedManagedFields(trainer.SchemeGroupVersion.String(), depth))
			_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Update(t.Context(), job, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
			if !strings.Contains(fmt.Sprint(err), want) {
				return fmt.Sprintf("got error %v for %d levels, want a rejection by %s", err, depth, want)
			}
			return ""
		})
	}
}

// expectIdempotentApply applies a directory or file twice. It checks that the first apply has no warnings and the
// second changes nothing.
func expectIdempotentApply(t *testing.T, flag, path string) {
	t.Helper()
	first := env.Kubectl(t, "apply", "--validate=strict", flag, path)
	if strings.Contains(first, "Warning") {
		t.Errorf("applying %s printed a warning:\n%s", path, first)
	}
	for line := range strings.Lines(env.Kubectl(t, "apply", "--validate=strict", flag, path)) {
		// kubectl always replaces the selector of a PodDisruptionBudget.
		if !strings.HasSuffix(strings.TrimSpace(line), " unchanged") && !strings.HasPrefix(line, "poddisruptionbudget") {
			t.Errorf("expected the second apply of %s to be a no-op, got: %s", path, line)
		}
	}
}

// The overlays are applied in sequence, as if an administrator switched between them.
func TestOverlays(t *testing.T) {
	installCertManagerCRDs(t)
	ensureCRDs(t)
	for _, path := range append(listOverlays(t), harness.ArtifactPath("deploy", "base")) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want := int32(2)
			if name := filepath.Base(path); name == "single" || name == "base" {
				want = 1
			}
			expectIdempotentApply(t, "-f", renderWithoutCRDs(t, path))
			// Pod Security admission rejects pods rather than Deployments, so wait for the pods.
			waitForReplicas(t, want)
			nodes := map[string]bool{}
			for _, pod := range listControllerPods(t) {
				if pod.DeletionTimestamp.IsZero() {
					nodes[pod.Spec.NodeName] = true
				}
			}
			if len(nodes) != int(want) {
				t.Errorf("got pods on nodes %v, want %d distinct nodes", nodes, want)
			}
		})
	}
	out := env.Kubectl(t, "delete", "-k", harness.ArtifactPath("deploy"), "--ignore-not-found", "--wait=true", "--timeout=120s")
	for _, kind := range []string{"namespace", "customresourcedefinition", "clusterrole", "deployment"} {
		if !strings.Contains(out, kind) {
			t.Errorf("expected kubectl to delete a %s, got:\n%s", kind, out)
		}
	}
}

// renderWithoutCRDs renders a kustomization to a file and returns its path. It omits CRDs that are identical to those in
// artifacts/deploy, because they are already installed and are slow to apply.
func renderWithoutCRDs(t *testing.T, path string) string {
	t.Helper()
	var texts []string
	for _, d := range render(t, path) {
		same := func(other document) bool { return other.text == d.text }
		if d.Kind != "CustomResourceDefinition" || !slices.ContainsFunc(render(t, harness.ArtifactPath("deploy")), same) {
			texts = append(texts, d.text)
		}
	}
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(strings.Join(texts, "\n---\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// ensureCRDs installs the project's CRDs unless an earlier test has done so.
func ensureCRDs(t *testing.T) {
	t.Helper()
	if _, err := env.Trainer.TrainerV1alpha1().TrainJobs("").List(t.Context(), metav1.ListOptions{}); err == nil {
		return
	}
	if err := env.Cluster.InstallCRDs(t.Context(), harness.ArtifactPath("crds")); err != nil {
		t.Fatal(err)
	}
}

func installCertManagerCRDs(t *testing.T) {
	t.Helper()
	installModuleCRDs(t, "github.com/cert-manager/cert-manager@v1.22.0",
		"deploy/crds/cert-manager.io_issuers.yaml", "deploy/crds/cert-manager.io_certificates.yaml")
}

// installModuleCRDs installs CRDs from a Go module, specified as PATH@VERSION.
func installModuleCRDs(t *testing.T, module string, files ...string) {
	t.Helper()
	dir, err := cluster.ModuleDir(t.Context(), module)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if err := env.Cluster.InstallCRDs(t.Context(), filepath.Join(dir, file)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMonitoringManifests(t *testing.T) {
	t.Parallel()
	const crds = "example/prometheus-operator-crd/monitoring.coreos.com_"
	installModuleCRDs(t, "github.com/prometheus-operator/prometheus-operator@v0.96.0",
		crds+"servicemonitors.yaml", crds+"prometheusrules.yaml")
	env.Kubectl(t, "apply", "-f", harness.ArtifactPath("deploy", "base", "namespace.yaml"))
	printed := env.NewShell(t).Run(t, harness.Commands(t, "admin/operations.md", "kubectl apply -k artifacts/monitoring"))
	harness.ExpectOutput(t, printed, "prometheusrule… created\nservicemonitor… created")
}

// A ConfigMap is limited to 1 MiB.
func TestDashboardSize(t *testing.T) {
	t.Parallel()
	env.Kubectl(t, "create", "namespace", "monitoring")
	t.Cleanup(func() {
		_, _ = env.TryKubectl(context.Background(), "delete", "namespace", "monitoring", "--wait=false")
	})
	env.NewShell(t).Run(t, harness.Commands(t, "admin/operations.md", "kubectl -n monitoring"))
}

func TestKustomizeBuild(t *testing.T) {
	var built int
	err := filepath.WalkDir(harness.ArtifactPath(), func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.Name() != "kustomization.yaml" {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil || strings.Contains(string(data), "kind: Component") {
			return err // components are built through overlays
		}
		if len(render(t, filepath.Dir(path))) == 0 {
			t.Errorf("%s renders no objects", path)
		}
		built++
		return nil
	})
	if err != nil || built < 9 {
		t.Errorf("built %d kustomizations (error: %v), want at least 9", built, err)
	}
}

// Setting the kustomization's namespace must update the namespace of every object and every namespace reference. The
// cert-manager overlay also needs the transformer described in docs/reference/installation.md#change-the-namespace.
func TestCustomNamespace(t *testing.T) {
	for name, c := range map[string]struct{ base, extraResource, transformer string }{
		"default":         {base: harness.ArtifactPath("deploy")},
		"with monitoring": {base: harness.ArtifactPath("deploy"), extraResource: harness.ArtifactPath("monitoring")},
		"cert-manager": {
			base:        harness.ArtifactPath("deploy", "overlays", "cert-manager"),
			transformer: harness.ArtifactPath("deploy", "transformers", "cert-manager-namespace"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			// The temporary directory path may contain a symlink, which would break the relative paths.
			dir, err := filepath.EvalSymlinks(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			relative := func(path string) string {
				path, err := filepath.Rel(dir, path)
				if err != nil {
					t.Fatal(err)
				}
				return path
			}
			kustomization := "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nnamespace: elsewhere\nresources:\n- " + relative(c.base) + "\n"
			if c.extraResource != "" {
				kustomization += "- " + relative(c.extraResource) + "\n"
			}
			if c.transformer != "" {
				kustomization += "transformers: [" + relative(c.transformer) + "]\n"
			}
			if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(kustomization), 0o644); err != nil {
				t.Fatal(err)
			}
			checkNoDefaultNamespace(t, dir)
		})
	}
}

// checkNoDefaultNamespace checks that no rendered object is in the default install namespace or refers to it.
func checkNoDefaultNamespace(t *testing.T, dir string) {
	t.Helper()
	documents := render(t, dir)
	for _, d := range documents {
		if strings.Contains(d.text, harness.SystemNamespace) {
			t.Errorf("%s %s still refers to %s:\n%s", d.Kind, d.Name, harness.SystemNamespace, d.text)
		}
		if d.Kind == "Deployment" && !strings.Contains(d.text, "--leader-elect-resource-namespace=$(POD_NAMESPACE)") {
			t.Errorf("the leader election Lease is not in the pod's namespace:\n%s", d.text)
		}
		if source, found := d.Annotations["cert-manager.io/inject-ca-from"]; found && source != "elsewhere/trainjob-controller-webhook" {
			t.Errorf("%s injects the CA from %s, want the new namespace", d.Kind, source)
		}
	}
	for name, c := range specsByName[certificate](t, documents, "Certificate") {
		want := []string{"trainjob-controller-webhook.elsewhere.svc", "trainjob-controller-progress.elsewhere.svc"}
		if !c.IsCA && !slices.Equal(c.DNSNames, want) {
			t.Errorf("Certificate %s has DNS names %v, want %v", name, c.DNSNames, want)
		}
	}
	for _, arg := range containerArgs(t, renderDeployment(t, dir)) {
		if strings.Contains(arg, "namespace") && !strings.HasSuffix(arg, "=elsewhere") {
			t.Errorf("argument %s does not use the new namespace", arg)
		}
	}
}

func TestPodHardening(t *testing.T) {
	for _, path := range listOverlays(t) {
		d := renderDeployment(t, path)
		spec := d.Spec.Template.Spec
		container := spec.Containers[0]
		for problem, found := range map[string]bool{
			"runs as root":                   spec.SecurityContext == nil || !*spec.SecurityContext.RunAsNonRoot || *spec.SecurityContext.RunAsUser == 0,
			"has a writable root filesystem": container.SecurityContext == nil || !*container.SecurityContext.ReadOnlyRootFilesystem,
			"has no CPU request":             container.Resources.Requests.Cpu().IsZero(),
			"has no memory request":          container.Resources.Requests.Memory().IsZero(),
			"has no memory limit":            container.Resources.Limits.Memory().IsZero(),
			"has no CPU limit":               container.Resources.Limits.Cpu().IsZero(),
			"is missing a probe":             container.LivenessProbe == nil || container.ReadinessProbe == nil,
			"uses the wrong ServiceAccount":  spec.ServiceAccountName != harness.ServiceAccount,
		} {
			if found {
				t.Errorf("%s: the pod %s", path, problem)
			}
		}
		if *spec.TerminationGracePeriodSeconds < 20 {
			t.Errorf("%s: got terminationGracePeriodSeconds %d, want at least 20", path, *spec.TerminationGracePeriodSeconds)
		}
	}
}

// The guides create the runtimes as soon as the rollout is complete. kube-proxy can need five seconds to send the
// webhook's traffic to a new pod.
func TestRolloutWaitsForService(t *testing.T) {
	if got := renderDeployment(t, harness.ArtifactPath("deploy")).Spec.MinReadySeconds; got < 5 {
		t.Errorf("got minReadySeconds %d, want at least 5", got)
	}
}

func TestGoMemLimit(t *testing.T) {
	container := renderDeployment(t, harness.ArtifactPath("deploy")).Spec.Template.Spec.Containers[0]
	limits := container.Resources.Limits
	for _, v := range container.Env {
		if want := fmt.Sprintf("%dMiB", limits.Memory().Value()*9/10>>20); v.Name == "GOMEMLIMIT" && v.Value != want {
			t.Errorf("GOMEMLIMIT is %s, want %s", v.Value, want)
		}
	}
}

// An administrator can give the pod a kubeconfig, which turns off the webhooks and binds to loopback by default.
func TestServerFlagsAreExplicit(t *testing.T) {
	flags := map[string]string{"health": "--bind-address", "metrics": "--metrics-bind-address", "webhook": "--webhook-bind-address"}
	for _, path := range listOverlays(t) {
		container := renderDeployment(t, path).Spec.Template.Spec.Containers[0]
		want := []string{"--webhook"}
		if filepath.Base(path) == "no-webhook" {
			want = []string{"--webhook=false"}
		}
		for _, port := range container.Ports {
			want = append(want, fmt.Sprintf("%s=:%d", flags[port.Name], port.ContainerPort))
		}
		for _, arg := range want {
			if !slices.Contains(container.Args, arg) {
				t.Errorf("%s: got the arguments %v, want %s among them", path, container.Args, arg)
			}
		}
	}
}
