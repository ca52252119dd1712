package nodes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/trainjob/controller/test/util/cluster"
)

var realNodes = flag.Bool("real-nodes", false, "Run the tests that build and start a cluster, as make e2e does.")

// The test re-executes itself and runs the steps of runLifecycle in an Environment.
func TestNodeLifecycle(t *testing.T) {
	if testing.Short() {
		t.Skip("skipping slow test in short mode")
	}
	if !*realNodes {
		t.Skip("run with \"make e2e\"")
	}
	if err := checkPrerequisites(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), enterEnv+"=cluster")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Log(string(out))
}

// prepareCluster builds the binaries and the images that runLifecycle needs.
func prepareCluster() error {
	if err := Prepare(context.Background(), os.Stderr, ""); err != nil {
		return err
	}
	return errors.Join(buildPauseImage("pause"), buildPauseImage(importedImage))
}

// importedImage is the name of an image that the nodes do not have when they start.
const importedImage = "imported"

const pauseImage = "pause:v1.0.0"

func buildPauseImage(name string) error {
	cmd := exec.Command("go", "run", ".", "-name", name, "-package", "./test/util/nodes/pause", "-user", "0:0", "-platforms", "linux/"+runtime.GOARCH,
		"-trimpath=false", "-version", "v1.0.0", "-out", imageArchive(name))
	cmd.Dir = filepath.Join("..", "..", "..", "hack", "tools", "image")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOEXPERIMENT=")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

func imageArchive(name string) string {
	dir, err := filepath.Abs(filepath.Join("..", "..", "..", ".local", "nodes"))
	if err != nil {
		panic(err)
	}
	return filepath.Join(dir, name+".tar")
}

// runLifecycle starts a cluster, runs pods, disconnects and reconnects a node, kills and restarts a node, and shuts down a node.
func runLifecycle(e Environment) int {
	options := cluster.Options{ControllerManager: true, Scheduler: true, Out: os.Stderr}
	options.ControllerManagerFlags = []string{"--node-monitor-grace-period=20s", "--node-monitor-period=2s"}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c, err := e.Start(ctx, Options{Cluster: options, Images: []string{imageArchive("pause")}, SandboxImage: "docker.io/library/pause:v1.0.0"})
	if err != nil {
		return reportError(err)
	}
	steps := []struct {
		name string
		do   func(context.Context, *Cluster) error
	}{
		{"a pod runs on each node", func(ctx context.Context, c *Cluster) error { return c.runPodOnEachNode(ctx, "first", pauseImage) }},
		{"an archive starts after an import and a tag", func(ctx context.Context, c *Cluster) error { return c.runImportedImage(ctx) }},
		{"the API server is reachable through its Service", func(ctx context.Context, c *Cluster) error { return c.callService(ctx) }},
		{"a disconnected node becomes unreachable", func(ctx context.Context, c *Cluster) error {
			if err := c.Disconnect(Names[1]); err != nil {
				return err
			}
			return c.waitForReady(ctx, Names[1], corev1.ConditionUnknown)
		}},
		{"connections to its pod time out", func(ctx context.Context, c *Cluster) error {
			// Expire the neighbor entries that the kernel has learned, as it does after about a minute.
			if err := runCommands("ip neighbor flush dev " + bridge); err != nil {
				return err
			}
			return c.dialPod(ctx, "first-"+Names[1], os.IsTimeout)
		}},
		{"a reconnected node becomes ready", func(ctx context.Context, c *Cluster) error {
			if err := c.Reconnect(Names[1]); err != nil {
				return err
			}
			return c.waitForReady(ctx, Names[1], corev1.ConditionTrue)
		}},
		{"its pod is reachable again", func(ctx context.Context, c *Cluster) error {
			return c.dialPod(ctx, "first-"+Names[1], isRefused)
		}},
		{"a killed node becomes unreachable", func(ctx context.Context, c *Cluster) error {
			if err := c.KillNode(Names[0]); err != nil {
				return err
			}
			return c.waitForReady(ctx, Names[0], corev1.ConditionUnknown)
		}},
		{"a restarted node runs pods", func(ctx context.Context, c *Cluster) error {
			if err := c.StartNode(ctx, Names[0]); err != nil {
				return err
			}
			return c.runPodOnEachNode(ctx, "second", pauseImage)
		}},
		{"its new pod is reachable", func(ctx context.Context, c *Cluster) error {
			return c.dialPod(ctx, "second-"+Names[0], isRefused)
		}},
		{"the kubelet terminates the pods of a node that shuts down", func(ctx context.Context, c *Cluster) error {
			if err := c.ShutDownNode(Names[1]); err != nil {
				return err
			}
			pod, err := c.core.CoreV1().Pods(metav1.NamespaceDefault).Get(ctx, "second-"+Names[1], metav1.GetOptions{})
			if err != nil {
				return err
			}
			for _, condition := range pod.Status.Conditions {
				if condition.Type == corev1.DisruptionTarget && condition.Reason == corev1.PodReasonTerminationByKubelet {
					return nil
				}
			}
			return fmt.Errorf("got pod status %+v, want the condition DisruptionTarget", pod.Status)
		}},
	}
	for _, step := range steps {
		begin := time.Now()
		if err := step.do(ctx, c); err != nil {
			return reportError(fmt.Errorf("%s: %w", step.name, err))
		}
		fmt.Fprintf(os.Stderr, "%s (%.1fs)\n", step.name, time.Since(begin).Seconds())
	}
	return 0
}

// runImportedImage loads an archive as an administrator does in a cluster without a registry, and
// runs it under the name that the manifests use there.
func (c *Cluster) runImportedImage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()

	const tag = "registry.example.com/team/" + importedImage + ":v1.0.0"
	for _, node := range Names {
		socket := fmt.Sprintf("/proc/%d/root/run/containerd/containerd.sock", c.nodes[node].Process.Pid)
		images := []string{"--address", socket, "--namespace", "k8s.io", "images"}
		if err := run("ctr", append(images, "import", imageArchive(importedImage))...); err != nil {
			return err
		}

		name, err := exec.CommandContext(ctx, "ctr", append(images, "list", "--quiet", "name~="+importedImage)...).Output()
		if err != nil {
			return fmt.Errorf("failed to list the images: %w", err)
		}
		if err := run("ctr", append(images, "tag", strings.TrimSpace(string(name)), tag)...); err != nil {
			return err
		}
	}

	return c.runPodOnEachNode(ctx, importedImage, tag)
}

