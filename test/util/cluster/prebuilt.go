package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// BinariesEnv is the environment variable that names a directory with prebuilt kube-apiserver,
// kube-controller-manager and kube-scheduler binaries, and optionally etcd, kubectl, kubelet and kube-proxy.
const BinariesEnv = "TRAINJOB_CLUSTER_BINARIES"

// kubernetesComponents are the components that a directory of prebuilt binaries must contain.
var kubernetesComponents = []Component{APIServer, ControllerManager, Scheduler}

// optionalComponents are built from source unless the directory of prebuilt binaries contains them.
var optionalComponents = []Component{Etcd, Kubelet, KubeProxy}

// condaKubernetesVersion is the default version of the Kubernetes packages from conda-forge.
const condaKubernetesVersion = "1.34.3"

// condaPackages returns the conda-forge packages to install for a Kubernetes version, or for the default version if it is
// empty. Where they do not include etcd, it is built from source.
func condaPackages(version string, opts Options) []string {
	release := cmp.Or(version, condaKubernetesVersion)
	packages := []string{"kubernetes-server=" + release}
	if opts.Address != "" {
		packages = append(packages, "kubernetes-node="+release)
	}
	if version != "" {
		return packages
	}

	packages = append(packages, "kubernetes-client="+release)
	if !opts.StreamingLists && runtime.GOOS == "linux" && runtime.GOARCH == "amd64" {
		packages = append(packages, "etcd=3.4.16")
	}

	return packages
}

// Binaries holds the directories that contain a cluster's binaries.
type Binaries struct {
	// BuildDir is the cache directory with the binaries that are built from source, and their manifests.
	BuildDir string `json:"built"`
	// Prebuilt is the directory with prebuilt binaries, or empty if all binaries are built from source.
	Prebuilt string `json:"prebuilt,omitempty"`
}

// Prepare installs or builds the binaries required by opts, unless they are cached.
//
// It uses prebuilt Kubernetes binaries from the BinariesEnv directory, unless KubernetesEnv selects a version, and falls back
// to conda-forge if a conda client is on PATH. It builds them from source if neither is available, or if KubernetesEnv or the
// options require the pinned version.
func Prepare(ctx context.Context, opts Options) (Binaries, error) {
	opts, err := opts.complete()
	if err != nil {
		return Binaries{}, err
	}
	overrides := versionOverridesFromEnv()
	if err := overrides.validate(); err != nil {
		return Binaries{}, err
	}
	var b Binaries
	if !opts.Pinned && os.Getenv(KubernetesEnv) != pinnedVersion {
		if b.Prebuilt, err = findPrebuiltDir(ctx, opts, overrides.kubernetes); err != nil {
			return Binaries{}, err
		}
	}

	required := opts.components()
	if opts.JobSetCRD && !opts.JobSetController {
		required = append(required, JobSet) // Its build provides the CRD.
	}
	if opts.Address != "" {
		required = append(required, Kubelet, KubeProxy, CoreDNS)
	}

	var names []string
	for _, name := range required {
		if !b.isPrebuilt(name) {
			names = append(names, string(name))
		}
	}
	b.BuildDir, err = Build(ctx, opts.Out, opts.SourceDir, names...)
	return b, err
}

func (b Binaries) isPrebuilt(name Component) bool {
	if b.Prebuilt == "" {
		return false
	}
	if slices.Contains(optionalComponents, name) {
		return isExecutable(filepath.Join(b.Prebuilt, string(name)))
	}
	return slices.Contains(kubernetesComponents, name)
}

// conflictsWith reports whether b has prebuilt binaries other than those that the given value of KubernetesEnv selects.
func (b Binaries) conflictsWith(version string) bool {
	if b.Prebuilt == "" || version == "" {
		return false
	}
	return filepath.Base(filepath.Dir(b.Prebuilt)) != condaEnvironment(condaPackages(version, Options{}))
}

// Path returns the path of a component's binary.
func (b Binaries) Path(name Component) string {
	if b.isPrebuilt(name) {
		return filepath.Join(b.Prebuilt, string(name))
	}
	return filepath.Join(b.BuildDir, string(name))
}

