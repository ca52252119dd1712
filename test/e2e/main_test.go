//go:build linux

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
	"github.com/trainjob/controller/test/nodes"
)

// wantedEnv is set by "make e2e". Who runs all tests of the module does not mean these.
const wantedEnv = "TRAINJOB_E2E"

// Images and their names.
const (
	trainerImage  = "trainer:v1.0.0"
	mpiImage      = "mpi:v1.0.0"
	sandboxImage  = "docker.io/library/pause:v1.0.0"
	deployment    = "trainjob-controller"
	version       = "v0.1.0" // as artifacts/deploy names it
	earlier       = "v0.0.9"
	mpiRootEnv    = "TRAINJOB_E2E_MPI_ROOT"
	debianSources = "1767225600" // the time of everything in the images: what is in them has none
)

// lab, env and shared are set before the first test.
var (
	lab *nodes.Lab
	env *harness.Env
	// shared is a folder that pods on all nodes can mount.
	shared string
)

func TestMain(m *testing.M) {
	if os.Getenv(wantedEnv) == "" {
		fmt.Println("skipped: \"make e2e\" runs these, as root on Linux")
		return
	}
	os.Exit(nodes.Enter(prepare, func(w nodes.World) int { return inside(m, w) }))
}

// prepare builds everything, outside, where the module proxy can be reached.
func prepare() error {
	begin := time.Now()
	if _, err := cluster.Build(context.Background(), os.Stderr, harness.SourceDir(), append([]string{string(cluster.Kueue)}, nodes.Binaries...)...); err != nil {
		return err
	}
	if err := os.MkdirAll(imageDir(), 0o755); err != nil {
		return err
	}
	builder := filepath.Join(imageDir(), "build")
	if err := inImageModule("go", "build", "-o", builder, "."); err != nil {
		return err
	}
	source, err := earlierSource()
	if err != nil {
		return fmt.Errorf("get the source of an earlier build: %w", err)
	}
	for _, image := range images() {
		if image.version == earlier {
			image.source = source
		}
		if err := image.build(builder); err != nil {
			return fmt.Errorf("build the image %s: %w", image.archive, err)
		}
	}
	fmt.Fprintf(os.Stderr, "e2e: everything is built, after %.1fs\n", time.Since(begin).Seconds())
	return nil
}

func imageDir() string { return filepath.Join(harness.SourceDir(), ".local", "e2e", "images") }

// image is an archive and how hack/image makes it, of this source unless another is named.
type image struct{ archive, name, pkg, version, user, root, source string }

func images() []image {
	const root = "0:0"
	controller := image{name: "trainjob-controller", pkg: "./cmd/trainjob-controller", user: "65532:65532"}
	all := []image{
		{archive: "pause", name: "pause", pkg: "./test/nodes/pause", version: "v1.0.0", user: root},
		{archive: "trainer", name: "trainer", pkg: "./test/e2e/trainer", version: "v1.0.0", user: root},
		{archive: "history", name: "trainjob-history", pkg: "./cmd/trainjob-history", version: version, user: "65532:65532"},
		{archive: "preflight", name: "preflight", pkg: "./cmd/preflight", version: version, user: "65532:65532"},
	}
	for _, each := range []string{version, earlier} {
		controller.archive, controller.version = "controller-"+each, each
		all = append(all, controller)
	}
	if folder := os.Getenv(mpiRootEnv); folder != "" {
		all = append(all, image{archive: "mpi", name: "mpi", pkg: "./test/e2e/trainer", version: "v1.0.0", user: root, root: folder})
	}
	return all
}

func (i image) path() string { return filepath.Join(imageDir(), i.archive+".tar") }

// build runs the program of hack/image. The image with Debian packages in it is built
// once: its folder has their versions in its name.
func (i image) build(builder string) error {
	stamp := i.path() + ".root"
	if made, err := os.ReadFile(stamp); i.root != "" && err == nil && string(made) == i.root {
		if _, err := os.Stat(i.path()); err == nil {
			return nil
		}
	}
	const flag = "-X k8s.io/component-base/version.gitVersion="
	err := inImageModule(builder, "-name", i.name, "-package", i.pkg, "-user", i.user, "-root", i.root, "-out", i.path(), "-source", cmp.Or(i.source, harness.SourceDir()),
		"-platforms", "linux/"+goruntime.GOARCH, "-version", i.version, "-epoch", debianSources, "-ldflags", "-s -w "+flag+i.version)
	if err != nil || i.root == "" {
		return err
	}
	return os.WriteFile(stamp, []byte(i.root), 0o644)
}

