package deploy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// inRepository returns a script that runs commands in the repository root. It removes the Go settings
// of the tests, with which make would compile all packages again, and on one core.
func inRepository(commands string) string {
	return fmt.Sprintf("unset GOFLAGS GOEXPERIMENT GOMAXPROCS\ncd %q\n%s", harness.SourceDir(), commands)
}

// foreignCRD stands for the CRD that Kubeflow Trainer leaves behind.
const foreignCRD = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
  metadata: {name: trainjobs.trainer.kubeflow.org},
  spec: {group: trainer.kubeflow.org, scope: Namespaced, names: {kind: TrainJob, plural: trainjobs},
    versions: [{name: v1alpha1, served: true, storage: true,
      schema: {openAPIV3Schema: {type: object, properties: {status: {type: object}}}}}]}}`

func TestInstallOverTrainersCRD(t *testing.T) {
	uninstall(t)
	t.Cleanup(func() { uninstall(t) })
	shell := env.NewShell(t)
	shell.Write(t, "crd.yaml", "---\n"+foreignCRD)
	shell.Run(t, `kubectl create -f crd.yaml && kubectl wait --for=condition=Established --timeout=2m -f crd.yaml
kubectl create --raw /apis/trainer.kubeflow.org/v1alpha1/namespaces/default/trainjobs -f - \
  <<<'{"apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "old"}}'`)

	out, err := shell.Try(t, inRepository("make install"))
	if err == nil || !strings.Contains(out, "TrainJobs exist: follow steps 1, 4 and 5") {
		t.Errorf("got error %v, want one that names the steps of the migration:\n%s", err, out)
	}

	shell.Run(t, "kubectl -n default delete trainjob old")
	out, err = shell.Try(t, inRepository("make install"))
	advice := regexp.MustCompile(`(?m)^ +kubectl .* apply --server-side .*$`).FindString(out)
	if err == nil || advice == "" || strings.Contains(out, "delete") {
		t.Fatalf("got error %v, want one that advises only a server-side apply:\n%s", err, out)
	}
	harness.ExpectOutput(t, shell.Run(t, inRepository(advice+"\nmake install")), "…/torch-distributed created\nInstalled into context …")
}

// kubectl trainjob run reads a ClusterTrainingRuntime and creates a TrainJob, which Kubernetes' own edit role does not allow.
func TestInstallGrantsUserRoles(t *testing.T) {
	uninstall(t)
	t.Cleanup(func() { uninstall(t) })
	shell := env.NewShell(t)
	asEditor := " --as=developer -n " + newUser(t, "developer", "edit").namespace
	const listRoles = "kubectl get clusterroles,clusterrolebindings -l app.kubernetes.io/name=trainjob-controller -o name"
	before := shell.Run(t, listRoles)

	shell.Run(t, inRepository("make install"))
	// Roles are aggregated asynchronously.
	harness.Eventually(t, harness.Timeout, func() string {
		out, err := shell.Try(t, "kubectl get clustertrainingruntime torch-distributed"+asEditor+
			"\nsed '/namespace: default/d' artifacts/examples/torch.yaml | kubectl create --dry-run=server -f -"+asEditor)
		if err != nil {
			return "a user with the edit role cannot submit a TrainJob: " + out
		}
		return ""
	})

	shell.Run(t, inRepository("make uninstall"))
	if after := shell.Run(t, listRoles); after != before {
		t.Errorf("got these roles after make uninstall:\n%s\nwant those from before make install:\n%s", after, before)
	}
}

// TestEmptyCluster starts the controller on a cluster that has no CRDs, and then runs make install.
func TestEmptyCluster(t *testing.T) {
	t.Parallel()
	empty, err := harness.StartWithoutCRDs(t.Context(), cluster.APIServerOnly())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, empty.Stop()) })
	shell := empty.NewShell(t)

	// Tests have no network access, so the manifests are built from the JobSet source.
	source, err := cluster.ModuleDir(t.Context(), "sigs.k8s.io/jobset")
	harness.Must(t, err)
	empty.Kubectl(t, "kustomize", filepath.Join(source, "config", "default"), "-o", shell.Path("jobset.yaml"))
	_, version, _ := strings.Cut(filepath.Base(source), "@")
	minor := version[:strings.LastIndex(version, ".")]
	if !strings.Contains(readFile(t, filepath.Join(harness.SourceDir(), "hack", "install.sh")), "/download/"+minor+".") {
		t.Errorf("hack/install.sh does not download JobSet %s", minor)
	}

	const user = "developer"
	admin, restricted := shell.Path("admin"), shell.Path("restricted")
	harness.Must(t, empty.Cluster.WriteKubeconfig(admin, user, "system:masters"))
	harness.Must(t, empty.Cluster.WriteKubeconfig(restricted, user))
	install := func(kubeconfig, jobSet string) string {
		return inRepository(fmt.Sprintf("KUBECONFIG=%q make install JOBSET_MANIFESTS=%q", kubeconfig, shell.Path(jobSet)))
	}
	expectFailure := func(t *testing.T, command, want string) {
		t.Helper()
		if out, err := shell.Try(t, command); err == nil || !strings.Contains(out, want) {
			t.Errorf("got error %v, want an error and output containing %q:\n%s", err, want, out)
		}
	}
	// With these permissions, only the lookup of JobSet's CRD fails.
	shell.Run(t, `kubectl create clusterrole lookups --verb=get,list --resource=deployments,validatingwebhookconfigurations
