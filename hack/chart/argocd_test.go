package main

import (
	"encoding/json"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestArgoCDApplication(t *testing.T) {
	var application struct {
		Spec struct {
			Source struct {
				Helm struct{ ValuesObject json.RawMessage }
			}
		}
	}
	if err := yaml.Unmarshal(readFile(t, artifactsDir, "argocd", "application.yaml"), &application); err != nil {
		t.Fatal(err)
	}

	manifest := template{values: string(application.Spec.Source.Helm.ValuesObject)}.mustRun(t).Manifest
	if parseManifest(t, manifest)["ClusterTrainingRuntime torch-distributed"] == nil {
		t.Error("expected the Application to install the bundled runtimes")
	}
	if !strings.Contains(manifest, "--progress-server") {
		t.Error("expected the Application to enable the progress server")
	}
}
