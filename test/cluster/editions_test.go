package cluster

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAnOlderReleaseIsBuiltFromItsOwnPins(t *testing.T) {
	older := editions{kubernetes: "1.35", jobset: "0.11"}
	for _, tc := range []struct {
		asked             editions
		pinned, pkg, want string
	}{
		{editions{}, "kubernetes", "k8s.io/kubernetes/cmd/kube-apiserver", "kubernetes"},
		{editions{}, "jobset", "sigs.k8s.io/jobset", "jobset"},
		{older, "kubernetes", "k8s.io/kubernetes/cmd/kube-apiserver", "compat/kubernetes-1.35"},
		{older, "kubernetes", "k8s.io/kubernetes/cmd/kube-scheduler", "compat/kubernetes-1.35"},
		{older, "kubernetes", "go.etcd.io/etcd/server/v3", "kubernetes"},
		{older, "kubernetes", "k8s.io/kubernetes/cmd/kubectl", "kubernetes"},
		{older, "jobset", "sigs.k8s.io/jobset", "compat/jobset-0.11"},
		{older, "kwok", "sigs.k8s.io/kwok/cmd/kwok", "kwok"},
	} {
		if got := tc.asked.module(tc.pinned, tc.pkg); got != tc.want {
			t.Errorf("%+v: %s is built in %s, want %s", tc.asked, tc.pkg, got, tc.want)
		}
	}
	if !slices.Equal(editions{}.modules(), pinned) || slices.Contains(pinned, "compat/kubernetes-1.35") {
		t.Errorf("the pinned modules are %v and %v", editions{}.modules(), pinned)
	}
	if got := older.modules(); !slices.Contains(got, "compat/kubernetes-1.35") || !slices.Contains(got, "compat/jobset-0.11") {
		t.Errorf("the folder in the cache does not depend on the older pins: %v", got)
	}
}

// Every release in hack/cluster/compat says which it is.
func TestEveryOlderKubernetesHasItsVersion(t *testing.T) {
	root, err := findSource("")
	if err != nil {
		t.Fatal(err)
	}
	folders, err := filepath.Glob(filepath.Join(root, nestedModules, "compat", "kubernetes-*"))
	if err != nil || len(folders) == 0 {
		t.Fatalf("no older release is pinned: %v", err)
	}
	for _, folder := range folders {
		release := strings.TrimPrefix(filepath.Base(folder), "kubernetes-")
		version, err := editions{kubernetes: release}.version(root)
		if err != nil || !strings.HasPrefix(version, "v"+release+".") {
			t.Errorf("release %s is version %q: %v", release, version, err)
		}
	}
	if _, err := (editions{kubernetes: "1.2"}).version(root); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a release that is not pinned: %v", err)
	}
}

func TestTheLinkerGetsTheVersion(t *testing.T) {
	want := "-s -w -X k8s.io/component-base/version.gitVersion=v1.35.4 -X k8s.io/component-base/version.gitMajor=1" +
		" -X k8s.io/component-base/version.gitMinor=35 -X k8s.io/component-base/version.gitTreeState=clean"
	if got := ldflags("v1.35.4"); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