kubectl create clusterrole crd --verb=get --resource=customresourcedefinitions --resource-name=trainjobs.trainer.kubeflow.org
for role in lookups crd; do kubectl create clusterrolebinding $role --clusterrole=$role --user=`+user+`; done`)

	controller := startInBackground(t, shell, outsidePod+" exec "+empty.Binary+" --kubeconfig "+admin)
	waitForLogLine(t, controller.log, "Waiting for missing CRDs")

	for want, object := range map[string]string{
		"Kubeflow Trainer is installed": `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration,
  metadata: {name: validator.trainer.kubeflow.org}}`,
		"is not from this project": foreignCRD,
		"already installed": `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: a, namespace: kube-public, labels: {app.kubernetes.io/name: trainjob-controller}},
  spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}}`,
	} {
		t.Run(want, func(t *testing.T) {
			shell.Write(t, "object.yaml", "---\n"+object)
			shell.Run(t, "kubectl create -f object.yaml")
			defer shell.Run(t, "kubectl delete -f object.yaml")
			expectFailure(t, install(admin, "jobset.yaml"), want)
			expectFailure(t, inRepository(fmt.Sprintf("KUBECONFIG=%q make uninstall", admin)), want)
		})
	}
	expectFailure(t, install(restricted, "jobset.yaml"), `"jobsets.jobset.x-k8s.io" is forbidden`)
	expectFailure(t, install(admin, "missing.yaml"), "JobSet is not fully installed")

	writes := cluster.AuditFilter{User: user, Verbs: []string{"create", "update", "patch", "delete"}}
	if requests := harness.CountRequests(empty.Audit(t, 0, writes)); len(requests) > 0 {
		t.Errorf("got the requests %v from the controller and make install, want no writes", requests)
	}

	harness.ExpectOutput(t, shell.Run(t, install(admin, "jobset.yaml")), `Installing into context …
…/jobsets.jobset.x-k8s.io serverside-applied
deployment.apps/jobset-controller-manager serverside-applied
…/trainjobs.trainer.kubeflow.org created
…/trainjob-warnings created
…/torch-distributed created
… torch-distributed-preflight also needs --preflight-image…`)
	waitForLogLine(t, controller.log, "Starting workers")

	log := readFile(t, controller.log)
	harness.ExpectOutput(t, log, "… CRDs: run make install, … crds=…jobsets.jobset.x-k8s.io…trainjobs.trainer.kubeflow.org…")
	if strings.Count(log, "missing CRDs") != 1 || strings.Contains(log, "Failed to watch") {
		t.Errorf("want one message about the CRDs, and no errors of the informers:\n%s", log)
	}
}
