package stack

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// exampleChecks verify the behavior that each example's comments describe, keyed by file name.
var exampleChecks = map[string]func(t *testing.T, namespace string){
	"plain.yaml": func(t *testing.T, namespace string) { waitForCompletion(t, namespace, "plain", 1) },
	"deadline.yaml": func(t *testing.T, namespace string) {
		job := waitForCompletion(t, namespace, "deadline", 1)
		if limit := job.Status.Lifecycle.ActiveDeadlineSeconds; ptr.Deref(limit, 0) != 3600 {
			t.Errorf("got activeDeadlineSeconds %v, want 3600", limit)
		}
	},
	"ttl.yaml": func(t *testing.T, namespace string) {
		job := waitForCompletion(t, namespace, "ttl", 1)
		if limit := job.Status.Lifecycle.TTLSecondsAfterFinished; ptr.Deref(limit, 0) != 600 {
			t.Errorf("got ttlSecondsAfterFinished %v, want 600", limit)
		}
	},
	"torch.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "torch", 2)
		expectEnv(t, namespace, "torch", map[string]string{"PET_NNODES": "2", "PET_NPROC_PER_NODE": "2"})
	},
	"torch-elastic.yaml": func(t *testing.T, namespace string) {
		// The Job controller deletes the pod with index 1 if index 0 finishes first, so the number of pods varies.
		env.WaitForState(t, namespace, "torch-elastic", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
		expectEnv(t, namespace, "torch-elastic", map[string]string{"PET_NNODES": "1:16"})
	},
	"deepspeed.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "deepspeed", 1)
		for _, name := range []string{"launcher", "node"} {
			for _, pod := range env.ListPods(t, namespace, "deepspeed", name) {
				node := pod.Spec.Containers[0]
				if gpus := node.Resources.Limits["nvidia.com/gpu"]; gpus.Value() != 4 {
					t.Errorf("pod %s has %s GPUs, want 4", pod.Name, gpus.String())
				}
				if runsMpirun := node.Command[0] == "mpirun"; runsMpirun != (name == "launcher") {
					t.Errorf("pod %s has unexpected command %v", pod.Name, node.Command)
				}
			}
		}
		hosts, err := env.Core.CoreV1().ConfigMaps(namespace).Get(t.Context(), "deepspeed-mpi-hostfile", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if want := "deepspeed-launcher-0-0 slots=4\ndeepspeed-node-0-0.deepspeed slots=4\n"; hosts.Data["hostfile"] != want {
			t.Errorf("hostfile = %q, want %q", hosts.Data["hostfile"], want)
		}
	},
	"mlx.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "mlx", 1)
		hosts, err := env.Core.CoreV1().ConfigMaps(namespace).Get(t.Context(), "mlx-mpi-hostfile", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if want := "mlx-launcher-0-0 slots=1\nmlx-node-0-0.mlx slots=1\n"; hosts.Data["hostfile"] != want {
			t.Errorf("hostfile = %q, want %q", hosts.Data["hostfile"], want)
		}
	},
	"flux.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "flux", 2)
		for _, pod := range env.ListPods(t, namespace, "flux", "node") {
			want := `/bin/bash /etc/flux-config/entrypoint.sh bash -c echo $FLUX_TASK_RANK of $FLUX_JOB_SIZE`
			if command := strings.Join(pod.Spec.Containers[0].Command, " "); command != want {
				t.Errorf("pod %s has unexpected command %q", pod.Name, command)
			}
		}
		files, err := env.Core.CoreV1().ConfigMaps(namespace).Get(t.Context(), "flux-flux-entrypoint", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(files.Data["job.sh"], "flags='-N 2 -n 8'") {
			t.Errorf("job.sh does not contain the expected Flux flags: %q", files.Data["job.sh"])
		}
	},
	"suspended.yaml": func(t *testing.T, namespace string) {
		env.WaitForState(t, namespace, "suspended", trainer.TrainJobSuspended, trainer.ReasonSuspended, harness.Timeout)
		if env.GetJobSet(t, namespace, "suspended") != nil {
			t.Error("expected no JobSet for a TrainJob that was never resumed")
		}
		// Run the command from the example's comment.
		env.Kubectl(t, "-n", namespace, "patch", "trainjob", "suspended", "--type", "merge", "-p", `{"spec":{"suspend":false}}`)
		waitForCompletion(t, namespace, "suspended", 1)
		for _, pod := range env.ListPods(t, namespace, "suspended", "node") {
			if pod.Spec.NodeSelector["kubernetes.io/os"] != "linux" {
				t.Errorf("pod %s has unexpected node selector %v", pod.Name, pod.Spec.NodeSelector)
			}
		}
	},
}

