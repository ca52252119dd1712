package kueue

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// expectPluginOutput runs the kubectl plugin, and checks that it succeeds and prints want.
func expectPluginOutput(t *testing.T, namespace, want string, args ...string) {
	t.Helper()
	streams, _, out, errs := genericiooptions.NewTestIOStreams()
	code := cli.Run(append(args, "--kubeconfig", env.Cluster.Kubeconfig(), "-n", namespace), streams)
	if printed := out.String() + errs.String(); code != 0 || !strings.Contains(printed, want) {
		t.Fatalf("kubectl trainjob %v: got exit code %d, want 0 and output containing %q:\n%s", args, code, want, printed)
	}
}

// MultiKueue uses a label to associate a TrainJob in a worker cluster with a prebuilt Workload. If the label were
// copied, the new TrainJob would never be admitted.
func TestPluginRerun(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
		metav1.SetMetaDataLabel(&job.ObjectMeta, "kueue.x-k8s.io/prebuilt-workload-name", "deleted")
	})
	expectPluginOutput(t, namespace, "copy them): kueue.x-k8s.io/prebuilt-workload-name", "rerun", "a")
	waitForRunningInPool(t, namespace, "a-2", "spot", 2)
	expectPluginOutput(t, namespace, "Queue:     queue, admitted", "status", "a-2")

	// Rerunning an admitted TrainJob creates a copy that must go through admission again.
	expectPluginOutput(t, namespace, "a-2-2 created", "rerun", "a-2")
	harness.Eventually(t, harness.Timeout, func() string {
		if w := getWorkload(t, namespace, "a-2-2"); w == nil || len(w.Status.Conditions) == 0 {
			return "Kueue has not evaluated the new TrainJob"
		}
		return ""
	})
	expectPluginOutput(t, namespace, "insufficient unused quota", "status", "a-2-2")
}

// The commands that suspend prints stop the TrainJob, so that it can be scaled, and queue it again.
func TestPluginSuspend(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	elastic, err := env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Get(t.Context(), "torch-elastic", metav1.GetOptions{})
	harness.Must(t, err)
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(elastic.Spec), "500m"))
	createQueuedTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(2))}))
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	generation := env.TrainJob(t, namespace, "a").Generation

	getCommands := func(user plugin.User, verb string) []string {
		out := user.Start(t, verb, "a").ExpectExit(1, "permission to patch workloads.kueue.x-k8s.io").Output()
		commands := regexp.MustCompile(`kubectl patch .*`).FindAllString(out, -1)
		if len(commands) != 2 {
			t.Fatalf("got output %q, want two commands", out)
		}
		return commands
	}

	// This user cannot list Workloads.
	editor := plugin.NewEditor(t, &env, namespace)
	deactivate := getCommands(editor, "suspend")[0]
	if got := env.TrainJob(t, namespace, "a").Generation; got != generation {
		t.Errorf("got generation %d, want the TrainJob to stay at %d", got, generation)
	}
	shell := env.NewShell(t)
	// An administrator runs the command for that user.
	shell.Run(t, strings.ReplaceAll(deactivate, editor.Kubeconfig, env.Cluster.Kubeconfig()))
	waitForSuspended(t, namespace, "a")
	// If the TrainJob is scaled before Kueue has released its quota, Kueue replaces the Workload with an active one.
	reactivate := getCommands(administrator(namespace), "resume")[1]
	env.Kubectl(t, "-n", namespace, "scale", "trainjob", "a", "--replicas=3")
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if w := getWorkload(t, namespace, "a"); w == nil || w.Spec.PodSets[0].Count != 3 {
			return "the Workload does not have the new size"
		}
		return ""
	})

	shell.Run(t, reactivate)
	waitForRunningInPool(t, namespace, "a", "spot", 3)
}

// Kueue rewrites the patches of a TrainJob, and its API types lack the grace period.
func TestPluginRunGracePeriod(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", "")

	run := administrator(namespace).Start(t, "run", "--dir", dir, "--name=a", "--runtime", harness.RuntimeName, "--queue", harness.KueueQueue,
		"--workdir=None", "--grace-period=5m", "train.py")
	run.WaitFor("Running\n")
	if output := run.Output(); strings.Contains(output, "without waiting in its queue") {
		t.Errorf("got output %q, want no warning about Kueue", output)
	}

	pod := env.WaitForPods(t, namespace, "a", 2)[0].Spec
	timeout := corev1.EnvVar{Name: "TORCH_ELASTIC_SHUTDOWN_TIMEOUT", Value: "300"}
	if got := *pod.TerminationGracePeriodSeconds; got != 300 || !slices.Contains(pod.Containers[0].Env, timeout) {
		t.Errorf("got a grace period of %d seconds and the environment %v, want 300 for the pod and torchrun", got, pod.Containers[0].Env)
	}
}

// An exported TrainJob has the patch that Kueue's webhook adds to each new one.
func TestPluginRunExportedTrainJob(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "train.py", "")
	run := func(flags ...string) *plugin.Command {
		return administrator(namespace).Start(t, slices.Concat([]string{"run", "--dir", dir, "--workdir=None"}, flags, []string{"train.py"})...)
	}

	run("--name=a", "--runtime", harness.RuntimeName, "--queue", harness.KueueQueue).WaitFor("Running\n")
	plugin.WriteFile(t, dir, "job.yaml", env.Kubectl(t, "-n", namespace, "get", "trainjob", "a", "-o", "yaml"))
	env.DeleteTrainJob(t, namespace, "a")

	run("--name=b", "-f", filepath.Join(dir, "job.yaml")).WaitFor("Running\n")
	waitForRunningInPool(t, namespace, "b", "spot", 2)
}

func administrator(namespace string) plugin.User {
	return plugin.User{Kubeconfig: env.Cluster.Kubeconfig(), Namespace: namespace, Timeout: 2 * harness.Timeout}
}

// Kueue would keep the runtime's limit, and never admit a request above it.
func TestPluginRunAboveCPULimit(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	spec := harness.WithHeldPods(builders.TorchSpec())
	podSpec(&spec, "node").Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("250m")}
	env.NewRuntime(t, namespace, spec)

	runScript(t, namespace, "--name=a --cpu=500m --queue="+harness.KueueQueue).WaitFor("Running\n")
	waitForRunningInPool(t, namespace, "a", "spot", 2)
}
