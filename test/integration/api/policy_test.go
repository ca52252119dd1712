package api

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/workerhook"
	"github.com/trainjob/controller/test/util/harness"
)

var dryRunAll = []string{metav1.DryRunAll}

// newSnapshot returns a snapshot in Trainer's format, which is mutable and has no labels.
func newSnapshot(name string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: []metav1.OwnerReference{{
			APIVersion: trainer.SchemeGroupVersion.String(), Kind: trainer.TrainJobKind, Name: "a", UID: "u", Controller: new(true),
		}}},
		Data: map[string]string{"runtime": "{}"},
	}
}

// newWriter returns the configuration of a user who can write ConfigMaps and TrainJobs, and has statusVerb on
// trainjobs/status. The permissions apply to one namespace unless clusterWide is true.
func newWriter(t *testing.T, namespace, user, statusVerb string, clusterWide bool) *rest.Config {
	t.Helper()
	name := namespace + "-" + user
	_, err := env.Core.RbacV1().ClusterRoles().Create(t.Context(), &rbacv1.ClusterRole{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{"", trainer.GroupName}, Resources: []string{"configmaps", "trainjobs"}, Verbs: []string{"*"}},
			{APIGroups: []string{trainer.GroupName}, Resources: []string{"trainjobs/status"}, Verbs: []string{statusVerb}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	binding := "rolebinding"
	if clusterWide {
		binding = "clusterrolebinding"
	}
	env.Kubectl(t, "create", binding, name, "-n", namespace, "--clusterrole="+name, "--user="+name)
	config := rest.CopyConfig(env.Config)
	config.Impersonate.UserName = name
	client := typedcore.NewForConfigOrDie(config).ConfigMaps(namespace)
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := client.List(t.Context(), metav1.ListOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return config
}

func newConfigMapWriter(t *testing.T, namespace, user, statusVerb string, clusterWide bool) typedcore.ConfigMapInterface {
	t.Helper()
	return typedcore.NewForConfigOrDie(newWriter(t, namespace, user, statusVerb, clusterWide)).ConfigMaps(namespace)
}

// applyPolicies installs the admission policies until the test ends.
func applyPolicies(t *testing.T) {
	t.Helper()
	dir := harness.ArtifactPath("admission-policy")
	probe := create(t, trainJobs, baseJob, `metadata: {name: null, generateName: probe-}`, `spec: {trainer: {resourcesPerNode: {}}}`)
	env.Kubectl(t, "apply", "-k", dir)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-k", dir); err != nil {
			t.Errorf("failed to delete the admission policy: %v\n%s", err, out)
		}

		// The API server enforces a deleted policy for a moment, and later tests edit resourcesPerNode.
		edit := []byte(`{"spec":{"trainer":{"resourcesPerNode":{"limits":{"cpu":"1"}}}}}`)
		var denial error
		isAccepted := func(ctx context.Context) (bool, error) {
			_, denial = client(trainJobs).Patch(ctx, probe.GetName(), types.MergePatchType, edit, metav1.PatchOptions{DryRun: dryRunAll})
			return denial == nil, nil
		}
		if wait.PollUntilContextTimeout(context.Background(), 100*time.Millisecond, harness.Timeout, true, isAccepted) != nil {
			t.Errorf("the deleted policy is still enforced: %v", denial)
		}
	})
}