// runtimeDataset is how the bundled torchtune runtimes select the downloaded dataset.
const runtimeDataset = "dataset=torchtune.datasets.alpaca_dataset dataset.source=parquet dataset.data_dir=/workspace/dataset/data"

// frameworkExampleChecks are the checks for the JAX, XGBoost, preflight and torchtune examples.
var frameworkExampleChecks = map[string]func(t *testing.T, namespace string){
	"jax.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "jax", 2)
		expectEnv(t, namespace, "jax", map[string]string{"JAX_NUM_PROCESSES": "2", "JAX_COORDINATOR_ADDRESS": "jax-node-0-0.jax:29500"})
	},
	"xgboost.yaml": func(t *testing.T, namespace string) {
		waitForCompletion(t, namespace, "xgboost", 2)
		expectEnv(t, namespace, "xgboost", map[string]string{
			"DMLC_NUM_WORKER":   "2",
			"DMLC_TRACKER_URI":  "xgboost-node-0-0.xgboost",
			"DMLC_TRACKER_PORT": "29500",
		})
	},
	"torch-distributed-preflight.yaml": func(t *testing.T, namespace string) { checkPreflightExample(t, namespace, "torch-preflight", 4) },
	"torchtune-llama3.2-1b.yaml": func(t *testing.T, namespace string) {
		checkTorchtuneExample(t, namespace, "torchtune-llama3-2-1b",
			"tune run lora_finetune_single_device --config llama3_2/1B_qlora_single_device "+runtimeDataset)
	},
	"torchtune-llama3.2-3b.yaml": func(t *testing.T, namespace string) {
		const job = "torchtune-llama3-2-3b"
		checkTorchtuneExample(t, namespace, job,
			"tune run --rdzv_endpoint="+job+"-node-0-0."+job+":29500 full_finetune_distributed --config llama3_2/3B_full "+runtimeDataset)
	},
	"torchtune-qwen2.5-1.5b.yaml": func(t *testing.T, namespace string) {
		checkTorchtuneExample(t, namespace, "torchtune-qwen2-5-1-5b",
			"tune run --rdzv_endpoint=localhost:29500 full_finetune_distributed --config qwen2_5/1.5B_full dataset=")
	},
}

// checkPreflightExample checks that the preflight container has the same torchrun environment variables as
// the training container.
func checkPreflightExample(t *testing.T, namespace, job string, nodes int) {
	t.Helper()
	waitForCompletion(t, namespace, job, nodes)
	for _, pod := range env.ListPods(t, namespace, job, "node") {
		training, check := torchrunEnv(pod.Spec.Containers[0].Env), torchrunEnv(pod.Spec.InitContainers[1].Env)
		if diff := cmp.Diff(training, check); diff != "" || len(training) != 5 {
			t.Errorf("pod %s: environment variables differ (-training +preflight):\n%s", pod.Name, diff)
		}
	}
}

// torchrunEnv returns only the PET_* environment variables, which torchrun reads.
func torchrunEnv(all []corev1.EnvVar) []corev1.EnvVar {
	return slices.DeleteFunc(slices.Clone(all), func(v corev1.EnvVar) bool { return !strings.HasPrefix(v.Name, "PET_") })
}

