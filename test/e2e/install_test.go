//go:build linux

package e2e

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

const installationPage = "getting-started/installation.md"

// TestInstallation follows the installation page, on a cluster that has only JobSet. The nodes pull the images that make deploy pushes.
func TestInstallation(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	startRegistry(t)

	restoreOnCleanup(t, func(ctx context.Context) error { return testbed.Deploy(ctx, env, testbed.DeployDir()) })
	env.Kubectl(t, "delete", "-k", testbed.DeployDir(), "--ignore-not-found")

	admin := installer{shell: env.NewShell(t)}
	deploy := strings.NewReplacer("REGISTRY", nodes.Registry, "amd64", runtime.GOARCH).
		Replace(harness.Commands(t, installationPage, "make deploy"))
	admin.runInRepository(t, deploy)
	admin.follow(t, "Install the controller and the runtimes")

	admin.runInRepository(t, harness.Commands(t, installationPage, "make build"))
	useTestbedPyTorch(t)
	admin.follow(t, "Verify the installation")

	// A subtest removes its namespace while the controller is still installed.
	t.Run("a new build does not interrupt training", func(t *testing.T) {
		s := given(t, "a long-running TrainJob", torchRuntime(), withTwoProcs("-steps=1000000")).
			when("it is training", waitForCheckpoint)
		pods := s.uids()
		image := deployedImage(t)

		admin.runInRepository(t, "VERSION=v99.0.0 "+deploy)

		if deployedImage(t) == image {
			t.Errorf("the Deployment still has the image %s", image)
		}
		expectUninterrupted(s)
		if diff := cmp.Diff(pods, s.uids()); diff != "" {
			t.Errorf("unexpected change in pods (-before +after):\n%s", diff)
		}
		s.when("it is suspended", suspend).then("the new controller deletes its pods", expectNoPods)
	})

	admin.follow(t, "Uninstall")
	if left := admin.runInRepository(t, "kubectl get -k bin/deploy --ignore-not-found -o name\n"); left != "" {
		t.Errorf("the uninstallation left these objects:\n%s", left)
	}
}

// installer runs the commands of the installation page, and logs a transcript.
type installer struct {
	shell harness.Shell
}

func (i installer) runInRepository(t *testing.T, command string) string {
	t.Helper()
	// The shell limits Go to one core, which is too slow for a build.
	return i.run(t, fmt.Sprintf("unset GOMAXPROCS; cd %q\n", harness.SourceDir()), command)
}

// follow runs the commands of a section with the plugin on the PATH, and checks their output.
func (i installer) follow(t *testing.T, heading string) {
	t.Helper()
	addPlugin := strings.ReplaceAll(harness.Commands(t, installationPage, "export PATH"), "$PWD", harness.SourceDir())

	for _, section := range harness.Guide(t, installationPage) {
		if section.Heading != heading {
			continue
		}
		for n, block := range section.Blocks {
			harness.ExpectOutput(t, i.run(t, addPlugin, block), section.Output[n])
		}

		return
	}
	t.Fatalf("%s has no commands under the heading %q", installationPage, heading)
}

func (i installer) run(t *testing.T, setup, commands string) string {
	t.Helper()
	begin := time.Now()
	out := i.shell.Run(t, setup+commands)
	t.Logf("$ %s%s(%s)", commands, out, time.Since(begin).Round(time.Second))

	return out
}

// useTestbedPyTorch replaces the public image of the installed PyTorch runtime, which the nodes cannot pull.
func useTestbedPyTorch(t *testing.T) {
	t.Helper()
	runtimes := env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes()
	installed, err := runtimes.Get(t.Context(), "torch-distributed", metav1.GetOptions{})
	harness.Must(t, err)

	_, installed.Spec = testbed.ExampleWithSpec("torch", installed.Spec)
	testbed.MountShared(&installed.Spec, t.TempDir())
	_, err = runtimes.Update(t.Context(), installed, metav1.UpdateOptions{})
	harness.Must(t, err)
}

func deployedImage(t *testing.T) string {
	t.Helper()
	return env.Kubectl(t, "-n", harness.SystemNamespace, "get", "deployment", deployment, "-o", "jsonpath={..image}")
}
