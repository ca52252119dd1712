package app

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/test/util/wiring"
)

func parseFlags(t *testing.T, args ...string) *Options {
	t.Helper()
	options := NewOptions()
	wiring.Parse(t, options.Flags(), args...)
	return options
}

func TestValidFlags(t *testing.T) {
	for _, args := range []string{
		"",
		"--progress-server",
		"--kube-api-qps=0.5 --active-deadline-from=resume --watch-namespace=a",
		"--bind-address=0",
		"--bind-address=[::1]:65535 --profiling",
		"--webhook-extra-sans=127.0.0.1,*.example.com --webhook-shutdown-delay=0",
		"--external-runtime-kinds=Job.batch,SlurmRuntime.trainer.kubeflow.org",
		// The flags of a disabled feature are ignored.
		"--webhook=false --webhook-bind-address=x",
		"--progress-url=x",
		"--leader-elect=false --leader-elect-lease-duration=1ns",
	} {
		if err := parseFlags(t, strings.Fields(args)...).Validate(); err != nil {
			t.Errorf("Validate() with %q = %v, want nil", args, err)
		}
	}
}

func TestInvalidFlags(t *testing.T) {
	// In each test case, only the last flag is invalid.
	for _, args := range []string{
		"--kube-api-qps=0",
		"--kube-api-qps=NaN",
		"--kube-api-qps=+Inf",
		"--kube-api-burst=0",
		"--concurrent-snapshot-syncs=0",
		"--concurrent-jobset-syncs=-3",
		"--concurrent-lifecycle-syncs=0",
		"--watch-namespace=a,b",
		"--active-deadline-from=Creation",
		"--bind-address=8080",
		"--metrics-bind-address=8443",
		"--bind-address=:65536",
		"--bind-address=0 --profiling=true",
		"--external-runtime-kinds=SlurmRuntime",
		"--external-runtime-kinds=.slurm.example.com",
		"--external-runtime-kinds=slurmruntime.slurm.example.com",
		"--external-runtime-kinds=Slurm_Runtime.slurm.example.com",
		"--external-runtime-kinds=SlurmRuntime.slurm/v1",
		"--external-runtime-kinds=TrainingRuntime.trainer.kubeflow.org",
		"--external-runtime-kinds=TrainJob.trainer.kubeflow.org",
		"--webhook-bind-address=9443",
		"--webhook-namespace=a/b",
		"--webhook-extra-sans=a_b",
		"--webhook-shutdown-delay=-1s",
		"--webhook=false --progress-server=true",
		"--progress-server --progress-bind-address=9444",
		"--progress-server --progress-interval=999ms",
		"--progress-server --progress-url=http://example.com",
		"--progress-server --progress-url=https://example.com/prefix",
		"--progress-server --progress-url=https://me@example.com",
		"--progress-server --progress-url=https://:8443",
		"--leader-elect-retry-period=0s",
		"--leader-elect-renew-deadline=2.4s",
		"--leader-elect-lease-duration=10s",
		"--leader-elect-lease-duration=15.5s",
		"--leader-elect-resource-lock=endpoints",
		"--leader-elect-resource-name=Controller",
		"--leader-elect-resource-namespace=a.b",
	} {
		flags := strings.Fields(args)
		err := parseFlags(t, flags...).Validate()
		flag, value, _ := strings.Cut(flags[len(flags)-1], "=")
		want := fmt.Sprintf("invalid %s %q: ", flag, value)
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("Validate() with %q = %v, want a single error that starts with %q", args, err, want)
		}
	}
}

func TestExternalKinds(t *testing.T) {
	got := parseFlags(t, "--external-runtime-kinds=SlurmRuntime.slurm.example.com,RayCluster.ray.io").externalKinds()
	want := sets.New(schema.GroupKind{Group: "slurm.example.com", Kind: "SlurmRuntime"}, schema.GroupKind{Group: "ray.io", Kind: "RayCluster"})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected kinds (-want +got):\n%s", diff)
	}
}

func TestProgressURL(t *testing.T) {
	for flag, want := range map[string]string{
		"":                          "https://trainjob-controller-progress.system.svc",
		"https://example.com:8443/": "https://example.com:8443",
		"https://[::1]:8443":        "https://[::1]:8443",
	} {
		if got := parseFlags(t, "--webhook-namespace=system", "--progress-url="+flag).progressURL(); got == nil || got.String() != want {
			t.Errorf("--progress-url=%s: got %v, want %s", flag, got, want)
		}
	}
}

func TestHelpAndVersion(t *testing.T) {
	for flag, want := range map[string]string{"--help": "Leader election flags:", "--version": "trainjob-controller version "} {
		var out bytes.Buffer
		cmd := NewCommand()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{flag})
		if err := cmd.Execute(); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got error %v, want output containing %q:\n%s", flag, err, want, &out)
		}
	}
}
