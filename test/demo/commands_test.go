//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/trainjob/controller/test/harness"
)

// shell is a command line in the root of the repository.
func shell(t *testing.T, line string) *exec.Cmd {
	t.Helper()
	if os.Getenv("TRAINJOB_DEMO") == "" {
		t.Skip("make test-demo runs this")
	}
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", line)
	cmd.Dir = harness.SourceDir()
	// Never the developer's own cluster, whatever fails.
	cmd.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	return cmd
}

func prints(t *testing.T, line, want string) {
	t.Helper()
	if out, err := shell(t, line).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("%s: %v, want %q in:\n%s", line, err, want, out)
	}
}

func TestTheCommandsOfTheLocalControlPlaneWork(t *testing.T) {
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	// The demo has built the controller by then.
	controller := shell(t, "make --assume-old=build run FLAGS='--profiling --bind-address="+address+"'")
	if _, err := os.Stat(filepath.Join(harness.SourceDir(), ".local", "cluster", "kubeconfig")); err == nil {
		t.Fatal("there is a local control plane, which this test would remove: run make local-down first")
	}
	t.Cleanup(func() { prints(t, "make local-down", "is stopped") })
	prints(t, "make demo", "Complete")
	prints(t, "make local-up", "already runs")
	setUp := harness.Commands(t, "first-hour.md", "eval")
	prints(t, setUp+"kubectl get nodes", " Ready")

	controller.Stderr, controller.SysProcAttr = t.Output(), &syscall.SysProcAttr{Setpgid: true}
	if err := controller.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-controller.Process.Pid, syscall.SIGTERM) // it may have ended
		_ = controller.Wait()                                      // make reports the signal
	})
	prints(t, setUp+"kubectl apply -f artifacts/examples/plain.yaml; kubectl wait tj/plain --for=condition=Complete --timeout=5m; kubectl get tj plain -o wide", "AllJobsCompleted")

	t.Setenv("PPROF_TMPDIR", t.TempDir())
	profile := strings.NewReplacer("127.0.0.1:8080", address, "seconds=30", "seconds=1").Replace(harness.Commands(t, "monitoring.md", "go tool pprof"))
	prints(t, profile, "Type: cpu")
}

func TestTheArchiveCanBeMeasured(t *testing.T) {
	prints(t, "make bench-history JOBS=50 BENCHFLAGS=-requests=5", "| two jobs compared |")
}
