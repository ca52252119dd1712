package nodes

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"text/template"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/trainjob/controller/test/util/cluster"
)

// Prepare installs or builds the binaries that Start needs, and kubectl. It writes progress to out. Call it in the prepare
// function of Enter, because the Environment has no network access.
func Prepare(ctx context.Context, out io.Writer, sourceDir string) error {
	binaries, err := cluster.Prepare(ctx, cluster.Options{
		Address:           ipv4.address(gatewayHost), // Any address selects the binaries for real nodes.
		ControllerManager: true,
		Scheduler:         true,
		JobSetController:  true,
		SourceDir:         sourceDir,
		Out:               out,
	})
	if err != nil {
		return err
	}

	_, err = binaries.Kubectl(ctx, out, sourceDir)
	return err
}

// Options configures a cluster with real nodes.
type Options struct {
	// Cluster configures the control plane. Simulated nodes are always disabled.
	Cluster cluster.Options
	// Images are the paths of OCI archives to preload on every node.
	Images []string
	// SandboxImage is the name of the pause image. It must be one of Images.
	SandboxImage string
}

// Names lists the node names.
var Names = []string{"n1", "n2"}

// Cluster is a cluster with real nodes.
type Cluster struct {
	*cluster.Cluster
	dir      string
	out      io.Writer
	core     kubernetes.Interface
	nodes    map[string]*exec.Cmd
	loginds  map[string]*logind
	families []family
}

// NodeReadyTimeout is how long to wait for a node to become ready. It is long enough for a heavily loaded machine.
const NodeReadyTimeout = 3 * time.Minute

// Start starts a control plane and its nodes, and returns when pods can run. The cluster runs
// until the Environment exits. It uses the default node timeouts of Kubernetes.
func (e Environment) Start(ctx context.Context, o Options) (*Cluster, error) {
	o.Cluster.Dir = filepath.Join(e.Dir, "cluster")
	o.Cluster.Kwok = false
	o.Cluster.Address = e.families[0].address(gatewayHost)
	for _, f := range e.families {
		o.Cluster.ServiceNetworks = append(o.Cluster.ServiceNetworks, f.ServiceNetwork)
	}
	// Package cluster extends this period for simulated nodes. Restore the default of Kubernetes.
	o.Cluster.ControllerManagerFlags = append([]string{"--node-monitor-grace-period=50s"}, o.Cluster.ControllerManagerFlags...)
	out := discardIfNil(o.Cluster.Out)
	controlPlane, err := cluster.Start(ctx, o.Cluster)
	if err != nil {
		return nil, err
	}
	core, err := kubernetes.NewForConfig(controlPlane.RESTConfig())
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		Cluster:  controlPlane,
		dir:      e.Dir,
		out:      out,
		core:     core,
		nodes:    map[string]*exec.Cmd{},
		loginds:  map[string]*logind{},
		families: e.families,
	}
	if err := c.startDNS(ctx); err != nil {
		return nil, fmt.Errorf("failed to start CoreDNS: %w", err)
	}
	for i, name := range Names {
		if err := c.prepareNode(i, name, o); err != nil {
			return nil, err
		}
		if c.loginds[name], err = startLogind(ctx, filepath.Join(c.dir, name)); err != nil {
			return nil, fmt.Errorf("failed to start logind for node %s: %w", name, err)
		}
		if err := c.launchNode(name); err != nil {
			return nil, err
		}
	}
	for _, name := range Names {
		if err := c.WaitForNode(ctx, name); err != nil {
			return nil, err
		}
	}
	return c, c.startProxy()
}

