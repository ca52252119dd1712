package testbed

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

const (
	// Root is the value of Image.User for the root user.
	Root = "0:0"
	// NonRoot is the value of Image.User for an unprivileged user.
	NonRoot = "65532:65532"
)

// Version returns the image tag that artifacts/deploy refers to. It panics if the manifest has none.
func Version() string {
	manifest, err := os.ReadFile(harness.ArtifactPath("deploy", "base", "deployment.yaml"))
	match := regexp.MustCompile(`image: trainjob-controller:(\S+)`).FindSubmatch(manifest)
	if match == nil {
		panic(fmt.Sprintf("found no image tag in the controller's Deployment (error: %v)", err))
	}

	return string(match[1])
}

// Image describes a container image that hack/tools/image builds from one Go package.
type Image struct {
	Name, Version, Package, User string
	// Debian adds the root file system that hack/cluster/packages.sh creates.
	Debian bool
	// Source is the source tree to build from. It defaults to the current source tree.
	Source string
}

// ControllerImage returns the controller's image, built from this source tree.
func ControllerImage() Image {
	return Image{Name: "trainjob-controller", Version: Version(), Package: "./cmd/trainjob-controller", User: NonRoot}
}

// BaseImages returns the sandbox image, the controller's image and DebianImage.
func BaseImages() []Image {
	return []Image{
		ControllerImage(),
		{Name: "pause", Version: "v1.0.0", Package: "./test/util/nodes/pause", User: Root},
		{Name: "mpi", Version: "v1.0.0", Package: "./test/e2e/trainer", User: Root, Debian: true},
	}
}

func imageDir() string { return filepath.Join(harness.SourceDir(), ".local", "e2e", "images") }

// Archive returns the path of the OCI archive that Build writes.
func (i Image) Archive() string { return filepath.Join(imageDir(), i.Name+"-"+i.Version+".tar") }

// Build builds the cluster's binaries and the images. Call it from the prepare function of
// nodes.Enter, because it needs the network.
func Build(ctx context.Context, images []Image) error {
	if err := nodes.Prepare(ctx, os.Stderr, harness.SourceDir()); err != nil {
		return err
	}
	if err := os.MkdirAll(imageDir(), 0o755); err != nil {
		return err
	}
	builder := filepath.Join(imageDir(), "build")
	if err := runInImageModule(ctx, "go", "build", "-buildvcs=false", "-o", builder, "."); err != nil {
		return err
	}
	for _, image := range images {
		if err := image.build(ctx, builder); err != nil {
			return fmt.Errorf("failed to build image %s:%s: %w", image.Name, image.Version, err)
		}
	}
	return nil
}

// build writes the image's archive. A Debian image is rebuilt only if the builder or the path of its root file system
// has changed. That path changes whenever its content does.
func (i Image) build(ctx context.Context, builder string) error {
	var root string
	if i.Debian {
		cmd := exec.CommandContext(ctx, filepath.Join(harness.SourceDir(), "hack", "cluster", "packages.sh"))
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return err
		}
		root = strings.TrimSpace(string(out))
	}
	builderContent, err := os.ReadFile(builder)
	if err != nil {
		return err
	}
	inputs := fmt.Sprintf("%s %x", root, sha256.Sum256(builderContent))
	stamp := i.Archive() + ".root"
	if built, err := os.ReadFile(stamp); i.Debian && err == nil && string(built) == inputs {
		if _, err := os.Stat(i.Archive()); err == nil {
			return nil
		}
	}
	err = runInImageModule(ctx, builder,
		"-trimpath=false", "-name", i.Name, "-version", i.Version, "-package", i.Package, "-user", i.User, "-root", root,
		"-source", cmp.Or(i.Source, harness.SourceDir()), "-out", i.Archive(), "-platforms", "linux/"+runtime.GOARCH,
		"-epoch", "1767225600", "-ldflags", "-s -w -X k8s.io/component-base/version.gitVersion="+i.Version)
	if err != nil || !i.Debian {
		return err
	}
	return os.WriteFile(stamp, []byte(inputs), 0o644)
}

func runInImageModule(ctx context.Context, command string, args ...string) error {
	cmd := exec.CommandContext(ctx, command, args...)
	cmd.Dir = filepath.Join(harness.SourceDir(), "hack", "tools", "image")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// Start starts a cluster with the images preloaded on its nodes. It does not deploy the controller.
func Start(ctx context.Context, w nodes.Environment, images []Image) (*nodes.Cluster, *harness.Env, error) {
	options := nodes.Options{Cluster: cluster.FullStack(), SandboxImage: "docker.io/library/pause:v1.0.0"}
	options.Cluster.CRDDirs = []string{filepath.Join(harness.SourceDir(), "artifacts", "crds")}
	options.Cluster.JobSetFeatureGates = map[string]bool{"ElasticJobSet": true}
	options.Cluster.Out, options.Cluster.SourceDir = os.Stderr, harness.SourceDir()
	for _, image := range images {
		options.Images = append(options.Images, image.Archive())
	}
	testCluster, err := w.Start(ctx, options)
	if err != nil {
		return nil, nil, err
	}
	env, err := harness.Connect(testCluster.Cluster)
	return testCluster, env, err
}

// DeployDir returns the kustomization that deploys the controller.
func DeployDir() string { return filepath.Join(harness.SourceDir(), "test", "e2e", "deploy") }

// Deploy applies a kustomization that extends artifacts/deploy, and waits for the rollout.
func Deploy(ctx context.Context, env *harness.Env, dir string) error {
	if out, err := env.TryKubectl(ctx, "apply", "-k", dir); err != nil {
		return fmt.Errorf("failed to apply %s: %w\n%s", dir, err, out)
	}
	return WaitForRollout(ctx, env)
}

// WaitForRollout waits until the controller's Deployment is rolled out and its webhooks respond.
func WaitForRollout(ctx context.Context, env *harness.Env) error {
	out, err := env.TryKubectl(ctx, "-n", harness.SystemNamespace, "rollout", "status", "deployment/trainjob-controller", "--timeout=4m")
	if err != nil {
		logs, _ := env.TryKubectl(ctx, "-n", harness.SystemNamespace, "logs", "deployment/trainjob-controller", "--all-pods", "--tail=100")
		return fmt.Errorf("failed to roll out the controller: %w\n%s\n%s", err, out, logs)
	}
	return env.WaitForWebhooks(ctx)
}
