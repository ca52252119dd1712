package workdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// uploadMemoryBytes is what a pod needs for an upload, with a wide margin.
	uploadMemoryBytes = 128 << 20
	// maxProbedHosts limits the pods whose memory is read at a time.
	maxProbedHosts = 5
)

// memoryScript prints the memory usage of its container and the statistics, with cgroup v2 or v1.
// Unlike Python, cat needs next to no memory.
const memoryScript = `cd /sys/fs/cgroup; if [ -e memory.current ]; then exec cat memory.current memory.stat; fi
exec cat memory/memory.usage_in_bytes memory/memory.stat`

// host is a running pod of the run command, through which an upload can reach a claim.
type host struct {
	pod *corev1.Pod
	// root is the path of the claim in the pod.
	root string
}

// listHosts returns the pods of the run command that can write to all of a claim.
func listHosts(ctx context.Context, c *cluster.Client, claim string) []host {
	// After an error, the helper pod may still start.
	pods, _ := c.ListPods(ctx, metav1.ListOptions{LabelSelector: jobset.JobSetNameKey, FieldSelector: "status.phase=Running"})

	var hosts []host
	for _, pod := range pods {
		if !runsLauncher(&pod) {
			continue
		}

		if root := findWritableMount(&pod.Spec, claim); root != "" {
			hosts = append(hosts, host{pod: &pod, root: root})
		}
	}

	return hosts
}

// findWritableMount returns the path at which the training container can write to all of a claim, or "".
func findWritableMount(pod *corev1.PodSpec, claim string) string {
	for _, volume := range pod.Volumes {
		if source := volume.PersistentVolumeClaim; source == nil || source.ClaimName != claim || source.ReadOnly {
			continue
		}

		for _, mount := range trainjob.FindContainer(pod.Containers, trainer.ContainerNode).VolumeMounts {
			if mount.Name == volume.Name && !mount.ReadOnly && mount.SubPath == "" && mount.SubPathExpr == "" {
				return mount.MountPath
			}
		}
	}

	return ""
}

// findSafeHost returns a host whose files a training pod can read, and whose own training an upload
// cannot kill. Otherwise, it returns nil, and warns about why the first host is not safe.
func findSafeHost(ctx context.Context, c *cluster.Client, claim string, training *corev1.PodSpec) *host {
	var problem string
	probed := 0
	for _, h := range listHosts(ctx, c, claim) {
		err := h.checkUser(training)
		if err == nil && probed == maxProbedHosts {
			break
		}
		if err == nil {
			probed++
			err = h.checkMemory(ctx, c)
		}

		if err == nil {
			return &h
		}
		if problem == "" {
			problem = fmt.Sprintf("cannot upload through the running pod %s instead: %v", h.pod.Name, err)
		}
	}

	c.Warn(problem)

	return nil
}

// checkUser returns an error unless the host has the user ID of a training pod.
func (h host) checkUser(training *corev1.PodSpec) error {
	own, other := getUserID(training), getUserID(&h.pod.Spec)
	if !ptr.Equal(own, other) {
		return errors.New("it has another runAsUser")
	}
	if own == nil && getPodSettings(h.pod).Image != trainjob.FindContainer(training.Containers, trainer.ContainerNode).Image {
		return errors.New("it has another image, which can have another user ID: set the same runAsUser for both")
	}

	return nil
}

// getUserID returns the user ID of the training container, or nil if its image decides.
func getUserID(pod *corev1.PodSpec) *int64 {
	container := trainjob.FindContainer(pod.Containers, trainer.ContainerNode)
	if security := container.SecurityContext; security != nil && security.RunAsUser != nil {
		return security.RunAsUser
	}

	return ptr.Deref(pod.SecurityContext, corev1.PodSecurityContext{}).RunAsUser
}

// checkMemory returns an error unless the host has no memory limit, or enough memory to spare.
func (h host) checkMemory(ctx context.Context, c *cluster.Client) error {
	if resources := h.pod.Spec.Resources; resources != nil && !resources.Limits.Memory().IsZero() {
		return errors.New("its containers share a memory limit")
	}

	limit := trainjob.FindContainer(h.pod.Spec.Containers, trainer.ContainerNode).Resources.Limits.Memory()
	if limit.IsZero() {
		return nil
	}

	var used int64
	err := ReadOutput(ctx, c, h.pod.Name, []string{"sh", "-c", memoryScript}, func(stdout io.Reader) (err error) {
		used, err = parseMemoryUsage(stdout)
		return err
	})
	if err != nil {
		return fmt.Errorf("its memory usage is unknown: %w", err)
	}
	if limit.Value()-used < uploadMemoryBytes {
		return fmt.Errorf("it has less than %d MiB to spare below its memory limit of %s", uploadMemoryBytes>>20, limit)
	}

	return nil
}

// parseMemoryUsage returns the bytes that the kernel cannot reclaim, from the output of memoryScript.
func parseMemoryUsage(output io.Reader) (int64, error) {
	const maxOutputBytes = 64 << 10

	text, err := io.ReadAll(io.LimitReader(output, maxOutputBytes))
	if err != nil {
		return 0, err
	}

	total, statistics, _ := strings.Cut(string(text), "\n")
	used, err := strconv.ParseInt(total, 10, 64)
	for line := range strings.Lines(statistics) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name == "active_file" || name == "inactive_file" {
			cached, _ := strconv.ParseInt(value, 10, 64)
			used -= cached
		}
	}

	return used, err
}