// prepareNode writes a node's configuration.
func (c *Cluster) prepareNode(i int, name string, o Options) error {
	dir := filepath.Join(c.dir, name)
	n := nodeConfig{
		Name:            name,
		Index:           i,
		Dir:             dir,
		CgroupParent:    filepath.Base(c.dir),
		Families:        c.families,
		Binaries:        c.Binaries(),
		CA:              filepath.Join(c.Dir(), "pki", "ca.crt"),
		Kubeconfig:      filepath.Join(dir, "kubelet.kubeconfig"),
		ProxyKubeconfig: filepath.Join(dir, "proxy.kubeconfig"),
		Images:          o.Images,
		Gateway:         c.Gateway(),
		Registry:        Registry,
		RegistryMirror:  net.JoinHostPort(c.Gateway(), registryPort),
		SandboxImage:    o.SandboxImage,
	}
	data, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(n.Dir, 0o755), os.WriteFile(filepath.Join(n.Dir, nodeConfigFile), data, 0o644),
		c.WriteKubeconfig(n.Kubeconfig, "system:node:"+name, "system:nodes"),
		c.WriteKubeconfig(n.ProxyKubeconfig, "system:kube-proxy"))
}

// Gateway returns the address of the control plane and of cluster DNS on the node bridge, in the
// primary IP family. Pods can reach any test server that listens on this address.
func (c *Cluster) Gateway() string { return c.families[0].address(gatewayHost) }

// AddAddress adds and returns another address like Gateway, for a test server whose port is in use
// there. lastByte must be at least 50, because the nodes have the lower addresses.
func (c *Cluster) AddAddress(lastByte byte) (string, error) {
	primary := c.families[0]
	return primary.address(host(lastByte)), primary.addAddress(host(lastByte), bridge)
}

// PodNetwork returns the address range of the pods on a node, in the primary IP family.
func (c *Cluster) PodNetwork(name string) netip.Prefix {
	return c.families[0].PodCIDR(nodeIndex(name))
}

// launchNode starts a node and connects it to the bridge.
func (c *Cluster) launchNode(name string) error {
	dir := filepath.Join(c.dir, name)
	cmd, err := reexec(stageNode, dir, &syscall.SysProcAttr{Cloneflags: namespaceCloneFlags, Setsid: true})
	if err != nil {
		return err
	}
	log, err := openLog(filepath.Join(dir, "node.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("failed to start node %s: %w", name, err)
	}
	c.nodes[name] = cmd
	err = runCommands(
		fmt.Sprintf("ip link add name %s type veth peer name eth0 netns %d", name, cmd.Process.Pid),
		fmt.Sprintf("ip link set %s master %s up", name, bridge),
	)
	if err != nil {
		return err
	}
	for _, f := range c.families {
		if err := f.addRouteToNode(nodeIndex(name), bridge); err != nil {
			return err
		}
	}
	return nil
}

func nodeIndex(name string) int {
	for i, each := range Names {
		if each == name {
			return i
		}
	}
	panic("unknown node " + name)
}

// WaitForNode waits until a node is ready.
func (c *Cluster) WaitForNode(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, NodeReadyTimeout, fmt.Errorf("node %s is not ready after %s", name, NodeReadyTimeout))
	defer cancel()
	begin := time.Now()
	err := pollUntilSuccess(ctx, func() error {
		node, err := c.core.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for _, condition := range node.Status.Conditions {
			if condition.Type == corev1.NodeReady {
				if condition.Status == corev1.ConditionTrue {
					return nil
				}
				return errors.New(condition.Message)
			}
		}
		return errors.New("node has no Ready condition")
	})
	if err == nil {
		fmt.Fprintf(c.out, "nodes: %s ready in %.1fs\n", name, time.Since(begin).Seconds())
		return nil
	}
	log, _ := os.ReadFile(filepath.Join(c.dir, name, "node.log")) // The log may not exist.
	return fmt.Errorf("%w\n%s", err, log)
}

// KillNode simulates a power failure by killing all processes on a node.
func (c *Cluster) KillNode(name string) error {
	cmd := c.nodes[name]
	if err := cmd.Process.Kill(); err != nil {
		return err
	}
	_ = cmd.Wait() // An error is expected because the process was killed.
	return nil
}

