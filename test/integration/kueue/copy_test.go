package kueue

import (
	"context"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// The pod of cp has no GPU, but is based on a training pod that selects the GPU nodes. The test is not parallel, because it takes
// those nodes away.
func TestCopyPodIsScheduled(t *testing.T) {
	env.ProvisionVolumes(t)

	users := map[string]plugin.User{}
	run := func(name, namespace string, spec trainer.TrainingRuntimeSpec, flags ...string) {
		users[name] = newResearcher(t, namespace, spec)
		startRun(t, users[name], append(flags, "--detach")...).ExpectExit(0)
	}

	selectsGPUNodes := builders.TorchSpec()
	podSpec(&selectsGPUNodes, "node").NodeSelector = map[string]string{cluster.NodeTypeLabel: "gpu"}
	run("node selector", env.Namespace(t), selectsGPUNodes)

	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	run("queue", namespace, builders.TorchSpec(), "--queue", harness.KueueQueue)

	namespace = env.Namespace(t)
	createCPUAndGPUQueue(t, namespace)
	run("default queue", namespace, builders.TorchSpec(), "--queue=default")

	namespace = env.Namespace(t)
	createGPUOnlyQueue(t, namespace)
	run("queue with quota only for GPUs", namespace, builders.TorchSpec(), "--queue", harness.KueueQueue)

	for _, user := range users {
		env.WaitForState(t, user.Namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
	}
	for name, user := range users {
		t.Run(name, func(t *testing.T) { startCopyPod(t, user) })
	}

	env.Kubectl(t, "cordon", "-l", cluster.NodeTypeLabel+"=gpu")
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "uncordon", "-l", cluster.NodeTypeLabel+"=gpu"); err != nil {
			t.Errorf("failed to uncordon the GPU nodes: %v\n%s", err, out)
		}
	})
	for name, user := range users {
		t.Run(name+" with only CPU nodes", func(t *testing.T) {
			if node := startCopyPod(t, user).Spec.NodeName; !slices.Contains(cluster.CPUNodes, node) {
				t.Errorf("got node %s, want a CPU node", node)
			}
		})
	}
}

// Once the training pods are gone, logs reads the claim through a pod, which Kueue must not hold back.
func TestLogsPodIsScheduled(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	user := newResearcher(t, namespace, builders.TorchSpec())
	startRun(t, user, "--queue", harness.KueueQueue, "--detach").ExpectExit(0)
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
	env.Kubectl(t, "-n", namespace, "delete", "pods", "--all")

	waitForHelperPod(t, user, func() *plugin.Command { return user.Start(t, "logs", "a") })
}

// createCPUAndGPUQueue creates a default LocalQueue with the flavors of the queue in docs/admin/kueue.md.
func createCPUAndGPUQueue(t *testing.T, namespace string) {
	t.Helper()
	page := harness.Guide(t, "admin/kueue.md")[0].Blocks[0]
	rename := strings.NewReplacer(
		"kubectl create namespace team-a", "",
		"name: training, namespace: team-a", "name: default, namespace: "+namespace,
	)
	env.NewShell(t).Run(t, rename.Replace(page))
}

// newResearcher creates a runtime and the claim "results", and returns a user with the edit role.
func newResearcher(t *testing.T, namespace string, spec trainer.TrainingRuntimeSpec) plugin.User {
	t.Helper()
	env.NewRuntime(t, namespace, spec)
	_, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).Create(t.Context(), &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "results"},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *newQuantity(1)}},
		},
	}, metav1.CreateOptions{})
	harness.Must(t, err)

	return plugin.NewEditor(t, &env, namespace)
}

// startRun runs a script as TrainJob "a", with a GPU and a directory on the claim "results".
func startRun(t *testing.T, user plugin.User, flags ...string) *plugin.Command {
	t.Helper()
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", "print(1)")
	args := []string{"run", "--dir", dir, "--name=a", "--runtime", harness.RuntimeName, "--gpus=1", "--workdir=results"}

	return user.Start(t, slices.Concat(args, flags, []string{"--", "train.py"})...)
}

// startCopyPod runs cp until its pod is scheduled, and returns the pod. Simulated pods cannot send files.
func startCopyPod(t *testing.T, user plugin.User) *corev1.Pod {
	t.Helper()
	return waitForHelperPod(t, user, func() *plugin.Command { return user.Start(t, "cp", "a:.", t.TempDir()) })
}

// waitForHelperPod starts a command, and interrupts it once a new helper pod is scheduled.
func waitForHelperPod(t *testing.T, user plugin.User, start func() *plugin.Command) *corev1.Pod {
	t.Helper()
	pods := env.Core.CoreV1().Pods(user.Namespace)
	changes, err := pods.Watch(t.Context(), metav1.ListOptions{
		LabelSelector:  "!jobset.sigs.k8s.io/jobset-name",
		TimeoutSeconds: new(int64(2 * harness.Timeout.Seconds())),
	})
	harness.Must(t, err)
	defer changes.Stop()

	command := start()
	defer command.Interrupt()
	output := command.WaitFor("Starting pod ").Output()
	for change := range changes.ResultChan() {
		if pod, ok := change.Object.(*corev1.Pod); ok && pod.Spec.NodeName != "" && strings.Contains(output, pod.Name) {
			return pod
		}
	}

	t.Fatalf("the pod was not scheduled:\n%s", command.Output())
	return nil
}
