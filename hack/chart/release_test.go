package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var created = time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)

func TestTheArchiveOfTheChartIsTheChart(t *testing.T) {
	archive := filepath.Join(t.TempDir(), "chart.tgz")
	if err := pack(artifacts, archive, "v1.2.3", created); err != nil {
		t.Fatal(err)
	}
	same(t, helm{values: "image: {tag: v1.2.3}"}.objects(t), helm{archive: archive}.objects(t))
	rendered, err := helm{archive: archive}.run(t)
	if err != nil {
		t.Fatal(err)
	}
	if got := rendered.Chart.Metadata; got.Version != "1.2.3" || got.AppVersion != "v1.2.3" {
		t.Errorf("its version is %s of %s", got.Version, got.AppVersion)
	}
	if _, err := (helm{archive: archive, values: "replicas: two"}).run(t); err == nil {
		t.Error("the schema is not in the archive")
	}
}

func TestTheSameReleaseHasTheSameBytes(t *testing.T) {
	one, other := t.TempDir(), t.TempDir()
	for _, out := range []string{one, other} {
		if err := release(artifacts, out, "registry.example.com/trainjob-controller", "v1.2.3", created); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"trainjob-controller-1.2.3.tgz", "install.yaml", "runtimes.yaml"} {
		a, err := os.ReadFile(filepath.Join(one, name))
		if err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(filepath.Join(other, name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(a, b) {
			t.Errorf("%s differs", name)
		}
	}
}

func TestTheFileToInstallIsTheDefaultWithTheImageOfTheRelease(t *testing.T) {
	b, out := source(t), filepath.Join(t.TempDir(), "install.yaml")
	if err := b.install("deploy", out, "registry.example.com/trainjob-controller", "v1.2.3"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	want := built(t)(b.custom("resources: [../../deploy/overlays/ha]\n" + controllerPatch(
		"{op: replace, path: /spec/template/spec/containers/0/image, value: 'registry.example.com/trainjob-controller:v1.2.3'}")))
	got := parse(t, string(text))
	same(t, want, got)
	if _, found, err := unstructured.NestedMap(got[key{"", "Namespace", "", own}], "metadata"); !found || err != nil {
		t.Errorf("it has no namespace: %v", err)
	}
}

func TestTheRuntimesOfAReleaseNameItsPreflight(t *testing.T) {
	b, out := source(t), filepath.Join(t.TempDir(), "runtimes.yaml")
	if err := b.install("runtimes", out, "registry.example.com/trainjob-controller", "v1.2.3"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	want := built(t)(b.custom("resources: [../../runtimes]\nimages: [{name: preflight, newName: registry.example.com/preflight, newTag: v1.2.3}]\n"))
	same(t, want, parse(t, string(text)))
}
