package api

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/harness"
)

const (
	controllerUser = "system:serviceaccount:trainjob-system:trainjob-controller"
	adminUser      = "an-admin"
)

// newConfigMapClient returns a ConfigMap client that impersonates user as a member of system:masters.
func newConfigMapClient(t *testing.T, user, namespace string) typedcore.ConfigMapInterface {
	t.Helper()
	config := rest.CopyConfig(env.Config)
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: []string{"system:masters"}}
	clientset, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return clientset.CoreV1().ConfigMaps(namespace)
}

// snapshot returns a runtime snapshot ConfigMap with the given labels.
func snapshot(name string, labels map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}, Immutable: ptr.To(true), Data: map[string]string{"runtime": "{}"},
	}
}

// withControllerRef sets a controller owner reference of the given kind on cm.
func withControllerRef(cm *corev1.ConfigMap, apiVersion, kind string) *corev1.ConfigMap {
	cm.OwnerReferences = []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: "a", UID: "u", Controller: ptr.To(true)}}
	return cm
}

// newOwnedSnapshot returns a snapshot with the labels and owner reference that the controller sets.
func newOwnedSnapshot(name string) *corev1.ConfigMap {
	return withControllerRef(snapshot(name, trainJobLabels), trainer.SchemeGroupVersion.String(), trainer.TrainJobKind)
}

var trainJobLabels = map[string]string{trainer.LabelTrainJobName: "a"}

// installPolicy applies the admission policy and waits until the API server enforces it.
func installPolicy(t *testing.T, namespace string) {
	t.Helper()
	dir := filepath.Join(harness.SourceDir(), "artifacts", "admission-policy")
	env.Kubectl(t, "apply", "-k", dir)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", dir, "--ignore-not-found"); err != nil {
			t.Errorf("failed to delete the admission policy: %v\n%s", err, out)
		}
	})
	harness.Eventually(t, time.Minute, func() string {
		_, err := newConfigMapClient(t, adminUser, namespace).Create(t.Context(), newOwnedSnapshot("probe-runtime-snapshot"),
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil {
			return "the policy is not enforced yet"
		}
		return ""
	})
}

func TestSnapshotPolicyWrites(t *testing.T) {
	namespace := env.Namespace(t)
	installPolicy(t, namespace)

	// Each write operation runs against its own object.
	operations := map[string]func(context.Context, typedcore.ConfigMapInterface, string) error{
		"create": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			_, err := client.Create(ctx, newOwnedSnapshot("new-"+name), metav1.CreateOptions{})
			return err
		},
		"create without the label": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			cm := withControllerRef(snapshot("new-"+name, nil), trainer.SchemeGroupVersion.String(), trainer.TrainJobKind)
			_, err := client.Create(ctx, cm, metav1.CreateOptions{})
			return err
		},
		"add a label": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			_, err := client.Patch(ctx, name, types.MergePatchType, []byte(`{"metadata":{"labels":{"x":"y"}}}`), metav1.PatchOptions{})
			return err
		},
		"remove labels": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			_, err := client.Patch(ctx, name, types.MergePatchType, []byte(`{"metadata":{"labels":null}}`), metav1.PatchOptions{})
			return err
		},
		"replace the owner": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			_, err := client.Patch(ctx, name, types.MergePatchType,
				[]byte(`{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"p","uid":"u"}]}}`), metav1.PatchOptions{})
			return err
		},
		"delete": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			return client.Delete(ctx, name, metav1.DeleteOptions{})
		},
		"delete collection": func(ctx context.Context, client typedcore.ConfigMapInterface, name string) error {
			return client.DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
		},
	}
	for user, allowed := range map[string]bool{
		controllerUser: true,
		"system:serviceaccount:kube-system:generic-garbage-collector": true,
		"system:serviceaccount:kube-system:namespace-controller":      true,
		"system:kube-controller-manager":                              true,
		adminUser:                                                     false,
		"system:serviceaccount:trainjob-system:another":               false,
		"system:serviceaccount:other:trainjob-controller":             false,
	} {
		for operation, try := range operations {
			t.Run(user+": "+operation, func(t *testing.T) {
				name := strings.ReplaceAll(strings.ReplaceAll(user+"-"+operation, ":", "-"), " ", "-") + "-runtime-snapshot"
				controllerClient := newConfigMapClient(t, controllerUser, namespace)
				if _, err := controllerClient.Create(t.Context(), newOwnedSnapshot(name), metav1.CreateOptions{}); err != nil {
					t.Fatal(err)
				}
				err := try(t.Context(), newConfigMapClient(t, user, namespace), name)
				switch {
				case allowed && err != nil:
					t.Error(err)
				case !allowed && !apierrors.IsForbidden(err):
					t.Errorf("got error %v, want Forbidden", err)
				case !allowed && !strings.Contains(err.Error(), user+" may not write or delete it"):
					t.Errorf("expected the error to contain the username, got: %v", err)
				}
			})
		}
	}
}

