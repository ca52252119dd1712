//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// previousVersion is the image tag of the old version in the upgrade test.
const previousVersion = "v0.0.9"

// testCluster is set before the first test.
var testCluster *nodes.Cluster

// runOnLocalNodes runs the tests on two real nodes on this machine, and returns the exit code.
func runOnLocalNodes(m *testing.M) int {
	return nodes.Enter(prepare, func(w nodes.Environment) int { return runTests(m, w) })
}

// prepare builds the binaries and images before the tests enter an isolated network namespace.
func prepare() error {
	ctx, begin := context.Background(), time.Now()
	if _, err := cluster.Build(ctx, os.Stderr, harness.SourceDir(), string(cluster.Kueue)); err != nil {
		return err
	}
	if !testing.Short() {
		// TestInstallation pushes images with crane, and cannot download it.
		crane := exec.CommandContext(ctx, "go", "-C", filepath.Join(harness.SourceDir(), "hack", "tools"), "tool", "-n", "crane")
		if out, err := crane.CombinedOutput(); err != nil {
			return fmt.Errorf("failed to build crane: %w\n%s", err, out)
		}
	}
	source, err := previousSource()
	if err != nil {
		return fmt.Errorf("failed to get the source of the previous release: %w", err)
	}
	if err := testbed.Build(ctx, images(source)); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "e2e: built binaries and images in %.1fs\n", time.Since(begin).Seconds())
	return nil
}

// images returns the images to load on the nodes. previousSource is needed only when building the images.
func images(previousSource string) []testbed.Image {
	old := testbed.ControllerImage()
	old.Version, old.Source = previousVersion, previousSource
	return append(testbed.BaseImages(), old,
		testbed.Image{Name: "trainer", Version: "v1.0.0", Package: "./test/e2e/trainer", User: testbed.Root},
		testbed.Image{Name: "trainjob-history", Version: testbed.Version(), Package: "./cmd/trainjob-history", User: testbed.NonRoot},
		testbed.Image{Name: "preflight", Version: testbed.Version(), Package: "./cmd/preflight", User: testbed.NonRoot},
	)
}

// runTests starts the cluster, deploys the controller and runs the tests.
func runTests(m *testing.M, w nodes.Environment) int {
	begin := time.Now()
	sharedDir = filepath.Join(w.Dir, "shared")
	if err := start(context.Background(), w); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		saveLogs(w.Dir)
		return 1
	}
	fmt.Fprintf(os.Stderr, "e2e: started the cluster and the controller in %.1fs\n", time.Since(begin).Seconds())
	code := m.Run()
	if err := checkNoPanics(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	if code != 0 {
		saveLogs(w.Dir)
	}
	return code
}

// saveLogs copies the cluster component logs out of dir, which is deleted after the tests.
func saveLogs(dir string) {
	dest := filepath.Join(harness.SourceDir(), ".local", "e2e", "logs")
	const script = `rm -rf "$2" && mkdir -p "$2" && cd "$1" && cp -r --parents cluster/logs n?/*.log "$2"`
	if out, err := exec.Command("sh", "-c", script, "sh", dir, dest).CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "e2e: failed to save the logs: %v\n%s", err, out)
		return
	}
	fmt.Fprintln(os.Stderr, "e2e: saved the cluster component logs in", dest)
}

func start(ctx context.Context, w nodes.Environment) (err error) {
	if testCluster, env, err = testbed.Start(ctx, w, images("")); err != nil {
		return err
	}
	return testbed.Deploy(ctx, env, testbed.DeployDir())
}

// checkNoPanics returns an error for each controller replica that exited with code 2, which indicates a Go panic.
func checkNoPanics(ctx context.Context) error {
	pods, err := listControllerPods(ctx)
	for _, pod := range pods {
		for _, status := range pod.Status.ContainerStatuses {
			if terminated := status.LastTerminationState.Terminated; terminated != nil && terminated.ExitCode == 2 {
				err = errors.Join(err, fmt.Errorf("%s crashed: %s", pod.Name, terminated.Message))
			}
		}
	}
	return err
}

// listControllerPods returns the controller pods that are neither terminating nor terminated.
func listControllerPods(ctx context.Context) ([]corev1.Pod, error) {
	list, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + deployment})
	if err != nil {
		return nil, err
	}
	var alive []corev1.Pod
	for _, pod := range list.Items {
		terminated := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		if pod.DeletionTimestamp.IsZero() && !terminated {
			alive = append(alive, pod)
		}
	}
	return alive, nil
}
