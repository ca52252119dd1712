package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// user holds clients for a user who is bound to a ClusterRole in one namespace.
type user struct {
	namespace string
	trainer   versioned.Interface
	core      kubernetes.Interface
}

func newUser(t *testing.T, name, role string) user {
	t.Helper()
	namespace := env.Namespace(t)
	env.Kubectl(t, "create", "rolebinding", name, "--clusterrole="+role, "--user="+name, "--namespace", namespace)
	config := rest.CopyConfig(env.Cluster.RESTConfig())
	// Every authenticated user is in the system:authenticated group.
	config.Impersonate = rest.ImpersonationConfig{UserName: name, Groups: []string{"system:authenticated"}}
	trainerClient, err := versioned.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	coreClient, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return user{namespace, trainerClient, coreClient}
}

// sendSDKRequests sends the requests that the Kubeflow SDK makes for a TrainJob, in the same order. It returns
// the errors keyed by SDK method.
func (u user) sendSDKRequests(t *testing.T) map[string]error {
	ctx, client := t.Context(), u.trainer.TrainerV1alpha1()
	jobs, pods := client.TrainJobs(u.namespace), u.core.CoreV1().Pods(u.namespace)
	selector := metav1.ListOptions{LabelSelector: "jobset.sigs.k8s.io/jobset-name=sdk"}
	job := builders.TrainJob("sdk", builders.Runtime(trainer.ClusterTrainingRuntimeKind, "torch-distributed"))
	job.Namespace = u.namespace
	errs := map[string]error{}
	_, errs["list_runtimes: cluster-scoped"] = client.ClusterTrainingRuntimes().List(ctx, metav1.ListOptions{})
	_, errs["list_runtimes: namespaced"] = client.TrainingRuntimes(u.namespace).List(ctx, metav1.ListOptions{})
	_, errs["get_runtime: cluster-scoped"] = client.ClusterTrainingRuntimes().Get(ctx, "torch-distributed", metav1.GetOptions{})
	_, errs["get_runtime: namespaced"] = client.TrainingRuntimes(u.namespace).Get(ctx, "torch-distributed", metav1.GetOptions{})
	_, errs["train"] = jobs.Create(ctx, job, metav1.CreateOptions{})
	_, errs["get_job"] = jobs.Get(ctx, "sdk", metav1.GetOptions{})
	_, errs["get_job: pods"] = pods.List(ctx, selector)
	_, errs["list_jobs"] = jobs.List(ctx, metav1.ListOptions{})
	_, errs["get_job_logs"] = pods.GetLogs("sdk-node-0-0-xxxxx", &corev1.PodLogOptions{Container: "node"}).DoRaw(ctx)
	_, errs["get_job_events"] = u.core.CoreV1().Events(u.namespace).List(ctx, metav1.ListOptions{})
	errs["delete_job"] = jobs.Delete(ctx, "sdk", metav1.DeleteOptions{})
	return errs
}

// installCRDsAndRoles installs the CRDs and roles, and removes any webhook configurations left by earlier
// tests, because no controller is running.
func installCRDsAndRoles(t *testing.T) {
	t.Helper()
	for _, kind := range []string{"mutatingwebhookconfiguration", "validatingwebhookconfiguration"} {
		env.Kubectl(t, "delete", kind, "trainjob-controller", "--ignore-not-found")
	}
	if err := harness.ApplyRBAC(t.Context(), env.Cluster); err != nil {
		t.Fatal(err)
	}
	ensureCRDs(t)
}

// createKubeflowEditRole creates the ClusterRole that Kubeflow profiles grant to their owners.
func createKubeflowEditRole(t *testing.T) string {
	t.Helper()
	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "kubeflow-edit"}, AggregationRule: &rbacv1.AggregationRule{
		ClusterRoleSelectors: []metav1.LabelSelector{{
			MatchLabels: map[string]string{"rbac.authorization.kubeflow.org/aggregate-to-kubeflow-edit": "true"},
		}},
	}}
	if _, err := env.Core.RbacV1().ClusterRoles().Create(t.Context(), role, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	return role.Name
}

