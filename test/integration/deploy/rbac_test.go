package deploy

import (
	"fmt"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/trainjob/controller/test/util/harness"
)

// certSecretName is the only Secret that the controller may read.
const certSecretName = "trainjob-controller-webhook-cert"

// newControllerClient returns a client authenticated as the controller's ServiceAccount.
func newControllerClient(t *testing.T) kubernetes.Interface {
	t.Helper()
	if err := harness.ApplyRBAC(t.Context(), env.Cluster); err != nil {
		t.Fatal(err)
	}
	kubeconfig, _ := env.NewIdentity(t)
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestSecretAccess(t *testing.T) {
	client := newControllerClient(t)
	namespace := env.Namespace(t)
	for _, ns := range []string{namespace, harness.SystemNamespace} {
		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "user-secret"}, StringData: map[string]string{"password": "hidden"}}
		if _, err := env.Core.CoreV1().Secrets(ns).Create(t.Context(), secret, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	errs := map[string]error{}
	for _, ns := range []string{namespace, harness.SystemNamespace, metav1.NamespaceSystem} {
		secrets := client.CoreV1().Secrets(ns)
		_, errs["get in "+ns] = secrets.Get(t.Context(), "user-secret", metav1.GetOptions{})
		_, errs["list in "+ns] = secrets.List(t.Context(), metav1.ListOptions{})
		_, errs["watch in "+ns] = secrets.Watch(t.Context(), metav1.ListOptions{})
		_, errs["list by name in "+ns] = secrets.List(t.Context(), metav1.ListOptions{FieldSelector: "metadata.name=user-secret"})
		_, errs["patch in "+ns] = secrets.Patch(t.Context(), "user-secret", types.MergePatchType, []byte(`{}`), metav1.PatchOptions{})
		_, errs["update in "+ns] = secrets.Update(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "user-secret"}}, metav1.UpdateOptions{})
		errs["delete in "+ns] = secrets.Delete(t.Context(), "user-secret", metav1.DeleteOptions{})
	}
	_, errs["list in all namespaces"] = client.CoreV1().Secrets("").List(t.Context(), metav1.ListOptions{})
	_, errs["watch in all namespaces"] = client.CoreV1().Secrets("").Watch(t.Context(), metav1.ListOptions{})
	_, errs["get the certificate Secret in another namespace"] = client.CoreV1().Secrets(namespace).Get(t.Context(), certSecretName, metav1.GetOptions{})
	for operation, err := range errs {
		if !apierrors.IsForbidden(err) {
			t.Errorf("%s: got error %v, want Forbidden", operation, err)
		}
	}

	own := client.CoreV1().Secrets(harness.SystemNamespace)
	created, err := own.Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: certSecretName}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatalf("failed to create the certificate Secret: %v", err)
	}
	if _, err := own.Get(t.Context(), certSecretName, metav1.GetOptions{}); err != nil {
		t.Errorf("failed to get the certificate Secret: %v", err)
	}
	created.StringData = map[string]string{"tls.key": "new"}
	if _, err := own.Update(t.Context(), created, metav1.UpdateOptions{}); err != nil {
		t.Errorf("failed to update the certificate Secret: %v", err)
	}
}

// The controller must not have the permissions that an attacker would use to escalate privileges.
func TestNoPrivilegeEscalation(t *testing.T) {
	client := newControllerClient(t)
	for _, want := range []authorizationv1.ResourceAttributes{
		{Verb: "create", Resource: "pods"},
		{Verb: "create", Resource: "pods", Subresource: "exec"},
		{Verb: "get", Resource: "pods", Subresource: "exec"},
		{Verb: "create", Resource: "serviceaccounts", Subresource: "token"},
		{Verb: "impersonate", Resource: "users"},
		{Verb: "delete", Resource: "configmaps"},
		{Verb: "update", Resource: "configmaps"},
		{Verb: "delete", Resource: "pods"},
		{Verb: "patch", Resource: "nodes"},
		{Verb: "create", Group: "batch", Resource: "jobs"},
		{Verb: "patch", Group: "batch", Resource: "jobs"},
		{Verb: "update", Group: "trainer.kubeflow.org", Resource: "trainjobs"},
		{Verb: "patch", Group: "trainer.kubeflow.org", Resource: "clustertrainingruntimes"},
		{Verb: "create", Group: "rbac.authorization.k8s.io", Resource: "clusterrolebindings"},
		{Verb: "escalate", Group: "rbac.authorization.k8s.io", Resource: "clusterroles"},
		{Verb: "create", Group: "admissionregistration.k8s.io", Resource: "mutatingwebhookconfigurations"},
		{Verb: "patch", Group: "admissionregistration.k8s.io", Resource: "mutatingwebhookconfigurations", Name: "another"},
		{Verb: "update", Group: "coordination.k8s.io", Resource: "leases", Namespace: harness.SystemNamespace, Name: "another"},
		{Verb: "update", Group: "coordination.k8s.io", Resource: "leases", Namespace: "kube-system", Name: "trainjob-controller"},
	} {
		review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &want}}
		response, err := client.AuthorizationV1().SelfSubjectAccessReviews().Create(t.Context(), review, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if response.Status.Allowed {
			t.Errorf("expected access to be denied for %+v", want)
		}
	}
}

// The built-in edit and view roles aggregate permissions for the Trainer resources.
func TestAggregatedRoles(t *testing.T) {
	if err := harness.ApplyRBAC(t.Context(), env.Cluster); err != nil {
		t.Fatal(err)
	}
	ensureCRDs(t)
	namespace := env.Namespace(t)
	env.Kubectl(t, "create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor", "--namespace", namespace)
	env.Kubectl(t, "create", "rolebinding", "viewer", "--clusterrole=view", "--user=viewer", "--namespace", namespace)
	for query, want := range map[string]string{
		"editor create trainjobs":               "yes",
		"editor delete trainingruntimes":        "no",
		"editor get trainjobs":                  "yes",
		"editor patch trainjobs/status":         "no",
		"editor create clustertrainingruntimes": "no",
		"viewer get trainjobs":                  "yes",
		"viewer create trainjobs":               "no",
	} {
		words := strings.Fields(query)
		resource, subresource, _ := strings.Cut(words[2], "/")
		args := []string{"auth", "can-i", words[1], resource + ".trainer.kubeflow.org", "--as", words[0], "--namespace", namespace}
		if subresource != "" {
			args = append(args, "--subresource", subresource)
		}
		// kube-controller-manager aggregates the roles asynchronously.
		harness.Eventually(t, harness.Timeout, func() string {
			out, _ := env.TryKubectl(t.Context(), args...) // kubectl exits nonzero for "no"
			lines := strings.Split(strings.TrimSpace(out), "\n")
			if got := lines[len(lines)-1]; got != want && !strings.HasPrefix(got, want+" ") {
				return fmt.Sprintf("kubectl auth can-i %s: got %q, want %q", query, out, want)
			}
			return ""
		})
	}
}