// runPodOnEachNode creates a pod on each node and waits until all are running.
func (c *Cluster) runPodOnEachNode(ctx context.Context, name, image string) error {
	for _, node := range Names {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name + "-" + node}, Spec: corev1.PodSpec{
			NodeName:                      node,
			TerminationGracePeriodSeconds: new(int64),
			Containers:                    []corev1.Container{{Name: "pause", Image: image}},
		}}
		if _, err := c.core.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, pod, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	for _, node := range Names {
		err := pollUntilSuccess(ctx, func() error {
			// After a timeout, the error is the pod's status instead of a canceled request.
			pod, err := c.core.CoreV1().Pods(metav1.NamespaceDefault).Get(context.WithoutCancel(ctx), name+"-"+node, metav1.GetOptions{})
			if err != nil {
				return err
			}
			if pod.Status.Phase != corev1.PodRunning || pod.Status.PodIP == "" {
				return fmt.Errorf("pod %s is %s: %+v", pod.Name, pod.Status.Phase, pod.Status.ContainerStatuses)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isRefused reports whether a connection has reached a pod, which listens on no port.
func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// dialPod checks that a pod has one address in each IP family, in order, and that a connection to
// each has the expected result.
func (c *Cluster) dialPod(ctx context.Context, name string, isExpected func(error) bool) error {
	pod, err := c.core.CoreV1().Pods(metav1.NamespaceDefault).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if len(pod.Status.PodIPs) != len(c.families) {
		return fmt.Errorf("got pod addresses %v, want %d", pod.Status.PodIPs, len(c.families))
	}
	for i, f := range c.families {
		address := pod.Status.PodIPs[i].IP
		if !f.PodNetwork.Contains(netip.MustParseAddr(address)) {
			return fmt.Errorf("got pod address %s, want one in %s", address, f.PodNetwork)
		}
		// The kernel reports "no route to host" after three seconds without a neighbor entry.
		_, err := net.DialTimeout("tcp", net.JoinHostPort(address, "80"), 5*time.Second)
		if !isExpected(err) {
			return fmt.Errorf("unexpected result of a connection to %s: %v", address, err)
		}
	}
	return nil
}

// callService waits until the API server responds on the address of the kubernetes Service, with a
// certificate that is valid for it.
func (c *Cluster) callService(ctx context.Context) error {
	service, err := c.core.CoreV1().Services(metav1.NamespaceDefault).Get(ctx, "kubernetes", metav1.GetOptions{})
	if err != nil {
		return err
	}
	config := c.RESTConfig()
	config.Host = "https://" + net.JoinHostPort(service.Spec.ClusterIP, "443")
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	return pollUntilSuccess(ctx, func() error { return client.RESTClient().Get().AbsPath("/version").Do(ctx).Error() })
}

// waitForReady waits until a node's Ready condition has the given status.
func (c *Cluster) waitForReady(ctx context.Context, name string, want corev1.ConditionStatus) error {
	return pollUntilSuccess(ctx, func() error {
		node, err := c.core.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for _, condition := range node.Status.Conditions {
			if condition.Type == corev1.NodeReady && condition.Status == want {
				return nil
			}
		}
		return fmt.Errorf("node %s does not have condition Ready=%s", name, want)
	})
}