func TestSnapshotPolicy(t *testing.T) {
	namespace := env.Namespace(t)
	applyPolicies(t)
	tenant := newConfigMapWriter(t, namespace, "tenant", "patch", false)
	admin := env.Core.CoreV1().ConfigMaps(namespace)
	trusted := map[string]typedcore.ConfigMapInterface{
		"cluster administrator":        admin,
		"Trainer, or a local instance": newConfigMapWriter(t, namespace, "controller", "patch", true),
		"backup tool":                  newConfigMapWriter(t, namespace, "backup", "restore", false),
	}

	const owned, restored = "owned-runtime-snapshot", "restored-runtime-snapshot"
	ownerless := newSnapshot(restored)
	ownerless.Labels, ownerless.OwnerReferences = map[string]string{trainer.LabelTrainJobName: "a"}, nil
	hook := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "trainjob-worker-hook-0123456789ab"}}
	for _, cm := range []*corev1.ConfigMap{newSnapshot(owned), ownerless, hook} {
		if _, err := admin.Create(t.Context(), cm, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	type write func(typedcore.ConfigMapInterface) error
	create := func(change func(*corev1.ConfigMap)) write {
		return func(client typedcore.ConfigMapInterface) error {
			cm := newSnapshot("new-runtime-snapshot")
			change(cm)
			_, err := client.Create(t.Context(), cm, metav1.CreateOptions{DryRun: dryRunAll})
			return err
		}
	}
	patch := func(name, patch string) write {
		return func(client typedcore.ConfigMapInterface) error {
			_, err := client.Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRunAll})
			return err
		}
	}
	forge := create(func(*corev1.ConfigMap) {})
	harness.Eventually(t, harness.Timeout, func() string {
		if forge(tenant) == nil {
			return "the policy is not enforced yet"
		}
		return ""
	})

	const setOwner = `{"metadata":{"ownerReferences":[
		{"apiVersion":"trainer.kubeflow.org/v1","kind":"TrainJob","name":"b","uid":"other","controller":true}]}}`
	for name, tc := range map[string]struct {
		write     write
		protected bool
	}{
		"create a snapshot":        {write: forge, protected: true},
		"change the runtime":       {write: patch(owned, `{"data":{"runtime":"changed"}}`), protected: true},
		"change the owner":         {write: patch(owned, setOwner), protected: true},
		"add an owner":             {write: patch(restored, setOwner), protected: true},
		"restore without an owner": {write: create(func(cm *corev1.ConfigMap) { cm.OwnerReferences = nil })},
		"orphan a snapshot":        {write: patch(owned, `{"metadata":{"ownerReferences":null}}`)},
		"add a label":              {write: patch(owned, `{"metadata":{"labels":{"x":"y"}}}`)},
		"create with another name": {write: create(func(cm *corev1.ConfigMap) { cm.Name = "a-mpi-hostfile" })},
		"create with another kind": {write: create(func(cm *corev1.ConfigMap) { cm.OwnerReferences[0].Kind = "TrainingRuntime" })},
		"create in another group":  {write: create(func(cm *corev1.ConfigMap) { cm.OwnerReferences[0].APIVersion = "example.com/v1" })},
		"create the worker hook": {
			write:     create(func(cm *corev1.ConfigMap) { cm.ObjectMeta = metav1.ObjectMeta{Name: workerhook.ConfigMapName()} }),
			protected: true,
		},
		"edit the worker hook":          {write: patch(hook.Name, `{"data":{"launch.py":""}}`), protected: true},
		"add a file to the worker hook": {write: patch(hook.Name, `{"binaryData":{"json.py":"AA=="}}`), protected: true},
		"delete to take a new one": {write: func(client typedcore.ConfigMapInterface) error {
			return client.Delete(t.Context(), owned, metav1.DeleteOptions{DryRun: dryRunAll})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			err := tc.write(tenant)
			denied := apierrors.IsForbidden(err) && strings.Contains(fmt.Sprint(err), "tenant may not write it")
			if tc.protected && !denied || !tc.protected && err != nil {
				t.Errorf("tenant: got error %v, want denied = %t", err, tc.protected)
			}
			for user, client := range trusted {
				if err := tc.write(client); err != nil {
					t.Errorf("%s: %v", user, err)
				}
			}
		})
	}
}