// existingKubectl returns the path of the prebuilt or cached kubectl, or "" if there is none.
func (b Binaries) existingKubectl() string {
	for _, dir := range []string{b.Prebuilt, b.BuildDir} {
		if path := filepath.Join(dir, kubectl); dir != "" && isExecutable(path) {
			return path
		}
	}
	return ""
}

// Kubectl returns the path of the prebuilt kubectl. If there is none, it falls back to the pinned version and builds it
// if necessary. Tests use this method because the kubectl on PATH can be any version.
func (b Binaries) Kubectl(ctx context.Context, out io.Writer, sourceDir string) (string, error) {
	if path := b.existingKubectl(); path != "" {
		return path, nil
	}
	dir, err := Build(ctx, out, sourceDir, kubectl)
	return filepath.Join(dir, kubectl), err
}

// FindKubectl is like Kubectl, but checks PATH before building kubectl from source.
func (b Binaries) FindKubectl(ctx context.Context, out io.Writer, sourceDir string) (string, error) {
	if path, err := exec.LookPath(kubectl); err == nil && b.existingKubectl() == "" {
		return path, nil
	}
	return b.Kubectl(ctx, out, sourceDir)
}

// findPrebuiltDir returns the directory with the prebuilt components, or "" if they must be built from source.
func findPrebuiltDir(ctx context.Context, opts Options, version string) (string, error) {
	dir := os.Getenv(BinariesEnv)
	if dir == "" || version != "" {
		return installFromConda(ctx, opts.Out, condaPackages(version, opts))
	}
	// Each test package runs in its own directory, so a relative path would be ambiguous.
	if !filepath.IsAbs(dir) {
		return "", fmt.Errorf("invalid %s %q: must be an absolute path", BinariesEnv, dir)
	}
	for _, name := range kubernetesComponents {
		if !isExecutable(filepath.Join(dir, string(name))) {
			return "", fmt.Errorf("invalid %s %q: %s is missing or not executable; add it or unset the variable", BinariesEnv, dir, name)
		}
	}
	return dir, nil
}

// condaEnvironment returns the name of the cached conda environment that contains the packages.
func condaEnvironment(packages []string) string {
	return strings.ReplaceAll(strings.Join(packages, "-"), "=", "-") + "-" + runtime.GOARCH
}

// installFromConda installs packages unless they are cached, and returns the directory with their binaries.
// It returns "" if there is no conda client or the installation fails, for example on an unsupported platform.
func installFromConda(ctx context.Context, out io.Writer, packages []string) (string, error) {
	root, err := cacheRoot()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(root, condaEnvironment(packages))
	unlock, err := Lock(ctx, prefix)
	if err != nil {
		return "", err
	}
	defer unlock()
	// A conda environment cannot be moved, so create it in place and write a marker file when it is complete.
	bin, marker := filepath.Join(prefix, "bin"), filepath.Join(prefix, ".complete")
	if _, err := os.Stat(marker); err == nil {
		return bin, nil
	}
	// Every test package calls this function, so do not repeat a failed installation.
	failureLog := prefix + ".failed"
	if _, err := os.Stat(failureLog); err == nil {
		return "", nil
	}
	clients := []string{"micromamba", "mamba", "conda"}
	i := slices.IndexFunc(clients, isExecutable)
	if i < 0 {
		return "", nil
	}
	if err := os.RemoveAll(prefix); err != nil {
		return "", fmt.Errorf("failed to remove an incomplete installation: %w", err)
	}
	fmt.Fprintf(out, "cluster: installing %s from conda-forge\n", strings.Join(packages, " "))
	args := append([]string{"create", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix", prefix}, packages...)
	if output, err := exec.CommandContext(ctx, clients[i], args...).CombinedOutput(); err != nil {
		if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
		fmt.Fprintf(out, "%s\ncluster: %s failed (%v); building from source instead. To try again, delete %s\n",
			lastLines(string(output), 10), clients[i], err, failureLog)
		return "", writeFile(failureLog, output, 0o644)
	}
	return bin, writeFile(marker, nil, 0o644)
}

// isExecutable reports whether file is an executable path or the name of a command on PATH.
func isExecutable(file string) bool {
	_, err := exec.LookPath(file)
	return err == nil
}
