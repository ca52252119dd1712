package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPrepare(t *testing.T) {
	const (
		// $7 is the conda environment prefix.
		workingConda = `mkdir -p "$7/bin"`
		failingConda = `echo 'nothing provides kubernetes-server'; exit 1`
	)
	fromSource := []string{"etcd", "kube-apiserver", "kwok"}
	tests := map[string]struct {
		conda      string   // script of the conda client; empty if there is none
		directory  []string // binaries in the directory specified by BinariesEnv
		version    string   // value of KubernetesEnv
		options    Options
		wantBuilt  []string
		wantOutput string
		wantErr    string
	}{
		"no conda client":           {wantBuilt: fromSource},
		"conda is available":        {conda: workingConda, wantBuilt: []string{"etcd", "kwok"}, wantOutput: "from conda-forge"},
		"conda fails":               {conda: failingConda, wantBuilt: fromSource, wantOutput: "nothing provides kubernetes-server"},
		"version pinned by env var": {conda: workingConda, version: "pinned", wantBuilt: fromSource},
		"version pinned by option":  {conda: workingConda, options: Options{Pinned: true}, wantBuilt: fromSource},
		"real nodes without conda": {
			options:   Options{Address: "192.0.2.1"},
			wantBuilt: []string{"etcd", "kube-apiserver", "kwok", "kubelet", "kube-proxy", "coredns"},
		},
		"real nodes from conda": {
			conda:      workingConda + `; cp "$0" "$7/bin/kubelet"; cp "$0" "$7/bin/kube-proxy"`,
			options:    Options{Address: "192.0.2.1"},
			wantBuilt:  []string{"etcd", "kwok", "coredns"},
			wantOutput: "kubernetes-node=1.34.3 kubernetes-client=1.34.3 from conda-forge",
		},
		"directory takes precedence over conda": {
			conda:     failingConda,
			directory: []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"},
			wantBuilt: []string{"kwok"},
		},
		"another version from conda": {
			conda:      workingConda,
			directory:  []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"},
			version:    "1.33.4",
			wantBuilt:  []string{"etcd", "kwok"},
			wantOutput: "installing kubernetes-server=1.33.4 from conda-forge",
		},
		"incomplete directory": {directory: []string{"etcd"}, wantErr: "kube-apiserver is missing"},
		"unknown version":      {version: "newest", wantErr: `must be "pinned" or a version`},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			// Hide the real conda client, but keep the commands that the fake clients need on PATH.
			bin := t.TempDir()
			for _, command := range []string{"basename", "cp", "mkdir"} {
				writeScript(t, filepath.Join(bin, command), fmt.Sprintf(`PATH=%q exec %s "$@"`, os.Getenv("PATH"), command))
			}
			t.Setenv("PATH", bin)
			if tc.conda != "" {
				writeScript(t, filepath.Join(bin, "mamba"), tc.conda)
			}
			built := fakeGo(t, `printf binary > "$out"`)
			t.Setenv(CacheEnv, t.TempDir())
			t.Setenv(KubernetesEnv, tc.version)
			t.Setenv(BinariesEnv, "")
			for _, binary := range tc.directory {
				writeScript(t, filepath.Join(bin, binary), "")
				t.Setenv(BinariesEnv, bin)
			}
			var out strings.Builder
			options := tc.options
			options.Kwok, options.SourceDir, options.Out = true, fakeSource(t), &out

			got, err := Prepare(testContext(t), options)
			if tc.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
					t.Fatalf("got error %v, want %q", err, tc.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.wantBuilt, built()); diff != "" {
				t.Errorf("unexpected list of built binaries (-want +got):\n%s", diff)
			}
			if !strings.Contains(out.String(), tc.wantOutput) {
				t.Errorf("got output %q, want it to contain %q", out.String(), tc.wantOutput)
			}
			if got.conflictsWith(tc.version) {
				t.Errorf("%+v conflicts with the version %q that selected it", got, tc.version)
			}
			if want := got.Prebuilt != ""; got.conflictsWith(pinnedVersion) != want {
				t.Errorf("%+v: conflictsWith(%q) = %t, want %t", got, pinnedVersion, !want, want)
			}
			out.Reset()
			if again, err := Prepare(testContext(t), options); err != nil || again != got || out.Len() > 0 {
				t.Errorf("second Prepare() = %+v, %v with output %q, want %+v and no output", again, err, out.String(), got)
			}
		})
	}
}

func writeScript(t *testing.T, path, script string) {
	t.Helper()
	if err := writeFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}
