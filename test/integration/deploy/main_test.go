// Package deploy verifies that the manifests in artifacts/deploy are complete, are accepted by the API
// server, and grant the controller exactly the permissions it needs. Pods are simulated. The controller runs
// as a local process with the Deployment's ServiceAccount and arguments.
package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.MainWithoutController(m, cluster.FullStack(), &env, harness.StartWithoutCRDs))
}

// listOverlays returns the kustomizations that can be applied directly.
func listOverlays(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob(harness.ArtifactPath("deploy", "overlays", "*"))
	if err != nil || len(found) < 4 {
		t.Fatalf("got overlays %v (error: %v), want at least 4", found, err)
	}
	return append(found, harness.ArtifactPath("deploy"))
}

// document is a rendered object of any kind.
type document struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	text              string
}

// renderCache caches the results of render by directory.
var renderCache sync.Map

// render builds a kustomization. The result is cached and must not be modified.
func render(t *testing.T, path string) []document {
	t.Helper()
	if all, found := renderCache.Load(path); found {
		return all.([]document)
	}
	var all []document
	for text := range strings.SplitSeq(env.Kubectl(t, "kustomize", path), "\n---\n") {
		d := document{text: text}
		head, _, _ := strings.Cut(text, "\nspec:\n") // skip the spec, which is long for CRDs; kustomize sorts the keys
		if err := yaml.Unmarshal([]byte(head), &d); err != nil {
			t.Fatalf("failed to decode an object from %s: %v\n%s", path, err, text)
		}
		all = append(all, d)
	}
	renderCache.Store(path, all)
	return all
}

// renderDeployment returns the Deployment of a kustomization.
func renderDeployment(t *testing.T, path string) *appsv1.Deployment {
	t.Helper()
	for _, d := range render(t, path) {
		if d.Kind == "Deployment" {
			var found appsv1.Deployment
			if err := yaml.UnmarshalStrict([]byte(d.text), &found); err != nil {
				t.Fatal(err)
			}
			return &found
		}
	}
	t.Fatalf("no Deployment in %s", path)
	return nil
}

// containerArgs returns the container's arguments with environment variables expanded as the kubelet would.
func containerArgs(t *testing.T, d *appsv1.Deployment) []string {
	t.Helper()
	container := d.Spec.Template.Spec.Containers[0]
	fields := map[string]string{"metadata.namespace": d.Namespace}
	for key, value := range d.Spec.Template.Annotations {
		fields["metadata.annotations['"+key+"']"] = value
	}
	var pairs []string
	for _, v := range container.Env {
		value := v.Value
		if v.ValueFrom != nil {
			if v.ValueFrom.FieldRef == nil || fields[v.ValueFrom.FieldRef.FieldPath] == "" {
				t.Fatalf("environment variable %s has an unsupported source: %+v", v.Name, v.ValueFrom)
			}
			value = fields[v.ValueFrom.FieldRef.FieldPath]
		}
		pairs = append(pairs, "$("+v.Name+")", value)
	}
	expand := strings.NewReplacer(pairs...)
	var args []string
	for _, arg := range container.Args {
		args = append(args, expand.Replace(arg))
	}
	return args
}

// waitForReplicas waits until the Deployment has exactly want pods, all updated and ready.
func waitForReplicas(t *testing.T, want int32) {
	t.Helper()
	harness.Eventually(t, 3*harness.Timeout, func() string {
		d, err := env.Core.AppsV1().Deployments(harness.SystemNamespace).Get(t.Context(), "trainjob-controller", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		s := d.Status
		if s.ObservedGeneration == d.Generation && s.UpdatedReplicas == want && s.ReadyReplicas == want && s.Replicas == want {
			return ""
		}
		return fmt.Sprintf("got Deployment status %+v, want %d updated and ready replicas", s, want)
	})
}

func listControllerPods(t *testing.T) []corev1.Pod {
	t.Helper()
	opts := metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=trainjob-controller"}
	list, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	return list.Items
}
