//go:build linux

package main

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/harness"
)

// inClone begins a command line that runs in a new clone, so that nothing in bin is written
// over, and builds for this machine's platform alone.
func inClone(t *testing.T) string {
	t.Helper()
	if os.Getenv("TRAINJOB_DEMO") != "release" {
		t.Skip("make test-release runs this")
	}
	clone := t.TempDir()
	prints(t, fmt.Sprintf("git clone . %q", clone), "done")
	return fmt.Sprintf("cd %q; export {,RELEASE_}PLATFORMS=linux/%s CHECK_GOCACHE=$(go env GOCACHE); ", clone, runtime.GOARCH)
}

func TestProgramsAndImagesAreBuilt(t *testing.T) {
	there := inClone(t)
	prints(t, there+harness.Commands(t, "first-hour.md", "make build")+"bin/kubectl-trainjob --help", "timeline")
	prints(t, there+harness.Commands(t, "deploying.md", "make image")+"tar -xOf bin/trainjob-controller.tar index.json", "manifests")
	prints(t, there+"make plugin VERSION=v0.1.0; cat bin/plugin/trainjob.yaml", "version: v0.1.0")
}

func TestAReleaseIsTheSameTwice(t *testing.T) {
	there := inClone(t)
	commands := strings.ReplaceAll(harness.Commands(t, "releasing.md", "make release"), "REGISTRY", "registry.example.com")
	prints(t, there+commands, "the same bytes, twice")
	there += "cd bin/release/v0.1.0; "
	prints(t, there+"grep image: install.yaml", "registry.example.com/trainjob-controller:v0.1.0")
	prints(t, there+"cat trainjob-controller.cdx.json", "k8s.io/client-go")
	prints(t, there+"tar -tf trainjob-controller-0.1.0.tgz", "values.schema.json")
	prints(t, there+"tar -xf trainjob-controller_linux_*.tar.gz; ./trainjob-controller --version", "v0.1.0")
}

func TestTheFiguresOfARunAreBuiltIntoThePage(t *testing.T) {
	prints(t, inClone(t)+"make bench SCENARIOS=burst N=20; make bench-docs; git diff docs/performance.md", "+| **burst, 20 TrainJobs**")
}
