package kueue

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// onGPUNodes selects the tainted nodes. The pods request no GPU, so only the flag lets them start there.
const onGPUNodes = "--node-selector=" + poolLabel + "=gpu --toleration=" + string(cluster.GPU) + "=present:NoSchedule"

// runScript runs an empty script with the namespace's runtime, and stays attached.
func runScript(t *testing.T, namespace, flags string) *plugin.Command {
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", "")
	common := []string{"run", "--dir", dir, "--workdir=None", "--runtime", harness.RuntimeName}

	return administrator(namespace).Start(t, slices.Concat(common, strings.Fields(flags), []string{"train.py"})...)
}

func TestPluginNodeSelector(t *testing.T) {
	t.Parallel()

	for name, queue := range map[string]string{"without a queue": "", "in a queue": " --queue=" + harness.KueueQueue} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			createQueues(t, namespace, "spot", "gpu") // Kueue prefers the first flavor.
			env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "250m"))
			user := administrator(namespace)

			runScript(t, namespace, "--name=a "+onGPUNodes+queue).WaitFor("Nodes:     "+poolLabel+"=gpu\n", "Running\n")
			waitForRunningInPool(t, namespace, "a", "gpu", 2)

			if output := user.Start(t, "rerun", "a").ExpectExit(0).Output(); strings.Contains(output, "has changed") {
				t.Errorf("got output %q, want no warning about the runtime", output)
			}
			waitForRunningInPool(t, namespace, "a-2", "gpu", 2)

			dir := t.TempDir()
			plugin.WriteFile(t, dir, "job.yaml", env.Kubectl(t, "-n", namespace, "get", "trainjob", "a", "-o", "yaml"))
			runScript(t, namespace, "--name=exported -f "+filepath.Join(dir, "job.yaml")).WaitFor("Running\n")
			waitForRunningInPool(t, namespace, "exported", "gpu", 2)

			env.Kubectl(t, "-n", namespace, "patch", "trainingruntime", harness.RuntimeName, "--type=json", "-p",
				`[{"op": "replace", "path": "/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image", "value": "new"}]`)
			user.Start(t, "rerun", "a").ExpectExit(0, "Warning: TrainingRuntime "+harness.RuntimeName+" has changed since TrainJob a was created")
			waitForRunningInPool(t, namespace, "a-3", "gpu", 2)
		})
	}
}

func TestPluginNodeSelectorWithoutMatch(t *testing.T) {
	t.Parallel()

	const byScheduler = "didn't match Pod's node affinity/selector"
	for name, tc := range map[string]struct{ flags, want string }{
		"no node has the value":   {flags: "--node-selector=" + poolLabel + "=other", want: byScheduler},
		"no flavor has the value": {flags: "--queue=" + harness.KueueQueue + " --node-selector=" + poolLabel + "=gpu", want: "doesn't match node affinity"},
		"no flavor has the key":   {flags: "--queue=" + harness.KueueQueue + " --node-selector=example.com/other=a", want: byScheduler},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			createQueues(t, namespace, "spot")
			env.NewRuntime(t, namespace, withCPU(builders.TorchSpec(), "250m"))

			t.Log(runScript(t, namespace, "--name=a "+tc.flags).WaitFor(tc.want).Output())
			administrator(namespace).Start(t, "status", "a").ExpectExit(0, tc.want)
		})
	}
}

// An initializer requests no GPU, so it could not start on the selected nodes.
func TestPluginNodeSelectorOmitsInitializers(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := builders.TorchSpec()
	initializer := spec.Template.Spec.ReplicatedJobs[0].DeepCopy()
	initializer.Name = "dataset-initializer"
	initializer.Template.Labels = map[string]string{trainer.LabelAncestorStep: initializer.Name}
	initializer.Template.Spec.Template.Spec.Containers = []corev1.Container{{Name: initializer.Name, Image: "initializer"}}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, *initializer)
	env.NewRuntime(t, namespace, harness.WithHeldPods(spec))

	runScript(t, namespace, "--name=a --detach --gpus=1 --node-selector="+poolLabel+"=gpu").ExpectExit(0)
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)

	harness.Eventually(t, harness.Timeout, func() string {
		nodes := env.Kubectl(t, "-n", namespace, "get", "pods", "-o=jsonpath={.items[*].spec.nodeName}")
		if strings.Count(nodes, "cpu-") != 1 || strings.Count(nodes, "node-") != 2 {
			return "expected the initializer on a CPU node, and both training pods on GPU nodes, got " + nodes
		}

		return ""
	})
}
