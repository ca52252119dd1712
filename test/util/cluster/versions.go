package cluster

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// These environment variables override a component's pinned version with a release such as 1.35.4 or 0.11.1.
// KubernetesEnv also accepts "pinned", which disables prebuilt binaries.
const (
	KubernetesEnv = "TRAINJOB_CLUSTER_KUBERNETES"
	JobSetEnv     = "TRAINJOB_CLUSTER_JOBSET"
	KueueEnv      = "TRAINJOB_CLUSTER_KUEUE"
)

// pinnedVersion is the value of KubernetesEnv that selects the version in hack/cluster/kubernetes.
const pinnedVersion = "pinned"

// versionOverrides holds the requested component versions, without a "v" prefix. An empty field selects the pinned version.
type versionOverrides struct {
	kubernetes, jobset, kueue string
}

func versionOverridesFromEnv() versionOverrides {
	o := versionOverrides{kubernetes: os.Getenv(KubernetesEnv), jobset: os.Getenv(JobSetEnv), kueue: os.Getenv(KueueEnv)}
	if o.kubernetes == pinnedVersion {
		o.kubernetes = ""
	}
	return o
}

var releaseRegexp = regexp.MustCompile(`^[0-9]+\.[0-9]+\.[0-9]+(-[0-9a-z.]+)?$`)

// validate rejects incomplete versions. They would resolve to different releases over time, so they cannot be cached.
func (o versionOverrides) validate() error {
	for _, v := range []struct{ env, value, want string }{
		{env: KubernetesEnv, value: o.kubernetes, want: `"pinned" or a version such as 1.35.4`},
		{env: JobSetEnv, value: o.jobset, want: "a version such as 0.11.1"},
		{env: KueueEnv, value: o.kueue, want: "a version such as 0.19.2"},
	} {
		if v.value != "" && !releaseRegexp.MatchString(v.value) {
			return fmt.Errorf("invalid %s %q: must be %s", v.env, v.value, v.want)
		}
	}
	return nil
}

// release returns the Go module to build a component from, as PATH@VERSION, or "" if it uses the pinned version.
// Node components, kubectl and etcd are always built at the pinned version.
func (o versionOverrides) release(name Component) string {
	switch {
	case o.kubernetes != "" && slices.Contains(kubernetesComponents, name):
		return kubernetesModule + "@v" + o.kubernetes
	case o.jobset != "" && name == JobSet:
		return "sigs.k8s.io/jobset@v" + o.jobset
	case o.kueue != "" && name == Kueue:
		return "sigs.k8s.io/kueue@v" + o.kueue
	}
	return ""
}

// releases returns all overridden releases, as PATH@VERSION.
func (o versionOverrides) releases() []string {
	all := []string{o.release(APIServer), o.release(JobSet), o.release(Kueue)}
	return slices.DeleteFunc(all, func(release string) bool { return release == "" })
}

// ldflags returns linker flags that strip debug information and set the version of the Kubernetes binaries. Without a version,
// the components and kubectl fail or warn about version skew.
func (o versionOverrides) ldflags() string {
	const variable = " -X k8s.io/component-base/version."
	version := "v" + cmp.Or(o.kubernetes, strings.TrimPrefix(kubernetesVersion, "v"))
	minor := strings.Split(version, ".")[1]
	return "-s -w" + variable + "gitVersion=" + version + variable + "gitMajor=1" + variable + "gitMinor=" + minor + variable + "gitTreeState=clean"
}
