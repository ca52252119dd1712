package framework

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// writeFiles creates executable files in dir.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// runIsolated runs a bash script in dir, and returns its output and exit code. The script runs as root
// of its own namespaces, with no network outside them, and with dir/hosts as /etc/hosts. It can
// simulate a pod with "unshare --uts". All of its processes end with it.
func runIsolated(t *testing.T, dir string, env []string, script string, args ...string) (output string, exitCode int) {
	t.Helper()
	unshare := []string{"--map-root-user", "--net", "--uts", "--mount-proc", "--pid", "--kill-child"}
	// Open MPI 5 does not use the loopback interface, so there is also a bridge without ports.
	const setup = `ip link set lo up && ip link add eth0 up type bridge && ip address add 192.0.2.1/24 dev eth0 &&
mount --bind hosts /etc/hosts || exit 99
`

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	run := func(script string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, "unshare", slices.Concat(unshare, []string{"bash", "-c", setup + script, "bash"}, args)...)
		cmd.Dir = dir
		cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}, env...)
		return cmd.CombinedOutput()
	}

	if out, err := run(""); err != nil {
		t.Skipf("this test needs user namespaces and iproute2: %v: %s", err, out)
	}

	out, err := run(script)
	var exit *exec.ExitError
	switch {
	case err == nil:
		return string(out), 0
	case ctx.Err() != nil || !errors.As(err, &exit):
		t.Fatalf("the script did not finish: %v\n%s", err, out)
	}
	return string(out), exit.ExitCode()
}