func TestSnapshotPolicyScope(t *testing.T) {
	namespace := env.Namespace(t)
	installPolicy(t, namespace)
	// newUser returns a client for a user who can write ConfigMaps and TrainJobs, and is granted statusVerb on
	// trainjobs/status.
	newUser := func(name, statusVerb string) typedcore.ConfigMapInterface {
		_, err := env.Core.RbacV1().Roles(namespace).Create(t.Context(), &rbacv1.Role{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Rules: []rbacv1.PolicyRule{
				{APIGroups: []string{"", trainer.GroupName}, Resources: []string{"configmaps", "trainjobs"}, Verbs: []string{"*"}},
				{APIGroups: []string{trainer.GroupName}, Resources: []string{"trainjobs/status"}, Verbs: []string{statusVerb}},
			},
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		env.Kubectl(t, "create", "rolebinding", name, "-n", namespace, "--role="+name, "--user="+name)
		config := rest.CopyConfig(env.Config)
		config.Impersonate.UserName = name
		client := typedcore.NewForConfigOrDie(config).ConfigMaps(namespace)
		harness.Eventually(t, harness.Timeout, func() string {
			if _, err := client.Create(t.Context(), snapshot(name, nil), metav1.CreateOptions{}); err != nil {
				return err.Error()
			}
			return ""
		})
		return client
	}
	client, admin := newUser("tenant", "patch"), newUser("restorer", "restore")
	t.Run("restoring a snapshot requires the restore verb", func(t *testing.T) {
		ownerless := snapshot("r-runtime-snapshot", trainJobLabels)
		if _, err := client.Create(t.Context(), ownerless, metav1.CreateOptions{}); !apierrors.IsForbidden(err) {
			t.Errorf("creating the snapshot as a tenant: got error %v, want Forbidden", err)
		}
		cm, err := admin.Create(t.Context(), ownerless, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		cm.OwnerReferences = newOwnedSnapshot("").OwnerReferences
		if _, err := client.Update(t.Context(), cm, metav1.UpdateOptions{}); !apierrors.IsForbidden(err) {
			t.Errorf("adding an owner reference as a tenant: got error %v, want Forbidden", err)
		}
		if _, err := admin.Update(t.Context(), cm, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := admin.Delete(t.Context(), cm.Name, metav1.DeleteOptions{}); !apierrors.IsForbidden(err) {
			t.Errorf("deleting the adopted snapshot: got error %v, want Forbidden", err)
		}
	})
	for desc, cm := range map[string]*corev1.ConfigMap{
		"unrelated ConfigMap with a similar name": snapshot("a-runtime-snapshot", nil),
		"unrelated ConfigMap with an owner":       withControllerRef(snapshot("o-runtime-snapshot", nil), "v1", "Pod"),
		"owner from another API group":            withControllerRef(snapshot("k-runtime-snapshot", nil), "example.com/v1", "TrainJob"),
		"MPI hostfile":                            snapshot("a-mpi-hostfile", trainJobLabels),
		"name without the snapshot suffix": withControllerRef(snapshot("runtime-snapshot-of-mine", trainJobLabels),
			trainer.SchemeGroupVersion.String(), trainer.TrainJobKind),
	} {
		t.Run(desc, func(t *testing.T) {
			if _, err := client.Create(t.Context(), cm, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
			patch := []byte(`{"metadata":{"labels":{"x":"y"}}}`)
			if _, err := client.Patch(t.Context(), cm.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				t.Error(err)
			}
			if err := client.Delete(t.Context(), cm.Name, metav1.DeleteOptions{}); err != nil {
				t.Error(err)
			}
		})
	}
	for desc, patch := range map[string]string{
		"the TrainJob name label": `{"metadata":{"labels":{"` + trainer.LabelTrainJobName + `":"b"}}}`,
		"a TrainJob owner reference": `{"metadata":{"ownerReferences":[{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob",
			"name":"b","uid":"u","controller":true}]}}`,
	} {
		t.Run("unrelated ConfigMap cannot be patched with "+desc, func(t *testing.T) {
			cm := snapshot(strings.ReplaceAll(strings.ToLower(desc), " ", "-")+"-runtime-snapshot", nil)
			if _, err := client.Create(t.Context(), cm, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
			_, err := client.Patch(t.Context(), cm.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
			if !apierrors.IsForbidden(err) {
				t.Errorf("got error %v, want Forbidden", err)
			}
		})
	}
	t.Run("TrainJob owner reference cannot be removed", func(t *testing.T) {
		cm := withControllerRef(snapshot("d-runtime-snapshot", nil), trainer.SchemeGroupVersion.String(), trainer.TrainJobKind)
		if _, err := newConfigMapClient(t, controllerUser, namespace).Create(t.Context(), cm, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		_, err := admin.Patch(t.Context(), cm.Name, types.MergePatchType, []byte(`{"metadata":{"ownerReferences":null}}`), metav1.PatchOptions{})
		if !apierrors.IsForbidden(err) {
			t.Errorf("got error %v, want Forbidden", err)
		}
	})
	t.Run("no-op update is allowed", func(t *testing.T) {
		controllerClient := newConfigMapClient(t, controllerUser, namespace)
		cm, err := controllerClient.Create(t.Context(), newOwnedSnapshot("c-runtime-snapshot"), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Update(t.Context(), cm, metav1.UpdateOptions{}); err != nil {
			t.Error(err)
		}
	})
}
