package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Names of additional binaries that Build supports.
const (
	kubectl = "kubectl"
	// Kubelet, KubeProxy and CoreDNS are needed for real nodes; see test/util/nodes.
	Kubelet   = "kubelet"
	KubeProxy = "kube-proxy"
	CoreDNS   = "coredns"
)

// target describes how to build a binary.
type target struct {
	binary   string
	module   string // directory under hack/cluster
	pkg      string
	estimate string // approximate duration of a cold build on two cores
}

var targets = []target{
	{string(Etcd), "kubernetes", "go.etcd.io/etcd/server/v3", "30 seconds"},
	{string(APIServer), "kubernetes", "k8s.io/kubernetes/cmd/kube-apiserver", "4 minutes"},
	{string(ControllerManager), "kubernetes", "k8s.io/kubernetes/cmd/kube-controller-manager", "2 minutes"},
	{string(Scheduler), "kubernetes", "k8s.io/kubernetes/cmd/kube-scheduler", "15 seconds"},
	{string(JobSet), "jobset", "sigs.k8s.io/jobset", "3 minutes"},
	{string(Kueue), "kueue", "sigs.k8s.io/kueue/cmd/kueue", "4 minutes"},
	{string(Kwok), "kwok", "sigs.k8s.io/kwok/cmd/kwok", "30 seconds"},
	{kubectl, "kubernetes", "k8s.io/kubernetes/cmd/kubectl", "30 seconds"},
	{Kubelet, "kubernetes", "k8s.io/kubernetes/cmd/kubelet", "2 minutes"},
	{KubeProxy, "kubernetes", "k8s.io/kubernetes/cmd/kube-proxy", "30 seconds"},
	{CoreDNS, "coredns", ".", "30 seconds"},
}

// noInlinePackages maps each module to the packages that are compiled without inlining and debug information. This saves about
// a third of the time. Omit large packages that the main module uses at the same version, or they would be compiled twice.
var noInlinePackages = map[string][]string{
	"kubernetes": {"k8s.io/kubernetes/..."},
	"jobset":     {"k8s.io/...", "sigs.k8s.io/..."},
	"kwok":       {"k8s.io/...", "sigs.k8s.io/..."},
	"kueue":      {"k8s.io/...", "sigs.k8s.io/...", "github.com/kubeflow/...", "github.com/ray-project/..."},
}

// copiedManifests lists the manifests copied from each component's module, so that they always match the
// binary. If the source is a directory, its files are concatenated.
var copiedManifests = []struct{ module, path, from, to string }{
	{"jobset", "sigs.k8s.io/jobset", "config/components/crd/bases/jobset.x-k8s.io_jobsets.yaml", jobSetCRDFile},
	{"jobset", "sigs.k8s.io/jobset", "config/components/webhook/manifests.yaml", jobSetWebhookFile},
	{"kueue", "sigs.k8s.io/kueue", "config/components/crd/bases", kueueCRDFile},
	{"kueue", "sigs.k8s.io/kueue", "config/components/webhook/manifests.yaml", kueueWebhookFile},
}

// kubernetesVersion must match hack/cluster/kubernetes/go.mod. TestGoModKubernetesVersion checks this.
const kubernetesVersion = "v1.38.0"

// Build builds the named binaries from source unless they are cached, and returns the cache directory. It writes
// progress to out. Concurrent calls, including from other processes, build each binary once.
func Build(ctx context.Context, out io.Writer, sourceDir string, binaries ...string) (string, error) {
	root, err := findSourceRoot(sourceDir)
	if err != nil {
		return "", err
	}
	overrides := versionOverridesFromEnv()
	if err := overrides.validate(); err != nil {
		return "", err
	}
	dir, err := cacheDir(root, overrides)
	if err != nil {
		return "", err
	}
	b := builder{root: root, dir: dir, out: out, overrides: overrides}
	var missing []target
	for _, name := range binaries {
		i := slices.IndexFunc(targets, func(t target) bool { return t.binary == name })
		if i < 0 {
			return "", fmt.Errorf("unknown binary %q", name)
		}
		if !b.isCached(targets[i]) {
			missing = append(missing, targets[i])
		}
	}
	for i, t := range missing {
		if err := b.build(ctx, t, fmt.Sprintf("%s (%d of %d)", t.binary, i+1, len(missing))); err != nil {
			return dir, err
		}
	}
	return dir, nil
}

type builder struct {
	root, dir string
	out       io.Writer
	overrides versionOverrides
}