// inImageModule runs a program in the folder of hack/image.
func inImageModule(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir = filepath.Join(harness.SourceDir(), "hack", "image")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// inside starts the cluster, deploys the controller and runs the tests.
func inside(m *testing.M, w nodes.World) int {
	begin := time.Now()
	shared = filepath.Join(w.Dir, "shared")
	if err := start(context.Background(), w); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		logs(w.Dir)
		return 1
	}
	fmt.Fprintf(os.Stderr, "e2e: the cluster is ready and the controller runs, after %.1fs\n", time.Since(begin).Seconds())
	code := m.Run()
	if err := crashes(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	if code != 0 {
		logs(w.Dir)
	}
	return code
}

// logs keeps those of the cluster's programs, which would go with its folder.
func logs(dir string) {
	kept := filepath.Join(harness.SourceDir(), ".local", "e2e", "logs")
	if out, err := exec.Command("sh", "-c", `rm -rf "$2" && mkdir -p "$2" && cd "$1" && cp -r --parents cluster/logs n?/*.log "$2"`, "sh", dir, kept).CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "e2e: keep the logs: %v\n%s", err, out)
		return
	}
	fmt.Fprintln(os.Stderr, "e2e: the logs of the cluster's programs are in", kept)
}

func start(ctx context.Context, w nodes.World) error {
	options := cluster.FullStack()
	options.CRDDirs = []string{filepath.Join(harness.SourceDir(), "artifacts", "crds")}
	options.Out, options.SourceDir = os.Stderr, harness.SourceDir()
	o := nodes.Options{Cluster: options, SandboxImage: sandboxImage}
	for _, image := range images() {
		o.Images = append(o.Images, image.path())
	}
	var err error
	if lab, err = w.Start(ctx, o); err != nil {
		return err
	}
	if env, err = harness.Connect(lab.Cluster); err != nil {
		return err
	}
	return deploy(ctx, deployFolder())
}

// deploy applies a folder that extends artifacts/deploy, as docs/deploying.md and
// docs/preflight.md say, and waits for both replicas.
func deploy(ctx context.Context, folder string) error {
	if out, err := env.TryKubectl(ctx, "apply", "-k", folder); err != nil {
		return fmt.Errorf("apply %s: %w\n%s", folder, err, out)
	}
	return rolledOut(ctx)
}

// rolledOut waits until the Deployment has both replicas, of its newest template, and no
// others, and until kube-proxy leads to them, which is a moment later.
func rolledOut(ctx context.Context) error {
	out, err := env.TryKubectl(ctx, "-n", harness.SystemNamespace, "rollout", "status", "deployment/"+deployment, fmt.Sprintf("--timeout=%s", soon))
	if err != nil {
		return fmt.Errorf("the controller: %w\n%s\n%s", err, out, controllerLogs(ctx, 100))
	}
	return env.AwaitWebhooks(ctx)
}

// crashes are replicas that have ended with Go's exit code of a panic.
func crashes(ctx context.Context) error {
	pods, err := replicas(ctx)
	for _, pod := range pods {
		for _, status := range pod.Status.ContainerStatuses {
			if ended := status.LastTerminationState.Terminated; ended != nil && ended.ExitCode == 2 {
				err = errors.Join(err, fmt.Errorf("%s has crashed: %s", pod.Name, ended.Message))
			}
		}
	}
	return err
}

// deployFolder extends artifacts/deploy.
func deployFolder() string { return filepath.Join(harness.SourceDir(), "test", "e2e", "deploy") }

// replicas of the controller that are not on their way out.
func replicas(ctx context.Context) ([]corev1.Pod, error) {
	list, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + deployment})
	if err != nil {
		return nil, err
	}
	var alive []corev1.Pod
	for _, pod := range list.Items {
		if pod.DeletionTimestamp.IsZero() {
			alive = append(alive, pod)
		}
	}
	return alive, nil
}

// controllerLogs are the last lines of every replica, of its last restart too.
func controllerLogs(ctx context.Context, lines int64) string {
	list, err := env.Core.CoreV1().Pods(harness.SystemNamespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err.Error()
	}
	var all strings.Builder
	for _, pod := range list.Items {
		writePod(ctx, &all, pod, lines)
	}
	return all.String()
}