// StartNode restarts a killed node and waits until it is ready. It does nothing if the node is running.
func (c *Cluster) StartNode(ctx context.Context, name string) error {
	if c.nodes[name].ProcessState == nil {
		return nil
	}
	_ = run("ip", "link", "delete", name) // The kernel may have removed the old interface already.
	if err := c.launchNode(name); err != nil {
		return err
	}
	return c.WaitForNode(ctx, name)
}

// Disconnect disables a node's network interface. Its pods keep running, and packets to them are silently dropped.
func (c *Cluster) Disconnect(name string) error { return run("ip", "link", "set", name, "down") }

// Reconnect re-enables a node's network interface.
func (c *Cluster) Reconnect(name string) error { return run("ip", "link", "set", name, "up") }

// HostPath translates a path under a node's /var/lib to a path on the host. It panics for any other path. Each
// node has its own /var/lib and shares most other directories with the host.
func (c *Cluster) HostPath(node, path string) string {
	rel, err := filepath.Rel("/var/lib", path)
	if err != nil || strings.HasPrefix(rel, "..") {
		panic(path + " is not under /var/lib")
	}
	return filepath.Join(c.dir, node, "lib", rel)
}

// LimitDirectory gives each node an empty file system of a size such as 4m in place of a directory.
func (c *Cluster) LimitDirectory(dir, size string) error {
	for _, node := range c.nodes {
		if err := run("nsenter", "--mount", "--target", strconv.Itoa(node.Process.Pid), "mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir); err != nil {
			return err
		}
	}
	return nil
}

// startProxy runs kube-proxy in the control plane's network namespace so that the API server can reach Services.
// The control plane is not a node, so this instance uses the first node's name. The Service network needs an explicit
// route, because there is no default route and the kernel performs a route lookup before it applies DNAT.
func (c *Cluster) startProxy() error {
	for _, f := range c.families {
		if err := run("ip", "route", "add", f.ServiceNetwork.String(), "dev", bridge); err != nil {
			return err
		}
	}
	kubeconfig := filepath.Join(c.dir, Names[0], "proxy.kubeconfig")
	return c.startComponent(cluster.KubeProxy, proxyArgs(kubeconfig, Names[0], c.families, gatewayHost)...)
}

// startComponent runs a binary in the control plane's network namespace.
func (c *Cluster) startComponent(name cluster.Component, args ...string) error {
	log, err := openLog(c.LogFile(name))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(c.Binaries().Path(name), args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cluster.StartChild(cmd); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // Failures are reported in the component's log.
	return nil
}

//go:embed dns/Corefile
var corefile string

// startDNS starts CoreDNS on the gateway address.
func (c *Cluster) startDNS(ctx context.Context) error {
	const user = "coredns"
	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: user}, Rules: []rbacv1.PolicyRule{
		{APIGroups: []string{""}, Resources: []string{"services", "pods", "namespaces"}, Verbs: []string{"list", "watch"}},
		{APIGroups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: []string{"list", "watch"}},
	}}
	if _, err := c.core.RbacV1().ClusterRoles().Create(ctx, role, metav1.CreateOptions{}); err != nil {
		return err
	}
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: user},
		RoleRef:  rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: user},
		Subjects: []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: "User", Name: user}}}
	if _, err := c.core.RbacV1().ClusterRoleBindings().Create(ctx, binding, metav1.CreateOptions{}); err != nil {
		return err
	}
	kubeconfig, file := filepath.Join(c.dir, "coredns.kubeconfig"), filepath.Join(c.dir, "Corefile")
	if err := c.WriteKubeconfig(kubeconfig, user); err != nil {
		return err
	}
	t, err := template.New("Corefile").Parse(corefile)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := t.Execute(&out, map[string]string{"Gateway": c.Gateway(), "Kubeconfig": kubeconfig}); err != nil {
		return err
	}
	if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
		return err
	}
	if err := c.startComponent(cluster.CoreDNS, "-conf", file); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return pollUntilSuccess(ctx, func() error {
		response, err := http.Get("http://127.0.0.1:8181/ready")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}
