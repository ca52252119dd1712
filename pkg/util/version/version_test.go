package version

import (
	"runtime/debug"
	"testing"

	apiversion "k8s.io/apimachinery/pkg/version"
	"k8s.io/component-base/version"
)

func TestWithBuildInfo(t *testing.T) {
	unset := version.Get() // The linker sets no version in a test binary.
	checkout := &debug.BuildInfo{
		Main:     debug.Module{Version: "v0.1.1-0.20260101000000-0123456789ab+dirty"},
		Settings: []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: "0123456789abcdef"}},
	}
	tests := map[string]struct {
		linked      apiversion.Info
		build       *debug.BuildInfo
		wantVersion string
		wantCommit  string
	}{
		"make build": {
			linked:      apiversion.Info{GitVersion: "v1.2.3", GitCommit: "fedcba"},
			build:       checkout,
			wantVersion: "v1.2.3",
			wantCommit:  "fedcba",
		},
		"go install in a checkout": {
			linked:      unset,
			build:       checkout,
			wantVersion: checkout.Main.Version,
			wantCommit:  "0123456789abcdef",
		},
		"go install of a release": {linked: unset, build: &debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}}, wantVersion: "v0.1.0"},
		"go run":                  {linked: unset, build: &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, wantVersion: "v0.0.0"},
		"no build information":    {linked: unset, wantVersion: "v0.0.0"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := withBuildInfo(tc.linked, tc.build)
			if got.GitVersion != tc.wantVersion || got.GitCommit != tc.wantCommit {
				t.Errorf("got version %q and commit %q, want %q and %q", got.GitVersion, got.GitCommit, tc.wantVersion, tc.wantCommit)
			}
		})
	}
}