func expectEnv(t *testing.T, namespace, job string, want map[string]string) {
	t.Helper()
	for _, pod := range env.ListPods(t, namespace, job, "node") {
		got := map[string]string{}
		for _, v := range pod.Spec.Containers[0].Env {
			if _, ok := want[v.Name]; ok {
				got[v.Name] = v.Value
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("unexpected environment variables for pod %s (-want +got):\n%s", pod.Name, diff)
		}
	}
}

// checkTorchtuneExample checks the JobSet of a torchtune example. Its pods stay Pending because the cluster
// has no volume provisioner.
func checkTorchtuneExample(t *testing.T, namespace, job, command string) {
	t.Helper()
	pending := env.WaitForState(t, namespace, job, trainer.TrainJobPending, trainer.ReasonWaitingForPods, 2*harness.Timeout)
	jobs := env.GetJobSet(t, namespace, pending.Name).Spec.ReplicatedJobs
	node := jobs[len(jobs)-1].Template.Spec.Template.Spec.Containers[0]
	if got := strings.Join(node.Command, " "); !strings.HasPrefix(got, command) {
		t.Errorf("training container command = %q, want prefix %q", got, command)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		claims, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil || len(claims.Items) != 1 {
			return fmt.Sprintf("got PersistentVolumeClaims %v (error: %v), want one", claims, err)
		}
		return ""
	})
}

func waitForCompletion(t *testing.T, namespace, name string, nodes int) *trainer.TrainJob {
	t.Helper()
	job := env.WaitForState(t, namespace, name, trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
	if pods := env.ListPods(t, namespace, name, "node"); len(pods) != nodes {
		t.Errorf("got %d pods for TrainJob %s, want %d", len(pods), name, nodes)
	}
	return job
}

func TestExamples(t *testing.T) {
	t.Parallel()
	artifacts := filepath.Join(harness.SourceDir(), "artifacts")
	env.Kubectl(t, "apply", "--server-side", "-k", filepath.Join(artifacts, "runtimes"))
	files, err := filepath.Glob(filepath.Join(artifacts, "examples", "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("failed to find example manifests: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			verify, ok := exampleChecks[filepath.Base(file)]
			if !ok {
				verify, ok = frameworkExampleChecks[filepath.Base(file)]
			}
			if !ok {
				t.Fatal("missing entry in exampleChecks for this example")
			}
			namespace := env.Namespace(t)
			env.Kubectl(t, "apply", "-f", copyExampleToNamespace(t, file, namespace))
			verify(t, namespace)
		})
	}
}

// A second submission of the pipeline must not find the model of the first.
func TestPipelineExampleGetsNewClaim(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	shell := env.NewShell(t)
	run := func(prefix, name string) string {
		commands := harness.Commands(t, "tasks/data.md", prefix)
		return shell.Run(t, strings.NewReplacer("kubectl", "kubectl -n "+namespace, "pipeline-x7k2p", name).Replace(commands))
	}

	run("kubectl create secret", "")
	run("kubectl apply -f artifacts/examples/pipeline", "")
	var names []string
	for range 2 {
		run("kubectl create -f artifacts/examples/pipeline", "")
		name := strings.TrimSpace(env.Kubectl(t, "-n", namespace, "get", "trainjobs", "-o", "jsonpath={.items[0].metadata.name}"))
		env.Kubectl(t, "-n", namespace, "wait", "--for=create", "pvc/workspace-"+name, "--timeout="+harness.Timeout.String())
		run("kubectl delete trainjob", name)
		names = append(names, name)
	}

	run("kubectl delete pvc", names[0])
	if claims := run("kubectl get pvc", ""); strings.Contains(claims, names[0]) || !strings.Contains(claims, " "+names[1]) {
		t.Errorf("got these claims, want only that of TrainJob %s:\n%s", names[1], claims)
	}
}

// copyExampleToNamespace writes a copy of an example with a different namespace and returns its path.
func copyExampleToNamespace(t *testing.T, file, namespace string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var object map[string]any
	if err := yaml.Unmarshal(data, &object); err != nil {
		t.Fatal(err)
	}
	object["metadata"].(map[string]any)["namespace"] = namespace
	if data, err = yaml.Marshal(object); err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(copied, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return copied
}
