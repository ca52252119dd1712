package cluster

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOverriddenReleases(t *testing.T) {
	overrides := versionOverrides{kubernetes: "1.35.4", jobset: "0.11.1", kueue: "0.19.2"}
	for name, want := range map[Component]string{
		APIServer: "k8s.io/kubernetes@v1.35.4",
		Scheduler: "k8s.io/kubernetes@v1.35.4",
		JobSet:    "sigs.k8s.io/jobset@v0.11.1",
		Kueue:     "sigs.k8s.io/kueue@v0.19.2",
		Etcd:      "",
		Kwok:      "",
		kubectl:   "",
	} {
		if got := overrides.release(name); got != want {
			t.Errorf("release(%s) = %q, want %q", name, got, want)
		}
		if got := (versionOverrides{}).release(name); got != "" {
			t.Errorf("without overrides, release(%s) = %q, want the pinned version", name, got)
		}
	}
}

func TestOverridesHaveTheirOwnCache(t *testing.T) {
	t.Setenv(CacheEnv, t.TempDir())
	root := fakeSource(t)
	seen := map[string]versionOverrides{}
	for _, overrides := range []versionOverrides{{}, {kubernetes: "1.35.4"}, {jobset: "0.11.0"}, {jobset: "0.11.1"}, {kueue: "0.11.1"}} {
		dir, err := cacheDir(root, overrides)
		if err != nil {
			t.Fatal(err)
		}
		if other, found := seen[dir]; found {
			t.Errorf("%+v and %+v share the directory %s", overrides, other, dir)
		}
		seen[dir] = overrides
	}
}

func TestIncompleteVersion(t *testing.T) {
	t.Setenv(JobSetEnv, "0.11")
	want := `invalid TRAINJOB_CLUSTER_JOBSET "0.11": must be a version such as 0.11.1`
	if _, err := Build(testContext(t), io.Discard, fakeSource(t), string(JobSet)); err == nil || err.Error() != want {
		t.Errorf("got error %v, want %s", err, want)
	}
}

// The test uses the pinned version of Kubernetes, which the other tests download too.
func TestTemporaryModule(t *testing.T) {
	dir, err := temporaryModule(t.Context(), kubernetesModule+"@"+kubernetesVersion)
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	// This package imports a library that Kubernetes requires at the invalid version v0.0.0.
	dirs, err := goCommand(t.Context(), dir, "list", "-mod=mod", "-deps", "-f", "{{.Dir}}", kubernetesModule+"/pkg/util/labels")
	if err != nil {
		t.Fatal(err)
	}
	want := filepath.Join("k8s.io", "apimachinery@"+strings.Replace(kubernetesVersion, "v1", "v0", 1))
	if !strings.Contains(dirs, want) {
		t.Errorf("the package is built from these directories, want one in %s:\n%s", want, dirs)
	}
}
