//go:build linux

package main

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

// cloneRepository clones the repository and returns a shell prefix that runs a command in the clone, so that the bin
// directory is not overwritten. The prefix also limits builds to the host architecture.
func cloneRepository(t *testing.T) string {
	t.Helper()
	harness.SkipUnlessLong(t)
	clone := t.TempDir()
	expectOutput(t, fmt.Sprintf("git clone . %q", clone), "done")
	return fmt.Sprintf("cd %q; export {,RELEASE_}PLATFORMS=linux/%s CHECK_GOCACHE=$(go env GOCACHE); ", clone, runtime.GOARCH)
}

func TestBuildBinariesAndImages(t *testing.T) {
	prefix := cloneRepository(t)
	expectOutput(t, prefix+"make build; bin/kubectl-trainjob --help", "rerun")
	expectOutput(t, prefix+harness.Commands(t, "getting-started/installation.md", "make image")+"tar -xOf bin/trainjob-controller.tar index.json", "manifests")
	expectOutput(t, prefix+"make plugin VERSION=v0.1.0; cat bin/plugin/trainjob.yaml", "version: v0.1.0")
}

func TestReproducibleRelease(t *testing.T) {
	prefix := cloneRepository(t)
	commands := strings.ReplaceAll(harness.Commands(t, "development/releasing.md", "make "), "REGISTRY", "registry.example.com")
	expectOutput(t, prefix+commands, "The release is reproducible.")

	// Push the images and the chart as the release workflow does.
	registry := startRegistry(t)
	expectOutput(t, prefix+"hack/push.sh bin/release/v0.1.0/trainjob-history-image.tar "+registry+"/trainjob-history:v0.1.0",
		registry+"/trainjob-history@sha256:")
	expectOutput(t, prefix+"hack/push.sh bin/release/v0.1.0/trainjob-controller-0.1.0.tgz "+registry+"/charts",
		registry+"/charts/trainjob-controller@sha256:")
	expectOutput(t, "go -C hack/chart tool helm template --plain-http --version 0.1.0 oci://"+registry+"/charts/trainjob-controller",
		"registry.example.com/trainjob-controller:v0.1.0")

	prefix += "cd bin/release/v0.1.0; "
	expectOutput(t, prefix+"grep image: install.yaml", "registry.example.com/trainjob-controller:v0.1.0")
	expectOutput(t, prefix+"cat trainjob-controller.cdx.json", "k8s.io/client-go")
	expectOutput(t, prefix+"tar -tf trainjob-controller-0.1.0.tgz", "values.schema.json")
	expectOutput(t, prefix+"tar -xf trainjob-controller_linux_*.tar.gz; ./trainjob-controller --version", "v0.1.0")
	for _, name := range []string{"trainjob-controller", "kubectl-trainjob"} {
		expectOutput(t, prefix+"tar -xOf "+name+"_linux_*.tar.gz LICENSE | grep ^=====", "k8s.io/client-go/LICENSE")
	}
}

func TestBuildBenchmark(t *testing.T) {
	expectOutput(t, cloneRepository(t)+"make bench SCENARIOS=life N=20 RUNS=2", "| **life, 20 TrainJobs**")
}