func TestSDKWithNamespacedEditRole(t *testing.T) {
	installCRDsAndRoles(t)
	for name, role := range map[string]string{"editor": "edit", "profile-owner": createKubeflowEditRole(t)} {
		u := newUser(t, name, role)
		t.Run(role, func(t *testing.T) {
			// kube-controller-manager aggregates the roles asynchronously.
			harness.Eventually(t, harness.Timeout, func() string {
				var denied []string
				for call, err := range u.sendSDKRequests(t) {
					if err != nil && !apierrors.IsNotFound(err) {
						denied = append(denied, fmt.Sprintf("%s: %v", call, err))
					}
				}
				return strings.Join(denied, "\n")
			})
			runtimes := u.trainer.TrainerV1alpha1().ClusterTrainingRuntimes()
			runtime := builders.ClusterTrainingRuntime("theirs", builders.TorchSpec())
			if _, err := runtimes.Create(t.Context(), runtime, metav1.CreateOptions{}); !apierrors.IsForbidden(err) {
				t.Errorf("expected a Forbidden error when creating a ClusterTrainingRuntime, got %v", err)
			}
			if err := runtimes.Delete(t.Context(), "torch-distributed", metav1.DeleteOptions{}); !apierrors.IsForbidden(err) {
				t.Errorf("expected a Forbidden error when deleting a ClusterTrainingRuntime, got %v", err)
			}
			other := env.Namespace(t)
			if _, err := u.trainer.TrainerV1alpha1().TrainJobs(other).List(t.Context(), metav1.ListOptions{}); !apierrors.IsForbidden(err) {
				t.Errorf("expected a Forbidden error when listing TrainJobs in another namespace, got %v", err)
			}
		})
	}
}

// Each without-* component removes only the corresponding objects, and the components can be combined.
func TestComponentsRemoveRoles(t *testing.T) {
	all := objectNames(t, harness.ArtifactPath("deploy"))
	clusterRole := func(role string) []string { return []string{"ClusterRole/trainjob-controller-" + role} }
	without := map[string][]string{
		"without-kubernetes-roles": slices.Concat(clusterRole("view"), clusterRole("edit")),
		"without-kubeflow-roles":   slices.Concat(clusterRole("kubeflow-view"), clusterRole("kubeflow-edit")),
		"without-public-runtimes":  {"ClusterRole/trainjob-controller-public-runtimes", "ClusterRoleBinding/trainjob-controller-public-runtimes"},
	}
	var everything []string
	for component, removed := range without {
		everything = append(everything, removed...)
		expectRemoved(t, component, all, objectNames(t, writeOverlay(t, component)), removed)
	}
	expectRemoved(t, "all components", all,
		objectNames(t, writeOverlay(t, "without-kubernetes-roles", "without-kubeflow-roles", "without-public-runtimes")), everything)
}

func TestSDKVersionConfigMap(t *testing.T) {
	installCRDsAndRoles(t)
	u := newUser(t, "curious", "view")
	// Uninstalling deletes all of these objects, so they must not include kubeflow-system, in which Trainer installs JobSet.
	expectRemoved(t, "omitting sdk-version", objectNames(t, writeOverlay(t, "sdk-version")), objectNames(t, writeOverlay(t)),
		[]string{"ConfigMap/kubeflow-trainer-public", "Role/kubeflow-trainer-public", "RoleBinding/kubeflow-trainer-public"})

	env.Kubectl(t, "create", "namespace", "kubeflow-system")
	env.Kubectl(t, "apply", "-f", harness.ArtifactPath("deploy", "components", "sdk-version", "public.yaml"))
	harness.Eventually(t, harness.Timeout, func() string {
		public, err := u.core.CoreV1().ConfigMaps("kubeflow-system").Get(t.Context(), "kubeflow-trainer-public", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if got := public.Data["kubeflow_trainer_version"]; got != "v2.4.0" {
			return "unexpected version " + got
		}
		return ""
	})
	if _, err := u.core.CoreV1().ConfigMaps("kubeflow-system").List(t.Context(), metav1.ListOptions{}); !apierrors.IsForbidden(err) {
		t.Errorf("expected a Forbidden error when listing ConfigMaps, got %v", err)
	}
}

// writeOverlay writes a kustomization that adds components to artifacts/deploy, and returns its directory.
func writeOverlay(t *testing.T, components ...string) string {
	t.Helper()
	// Kustomize resolves symbolic links before it follows a relative path.
	dir, err := filepath.EvalSymlinks(t.TempDir())
	harness.Must(t, err)
	relative := func(elem ...string) string {
		path, err := filepath.Rel(dir, harness.ArtifactPath(elem...))
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	text := "resources: [" + relative("deploy") + "]\ncomponents:\n"
	for _, component := range components {
		text += "- " + relative("deploy", "components", component) + "\n"
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func objectNames(t *testing.T, path string) []string {
	t.Helper()
	var all []string
	for _, d := range render(t, path) {
		all = append(all, d.Kind+"/"+d.Name)
	}
	return all
}

func expectRemoved(t *testing.T, desc string, all, rest, removed []string) {
	t.Helper()
	for _, name := range all {
		if slices.Contains(rest, name) == slices.Contains(removed, name) {
			t.Errorf("%s: %s: got present=%v, want %v", desc, name, slices.Contains(rest, name), !slices.Contains(rest, name))
		}
	}
	for _, name := range removed {
		if !slices.Contains(all, name) {
			t.Errorf("%s: %s is missing from the default installation", desc, name)
		}
	}
}
