package cluster

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestStartComponentPortConflict(t *testing.T) {
	c := newTestCluster(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	attempts := 0
	def := definition{
		ports: []string{etcdPort},
		args: func(c *Cluster) []string {
			if attempts++; attempts == 1 {
				// Simulate another process binding the port after FreePorts checked it.
				c.ports[etcdPort] = listener.Addr().(*net.TCPAddr).Port
			}
			return []string{"listen", strconv.Itoa(c.port(etcdPort)), c.dir}
		},
		ready: checkLogForListening,
	}
	if err := c.startWithRetry(testContext(t), Etcd, def); err != nil {
		t.Fatal(err)
	}
	if attempts != 2 || c.port(etcdPort) == listener.Addr().(*net.TCPAddr).Port {
		t.Errorf("got %d attempts and port %d, want 2 attempts and a different port", attempts, c.port(etcdPort))
	}
}

// checkLogForListening is the readiness check for the fake component.
func checkLogForListening(_ context.Context, c *Cluster) error {
	if !strings.Contains(tail(c.LogFile(Etcd), 0), "listening") {
		return errors.New("not listening yet")
	}
	return nil
}

func TestStartComponentEarlyExit(t *testing.T) {
	c := newTestCluster(t)
	err := c.startWithRetry(testContext(t), Etcd, definition{
		args:  func(*Cluster) []string { return []string{"fail"} },
		ready: func(context.Context, *Cluster) error { return errors.New("not ready") },
	})
	if err == nil || !strings.Contains(err.Error(), "no such flag: --frobnicate") {
		t.Errorf("got error %v, want it to include the log", err)
	}
	if len(c.Pids()) != 0 {
		t.Errorf("Pids() = %v, want none", c.Pids())
	}
}

func TestStartComponentTimeout(t *testing.T) {
	c := newTestCluster(t)
	ctx, cancel := context.WithTimeoutCause(testContext(t), 300*time.Millisecond, errors.New("test timeout"))
	defer cancel()
	pid := 0
	err := c.startWithRetry(ctx, Etcd, definition{
		args: func(c *Cluster) []string { return []string{"listen", "0", c.dir} },
		ready: func(context.Context, *Cluster) error {
			pid = c.Pids()[Etcd]
			return errors.New("probe failed")
		},
	})
	for _, part := range []string{"test timeout", "probe failed"} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got error %v, want it to contain %q", err, part)
		}
	}
	if isRunning(pid, c.bin.Path(Etcd), c.dir) {
		t.Errorf("pid %d is still running", pid)
	}
}

func TestChildCleanupOnParentExit(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("Pdeathsig is available only on Linux")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	parent := exec.Command(self, "parent", dir)
	parent.Env = append(os.Environ(), helperEnv+"=1")
	stdout, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatalf("unexpected output from the helper process: %s", line)
	}
	// The command line of a process is briefly empty after exec.
	started := func(context.Context) (bool, error) { return isRunning(child, self, dir), nil }
	if err := poll(testContext(t), 10*time.Millisecond, started); err != nil {
		t.Fatalf("child %d is not running", child)
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = parent.Wait() // always fails because the process was killed
	ctx, cancel := context.WithTimeout(testContext(t), 10*time.Second)
	defer cancel()
	if err := poll(ctx, 10*time.Millisecond, func(context.Context) (bool, error) { return !isRunning(child, self, dir), nil }); err != nil {
		t.Errorf("child %d is still running after its parent was killed", child)
	}
}

func TestRemoveIgnoresReusedPID(t *testing.T) {
	dir := t.TempDir()
	// Simulate PID reuse by recording this test's PID as etcd's.
	err := saveState(filepath.Join(dir, stateFile), state{
		Processes: map[Component]processRecord{Etcd: {PID: os.Getpid(), Binary: "/nowhere/etcd"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Load(dir); !errors.Is(err, ErrNotRunning) {
		t.Errorf("Load() error = %v, want ErrNotRunning", err)
	}
	if err := Remove(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("cluster directory was not removed: %v", err)
	}
}
