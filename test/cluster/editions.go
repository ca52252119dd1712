package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Environment variables that choose another release of a component than the pinned one,
// such as 1.35 or 0.11: see "make compat". The releases there are have a folder under
// hack/cluster/compat.
const (
	KubernetesEnv = "TRAINJOB_CLUSTER_KUBERNETES"
	JobSetEnv     = "TRAINJOB_CLUSTER_JOBSET"
)

// editions are the releases that are asked for.
type editions struct {
	kubernetes, jobset string
}

func askedEditions() editions {
	return editions{kubernetes: os.Getenv(KubernetesEnv), jobset: os.Getenv(JobSetEnv)}
}

// module is the folder under hack/cluster from which a package of a pinned module is built.
func (e editions) module(pinned, pkg string) string {
	switch {
	// What runs on nodes, kubectl and etcd stay as they are pinned.
	case e.kubernetes != "" && pinned == "kubernetes" && isControlPlane(pkg):
		return "compat/kubernetes-" + e.kubernetes
	case e.jobset != "" && pinned == "jobset":
		return "compat/jobset-" + e.jobset
	}
	return pinned
}

func isControlPlane(pkg string) bool {
	switch filepath.Base(pkg) {
	case string(APIServer), string(ControllerManager), string(Scheduler):
		return true
	}
	return false
}

// modules are the folders that binaries are built from.
func (e editions) modules() []string {
	all := pinned
	if e.kubernetes != "" {
		all = append(all[:len(all):len(all)], "compat/kubernetes-"+e.kubernetes)
	}
	if e.jobset != "" {
		all = append(all[:len(all):len(all)], "compat/jobset-"+e.jobset)
	}
	return all
}

var kubernetesPin = regexp.MustCompile(`(?m)^(?:require|\s)\s*k8s\.io/kubernetes (v1\.[0-9]+\.[0-9]+)`)

// version is that of Kubernetes, from its pin.
func (e editions) version(root string) (string, error) {
	if e.kubernetes == "" {
		return kubernetesVersion, nil
	}
	file := filepath.Join(root, nestedModules, "compat", "kubernetes-"+e.kubernetes, "go.mod")
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("%s=%s: no such release is pinned: %w", KubernetesEnv, e.kubernetes, err)
	}
	found := kubernetesPin.FindSubmatch(data)
	if found == nil {
		return "", fmt.Errorf("%s pins no version of k8s.io/kubernetes", file)
	}
	return string(found[1]), nil
}

// ldflags strips debug data and tells the Kubernetes binaries their version, without which
// they and kubectl refuse or warn about each other.
func ldflags(version string) string {
	const variable = " -X k8s.io/component-base/version."
	minor := strings.Split(version, ".")[1]
	return "-s -w" + variable + "gitVersion=" + version + variable + "gitMajor=1" + variable + "gitMinor=" + minor + variable + "gitTreeState=clean"
}
