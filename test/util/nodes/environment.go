package nodes

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Environment is the set of Linux namespaces that Enter creates for a cluster.
type Environment struct {
	// Dir is the working directory. It is removed when the environment exits.
	Dir string

	families []family
}

// Registry is the name of an image registry that a test can start. The nodes pull its images from
// the same port of Cluster.Gateway.
const Registry = "localhost:" + registryPort

// Network settings.
const (
	bridge              = "nodes"
	proxyMetricsAddress = "127.0.0.1:10249"
	registryPort        = "5000"
)

// requiredPackages maps each required command to the Debian package that provides it.
var requiredPackages = map[string]string{
	"containerd":  "containerd",
	"runc":        "runc",
	"nft":         "nftables",
	"iptables":    "iptables",
	"conntrack":   "conntrack",
	"dbus-daemon": "dbus-daemon",
	"ip":          "iproute2",
}

// cniDir is the directory where the Debian package containernetworking-plugins installs the CNI plugins.
const cniDir = "/usr/lib/cni"

// checkPrerequisites returns an error if the host cannot run real nodes.
func checkPrerequisites() error {
	if os.Geteuid() != 0 {
		return errors.New("real nodes require root privileges: rerun with sudo")
	}
	var missing []string
	for command, pkg := range requiredPackages {
		if _, err := exec.LookPath(command); err != nil {
			missing = append(missing, pkg)
		}
	}
	if _, err := os.Stat(filepath.Join(cniDir, "bridge")); err != nil {
		missing = append(missing, "containernetworking-plugins")
	}
	if len(missing) > 0 {
		return fmt.Errorf("missing packages: %s; on Debian, install them with hack/cluster/packages.sh", strings.Join(missing, ", "))
	}
	return nil
}

// run runs a command and returns its output in the error if it fails.
func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// runCommands runs commands in order and stops at the first failure. Arguments are split on whitespace.
func runCommands(commands ...string) error {
	for _, command := range commands {
		words := strings.Fields(command)
		if err := run(words[0], words[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// openLog opens a log file for appending.
func openLog(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}

// discardIfNil returns w, or io.Discard if w is nil.
func discardIfNil(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}
