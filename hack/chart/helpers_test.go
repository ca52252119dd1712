package main

import (
	"cmp"
	"errors"
	"io"
	"path"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	helmrelease "helm.sh/helm/v4/pkg/release/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

const (
	artifactsDir     = "../../artifacts"
	chartDir         = artifactsDir + "/chart"
	defaultNamespace = "trainjob-system"
	controllerKey    = "Deployment trainjob-system/trainjob-controller"
	historyKey       = "Deployment trainjob-system/trainjob-history"
)

// objects holds Kubernetes objects keyed by "Kind namespace/name", or "Kind name" if they are cluster-scoped.
type objects map[string]*unstructured.Unstructured

// template holds the inputs for rendering a chart in the same way as "helm template".
type template struct {
	values    string       // YAML
	namespace string       // defaults to defaultNamespace
	chart     *chart.Chart // defaults to the chart in chartDir
}

func (h template) run(t *testing.T) (*helmrelease.Release, error) {
	t.Helper()
	if h.chart == nil {
		h.chart = loadChart(t, chartDir)
	}
	values := map[string]any{}
	if err := yaml.UnmarshalStrict([]byte(h.values), &values); err != nil {
		t.Fatal(err)
	}
	install := action.NewInstall(action.NewConfiguration())
	install.ReleaseName, install.Namespace = "test", cmp.Or(h.namespace, defaultNamespace)
	install.Replace, install.DryRunStrategy = true, action.DryRunClient
	install.KubeVersion = &common.KubeVersion{Version: "v1.38.0", Major: "1", Minor: "38"}
	result, err := install.Run(h.chart, values)
	if err != nil {
		return nil, err
	}
	return result.(*helmrelease.Release), nil
}

func (h template) mustRun(t *testing.T) *helmrelease.Release {
	t.Helper()
	rendered, err := h.run(t)
	if err != nil {
		t.Fatal(err)
	}
	return rendered
}

func (h template) objects(t *testing.T) objects {
	t.Helper()
	return parseManifest(t, h.mustRun(t).Manifest)
}

func loadChart(t *testing.T, path string) *chart.Chart {
	t.Helper()
	c, err := loader.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// buildKustomization returns the objects that kustomize builds from a kustomization.
func buildKustomization(t *testing.T, kustomization string) objects {
	t.Helper()
	manifest, err := kustomize(artifactsDir, kustomization)
	if err != nil {
		t.Fatal(err)
	}
	return parseManifest(t, string(manifest))
}

// patchController returns a kustomization patches field that applies a JSON patch to the controller Deployment.
func patchController(operations ...string) string {
	return "patches:\n- target: {kind: Deployment, name: trainjob-controller}\n  patch: |-\n    - " + strings.Join(operations, "\n    - ") + "\n"
}

func parseManifest(t *testing.T, manifest string) objects {
	t.Helper()
	result := objects{}
	decoder := utilyaml.NewYAMLToJSONDecoder(strings.NewReader(manifest))
	for {
		var o unstructured.Unstructured
		if err := decoder.Decode(&o.Object); errors.Is(err, io.EOF) {
			return result
		} else if err != nil {
			t.Fatal(err)
		}
		if len(o.Object) == 0 {
			continue
		}
		key := o.GetKind() + " " + path.Join(o.GetNamespace(), o.GetName())
		if result[key] != nil {
			t.Errorf("duplicate object %s", key)
		}
		result[key] = &o
	}
}

// expectEqualObjects reports the differences between two sets of objects, ignoring the metadata that only the chart adds.
func expectEqualObjects(t *testing.T, want, got objects) {
	t.Helper()
	for key := range want {
		if got[key] == nil {
			t.Errorf("missing object %s", key)
		} else if diff := gocmp.Diff(withoutHelmMetadata(want[key]), withoutHelmMetadata(got[key])); diff != "" {
			t.Errorf("unexpected %s (-want +got):\n%s", key, diff)
		}
	}
	for key := range got {
		if want[key] == nil {
			t.Errorf("unexpected object %s", key)
		}
	}
}

var helmLabels = []string{"app.kubernetes.io/instance", "app.kubernetes.io/managed-by", "app.kubernetes.io/version", "helm.sh/chart"}

func withoutHelmMetadata(o *unstructured.Unstructured) map[string]any {
	o = o.DeepCopy()
	for _, label := range helmLabels {
		unstructured.RemoveNestedField(o.Object, "metadata", "labels", label)
		unstructured.RemoveNestedField(o.Object, "spec", "template", "metadata", "labels", label)
	}
	unstructured.RemoveNestedField(o.Object, "metadata", "annotations", "helm.sh/resource-policy")
	if len(o.GetAnnotations()) == 0 {
		o.SetAnnotations(nil)
	}
	// The chart labels every object, including objects that have no labels in the manifests.
	if kind := o.GetKind(); kind == "CustomResourceDefinition" || kind == "ClusterTrainingRuntime" || kind == "Namespace" {
		unstructured.RemoveNestedField(o.Object, "metadata", "labels", "app.kubernetes.io/name")
	}
	if len(o.GetLabels()) == 0 {
		o.SetLabels(nil)
	}
	return o.Object
}
