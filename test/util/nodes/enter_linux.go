package nodes

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

// These environment variables specify the stage and the working directory for a re-executed binary.
const (
	stageEnv = "TRAINJOB_NODES_STAGE"
	dirEnv   = "TRAINJOB_NODES_DIR"

	stageCleanup = "cleanup"
	stageInit    = "init"
	stageInside  = "inside"
	stageNode    = "node"
)

// namespaceCloneFlags are the clone flags for an Environment and for each of its nodes.
const namespaceCloneFlags = syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC

// Enter calls prepare on the host, then re-executes the binary in a new Environment and calls work
// there. It returns the exit code of work, or 1 if setup fails. In the cleanup, init and node
// processes, it does not return.
func Enter(prepare func() error, work func(Environment) int) int {
	families, err := parseFamilies(os.Getenv(familiesEnv))
	if err != nil {
		return reportError(err)
	}
	dir := os.Getenv(dirEnv)
	switch os.Getenv(stageEnv) {
	case stageCleanup:
		os.Exit(reportError(runCleanup(dir)))
	case stageInit:
		os.Exit(runInit(families))
	case stageNode:
		os.Exit(reportError(runNode(dir)))
	case stageInside:
		return work(Environment{Dir: dir, families: families})
	}
	if err := checkPrerequisites(); err != nil {
		return reportError(err)
	}
	if err := prepare(); err != nil {
		return reportError(err)
	}
	code, err := runEnvironment()
	if err != nil {
		return reportError(err)
	}
	return code
}

func reportError(err error) (code int) {
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, "nodes:", err)
	return 1
}

// reexec returns a command that runs the current binary in the given stage.
func reexec(stage, dir string, attributes *syscall.SysProcAttr) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), stageEnv+"="+stage, dirEnv+"="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = attributes
	return cmd, nil
}

// runEnvironment starts the cleanup and init processes, and waits for both to exit.
func runEnvironment() (code int, err error) {
	// Pdeathsig is sent when the parent thread exits, not the parent process.
	runtime.LockOSThread()
	dir, err := createDir()
	if err != nil {
		return 1, err
	}
	done, pipeWriter, err := os.Pipe()
	if err != nil {
		return 1, err
	}
	defer done.Close()
	cleanup, err := reexec(stageCleanup, dir, &syscall.SysProcAttr{Setsid: true})
	if err != nil {
		return 1, err
	}
	cleanup.Stdin = done
	if err := cleanup.Start(); err != nil {
		return 1, err
	}
	initCmd, err := reexec(stageInit, dir, &syscall.SysProcAttr{Cloneflags: namespaceCloneFlags, Pdeathsig: syscall.SIGKILL, Setsid: true})
	if err != nil {
		return 1, err
	}
	initCmd.ExtraFiles = []*os.File{pipeWriter}
	err = initCmd.Start()
	pipeWriter.Close() // From now on, only the init process holds the write end of the pipe.
	if err == nil {
		stop := killOnSignal(initCmd.Process)
		err = initCmd.Wait()
		stop()
	}
	err = errors.Join(ignoreExitCode(err), ignoreExitCode(cleanup.Wait()))
	return initCmd.ProcessState.ExitCode(), err
}

// ignoreExitCode returns nil if err only reports a nonzero exit code.
func ignoreExitCode(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		return nil
	}
	return err
}

// killOnSignal kills process when the current process receives a termination signal or its
// parent, such as "go test", exits.
func killOnSignal(process *os.Process) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	parent := os.Getppid()
	ticker := time.NewTicker(500 * time.Millisecond)
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-signals:
			case <-ticker.C:
				if os.Getppid() == parent {
					continue
				}
			}
			_ = process.Kill() // The process may have already exited.
		}
	}()
	return func() { signal.Stop(signals); ticker.Stop(); close(done) }
}

// createDir creates the working directory, on a file system where container images can be unpacked.
func createDir() (string, error) {
	dir, err := os.MkdirTemp("", "trainjob-nodes-")
	if err != nil {
		return "", err
	}
	const overlay = 0x794c7630
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return "", err
	}
	if fs.Type == overlay {
		err := fmt.Errorf("cannot unpack container images in %s, which is on an overlay file system: set TMPDIR to a different directory", dir)
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

// runCleanup waits until init has exited, then removes the cgroups and the working directory.
func runCleanup(dir string) error {
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	// Removing a cgroup can fail with EBUSY for a short time after its processes exit.
	var err error
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if err = removeCgroups(filepath.Base(dir)); err == nil {
			break
		}
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// runInit is PID 1 of the environment. It sets up the network, starts the child process that runs the callback, and
// reaps orphaned processes. It exits when that child exits, which kills all other processes in the environment.
func runInit(families []family) (code int) {
	err := errors.Join(
		syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""),
		syscall.Mount("proc", "/proc", "proc", 0, ""),
		createBridge(families),
	)
	if err != nil {
		return reportError(fmt.Errorf("failed to set up the environment: %w", err))
	}
	cmd, err := reexec(stageInside, os.Getenv(dirEnv), nil)
	if err != nil {
		return reportError(err)
	}
	if err := cmd.Start(); err != nil {
		return reportError(err)
	}
	_, status := reapChildren(cmd.Process.Pid)
	return status.ExitStatus()
}

// createBridge creates the bridge that connects the control plane to the nodes.
func createBridge(families []family) error {
	err := runCommands(
		"ip link set lo up",
		// By default, a bridge takes its address from a port. A change of address would remove its
		// neighbor entries.
		"ip link add "+bridge+" address "+gatewayHost.hardwareAddress()+" type bridge",
		"ip link set "+bridge+" up",
	)
	if err != nil {
		return err
	}
	for _, f := range families {
		if err := errors.Join(f.addAddress(gatewayHost, bridge), f.enableForwarding()); err != nil {
			return err
		}
	}
	return nil
}

// reapChildren reaps child processes until one of pids exits, and returns its PID and status.
func reapChildren(pids ...int) (int, syscall.WaitStatus) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		if err != nil && !errors.Is(err, syscall.EINTR) {
			return 0, status
		}
		for _, wanted := range pids {
			if pid == wanted && (status.Exited() || status.Signaled()) {
				return pid, status
			}
		}
	}
}