func TestTTLRemovalPolicy(t *testing.T) {
	applyPolicies(t)
	shell := env.NewShell(t)
	const warning = "Warning: … spec.ttlSecondsAfterFinished: the TTL still applies … deleted 3600 seconds after it finishes, …"
	apply := func(name, spec, flags string) string {
		t.Helper()
		manifest, err := object(t, trainJobs, baseJob, "metadata: {name: "+name+"}", "spec: "+spec).MarshalJSON()
		harness.Must(t, err)
		shell.Write(t, "trainjob.json", string(manifest))
		return shell.Run(t, "kubectl apply -f trainjob.json "+flags)
	}
	const withTTL, withoutTTL = "{ttlSecondsAfterFinished: 3600}", "{}"
	apply("ttl-unrecorded", withTTL, "")
	apply("ttl-recorded", withTTL, "")
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "trainjobs", "ttl-unrecorded", "ttl-recorded"); err != nil {
			t.Errorf("failed to delete the TrainJobs: %v\n%s", err, out)
		}
	})
	patch(t, trainJobs, "ttl-recorded", "status: {lifecycle: {ttlSecondsAfterFinished: 3600}}", "status")

	harness.Eventually(t, harness.Timeout, func() string {
		if out := apply("ttl-recorded", withoutTTL, "--dry-run=server"); !strings.Contains(out, "Warning") {
			return "got no warning: " + out
		}
		return ""
	})
	expectNoWarning := func(update, out string) {
		t.Helper()
		if strings.Contains(out, "Warning") {
			t.Errorf("%s: got a warning, want none:\n%s", update, out)
		}
	}
	expectNoWarning("another field changes", apply("ttl-recorded", "{ttlSecondsAfterFinished: 3600, suspend: true}", ""))
	expectNoWarning("the removal takes effect", apply("ttl-unrecorded", withoutTTL, ""))
	harness.ExpectOutput(t, apply("ttl-recorded", withoutTTL, ""), warning+"\n…/ttl-recorded configured")
	expectNoWarning("the field was removed earlier", apply("ttl-recorded", "{suspend: true}", ""))
}

func TestResourcesPolicy(t *testing.T) {
	applyPolicies(t)
	shell := env.NewShell(t)
	apply := func(resources, flags string) (string, error) {
		t.Helper()
		shell.Write(t, "trainjob.yaml", "---\n{apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, metadata: {name: resources}, "+
			"spec: {runtimeRef: {name: torch}, trainer: {resourcesPerNode: "+resources+"}}}")
		return shell.Try(t, "kubectl apply -f trainjob.yaml "+flags)
	}
	isRejected := func(resources string) bool {
		out, err := apply(resources, "--dry-run=server")
		if isImmutable := strings.Contains(out, "is immutable and cannot be changed to requests {"); isImmutable != (err != nil) {
			t.Fatalf("%s: got the error %v, and the output:\n%s", resources, err, out)
		}
		return err != nil
	}
	_, err := apply("{requests: {cpu: 0.5, memory: 1Gi}, limits: {cpu: 2}}", "")
	harness.Must(t, err)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "trainjob", "resources"); err != nil {
			t.Errorf("failed to delete the TrainJob: %v\n%s", err, out)
		}
	})

	harness.Eventually(t, harness.Timeout, func() string {
		if !isRejected("{requests: {cpu: 0.5, memory: 2Gi}, limits: {cpu: 2}}") {
			return "the policy is not enforced yet"
		}
		return ""
	})
	for resources, want := range map[string]bool{
		"{requests: {cpu: 500m, memory: 1024Mi}, limits: {cpu: '2'}}":        false,
		"{requests: {cpu: '0.5', memory: 1073741824}, limits: {cpu: 2000m}}": false,
		"{requests: {cpu: 0.6, memory: 1Gi}, limits: {cpu: 2}}":              true,
		"{requests: {cpu: 0.5, memory: 1G}, limits: {cpu: 2}}":               true,
		"{requests: {cpu: 0.5, memory: 1Gi}, limits: {cpu: 3}}":              true,
		"{requests: {cpu: 0.5, memory: 1Gi}, limits: {cpu: 2.5}}":            true,
		"{requests: {cpu: 0.5, memory: 1Gi}, limits: {cpu: 2, memory: 1Gi}}": true,
		"{requests: {cpu: 0.5, memory: 1Gi}, limits: {memory: 2}}":           true,
		"{requests: {cpu: 0.5, memory: 1Gi}}":                                true,
	} {
		if got := isRejected(resources); got != want {
			t.Errorf("%s: rejected = %t, want %t", resources, got, want)
		}
	}
}
