package nodes

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// enterEnv makes the test binary call Enter instead of running the tests. Its value selects the callback.
const enterEnv = "TRAINJOB_NODES_TEST"

func TestMain(m *testing.M) {
	switch os.Getenv(enterEnv) {
	case "":
	case "cluster":
		os.Exit(Enter(prepareCluster, runLifecycle))
	default:
		os.Exit(Enter(func() error { return nil }, runIdle))
	}
	os.Exit(m.Run())
}

// runIdle starts a process in a cgroup and prints the working directory. It exits with code 3 if
// enterEnv is "exit", and blocks otherwise.
func runIdle(e Environment) int {
	child := exec.Command("sleep", "1000")
	group := filepath.Join(cgroupRoot, "pids", filepath.Base(e.Dir), "n1", "pod")
	if isCgroupV2() {
		group = filepath.Join(cgroupRoot, filepath.Base(e.Dir), "n1", "pod")
	}
	err := errors.Join(createCgroups(filepath.Base(e.Dir), "n1"), os.Mkdir(group, 0o755), child.Start())
	if err == nil {
		err = os.WriteFile(filepath.Join(group, "cgroup.procs"), fmt.Append(nil, child.Process.Pid), 0o644)
	}
	if err != nil {
		return reportError(err)
	}
	fmt.Println(e.Dir)
	if os.Getenv(enterEnv) == "exit" {
		return 3
	}
	_ = child.Wait() // Block until the environment is killed.
	return 0
}

// startEnvironment runs the test binary in an Environment, through a wrapper command if one is given.
// It returns the started command and the working directory.
func startEnvironment(t *testing.T, mode string, wrapper ...string) (*exec.Cmd, string) {
	t.Helper()
	if err := checkPrerequisites(); err != nil {
		t.Skip(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	wrapper = append(wrapper, self)
	cmd := exec.Command(wrapper[0], wrapper[1:]...)
	// These tests start no nodes, so the IP families that the user selected do not apply.
	cmd.Env = append(os.Environ(), enterEnv+"="+mode, "TMPDIR="+t.TempDir(), familiesEnv+"=")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("failed to read the working directory: %v", err)
	}
	return cmd, strings.TrimSpace(line)
}

// findLeakedResources returns the processes, directories and cgroups of an Environment that still exist.
func findLeakedResources(t *testing.T, dir string) string {
	t.Helper()
	hierarchies, err := listCgroupHierarchies()
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, parent := range append(hierarchies, filepath.Dir(dir)) {
		path := filepath.Join(parent, filepath.Base(dir))
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			found = append(found, path)
		}
	}
	environs, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		t.Fatal(err)
	}
	for _, environ := range environs {
		data, err := os.ReadFile(environ)
		if err == nil && strings.Contains(string(data), dirEnv+"="+dir) {
			found = append(found, filepath.Dir(environ))
		}
	}
	return strings.Join(found, " ")
}

func waitForCleanup(t *testing.T, dir string) {
	t.Helper()
	var remaining string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if remaining = findLeakedResources(t, dir); remaining == "" {
			return
		}
	}
	t.Errorf("leaked resources: %s", remaining)
}

func TestCleanupAfterExit(t *testing.T) {
	cmd, dir := startEnvironment(t, "exit")
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("got error %v, want exit code 3", err)
	}
	if remaining := findLeakedResources(t, dir); remaining != "" {
		t.Errorf("leaked resources after exit: %s", remaining)
	}
}

func TestCleanupAfterKill(t *testing.T) {
	cmd, dir := startEnvironment(t, "block")
	if remaining := findLeakedResources(t, dir); !strings.Contains(remaining, "/proc/") ||
		!strings.Contains(remaining, cgroupRoot) || !strings.Contains(remaining, dir) {
		t.Fatalf("findLeakedResources() = %q, want the processes, cgroups and directory of a running environment", remaining)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // An error is expected because the process was killed.
	waitForCleanup(t, dir)
}

func TestCleanupAfterParentKill(t *testing.T) {
	cmd, dir := startEnvironment(t, "block", "sh", "-c", "\"$0\"; echo exited")
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Process.Release() // Wait would block, because child processes still have the output pipe open.
	waitForCleanup(t, dir)
}