// isCached reports whether a target's binary and manifests are in the cache directory.
func (b builder) isCached(t target) bool {
	files := []string{t.binary}
	for _, c := range copiedManifests {
		if c.module == t.module {
			files = append(files, c.to)
		}
	}
	for _, f := range files {
		if _, err := os.Stat(filepath.Join(b.dir, f)); err != nil {
			return false
		}
	}
	return true
}

// build builds a target while holding the lock for its module. label identifies the target in progress messages.
func (b builder) build(ctx context.Context, t target, label string) error {
	unlock, err := lockFile(ctx, filepath.Join(b.dir, "."+t.module+".lock"), func() {
		fmt.Fprintln(b.out, "cluster: waiting for another process to finish its build")
	})
	if err != nil {
		return err
	}
	defer unlock()
	if b.isCached(t) {
		return nil // the previous lock holder built it
	}
	fmt.Fprintf(b.out, "cluster: building %s, which takes about %s with a cold cache\n", label, t.estimate)
	start := time.Now()
	moduleDir := filepath.Join(b.root, nestedModulesDir, t.module)
	var flags []string
	if release := b.overrides.release(Component(t.binary)); release != "" {
		if moduleDir, err = temporaryModule(ctx, release); err != nil {
			return err
		}
		defer os.RemoveAll(moduleDir)
		flags = []string{"-mod=mod"}
	}
	if err := b.compile(ctx, t, moduleDir, flags); err != nil {
		return err
	}
	if err := b.copyManifests(ctx, t.module, moduleDir); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "cluster: built %s in %s\n", label, time.Since(start).Round(time.Second))
	return nil
}

// compile builds to a temporary file and renames it, so that an interrupted build leaves no partial binary.
func (b builder) compile(ctx context.Context, t target, moduleDir string, flags []string) error {
	partial := filepath.Join(b.dir, t.binary+".partial")
	defer os.Remove(partial)
	args := append([]string{"build"}, flags...)
	for _, pattern := range noInlinePackages[t.module] {
		args = append(args, "-gcflags="+pattern+"=-l -dwarf=false")
	}
	if t.binary == string(Kueue) {
		// Only an alpha feature uses this library, which would compile a second version of kube-scheduler.
		args = append(args, "-tags=exclude_scheduler_library")
	}
	args = append(args, "-ldflags", b.overrides.ldflags(), "-o", partial, t.pkg)
	if _, err := goCommand(ctx, moduleDir, args...); err != nil {
		return fmt.Errorf("failed to build %s: %w", t.binary, err)
	}
	return os.Rename(partial, filepath.Join(b.dir, t.binary))
}

func (b builder) copyManifests(ctx context.Context, module, moduleDir string) error {
	for _, c := range copiedManifests {
		if c.module != module {
			continue
		}
		dir, err := goCommand(ctx, moduleDir, "list", "-m", "-f", "{{.Dir}}", c.path)
		if err != nil {
			return fmt.Errorf("failed to find the source directory of %s: %w", c.path, err)
		}
		data, err := concatManifests(filepath.Join(dir, c.from))
		if err != nil {
			return fmt.Errorf("failed to copy manifest from %s: %w", c.path, err)
		}
		if err := writeFile(filepath.Join(b.dir, c.to), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// concatManifests returns the contents of a file, or the concatenated YAML files of a directory.
func concatManifests(path string) ([]byte, error) {
	files, err := manifestFiles(path)
	if err != nil {
		return nil, err
	}
	var joined []byte
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		joined = append(append(joined, data...), "\n---\n"...)
	}
	return joined, nil
}

// nestedModulesDir is the directory that contains the Go modules that pin the components' versions.
var nestedModulesDir = filepath.Join("hack", "cluster")

// findSourceRoot returns the root of this module's source tree.
func findSourceRoot(dir string) (string, error) {
	if dir == "" {
		wd, err := os.Getwd()
		if err != nil {
			return "", fmt.Errorf("failed to find the source tree: %w", err)
		}
		dir = wd
	}
	for at := filepath.Clean(dir); ; at = filepath.Dir(at) {
		if _, err := os.Stat(filepath.Join(at, nestedModulesDir, "kubernetes", "go.mod")); err == nil {
			return filepath.Abs(at)
		}
		if at == filepath.Dir(at) {
			return "", fmt.Errorf("%s not found in %s or its parents: run inside the source tree or set Options.SourceDir",
				nestedModulesDir, dir)
		}
	}
}
