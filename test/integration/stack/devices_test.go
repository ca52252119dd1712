package stack

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/version"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/container"
	"github.com/trainjob/controller/test/util/harness"
)

// Indexes of the YAML code blocks in docs/tasks/data.md.
const (
	claimTemplateBlock = 2
	claimTrainJobBlock = 3
	sliceTrainJobBlock = 4
)

func applyManifest(t *testing.T, namespace, manifest string) {
	t.Helper()
	shell := env.NewShell(t)
	shell.Write(t, "manifest.yaml", manifest)
	shell.Run(t, "kubectl apply -n "+namespace+" -f manifest.yaml")
}

func runtimeSpecFromManifest(t *testing.T, manifest string) trainer.TrainingRuntimeSpec {
	t.Helper()
	var runtime trainer.TrainingRuntime
	if err := yaml.UnmarshalStrict([]byte(manifest), &runtime); err != nil {
		t.Fatal(err)
	}
	return runtime.Spec
}

// publishGPUs simulates a DRA driver: it creates a DeviceClass, and a ResourceSlice with four GPUs for each node.
func publishGPUs(t *testing.T) {
	t.Helper()
	const driver = "gpu.nvidia.com"
	client := env.Core.ResourceV1()
	t.Cleanup(func() {
		_ = client.DeviceClasses().Delete(context.Background(), driver, metav1.DeleteOptions{})
		_ = client.ResourceSlices().DeleteCollection(context.Background(), metav1.DeleteOptions{}, metav1.ListOptions{})
	})
	class := &resourcev1.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: driver}}
	if _, err := client.DeviceClasses().Create(t.Context(), class, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, node := range []string{"node-0", "node-1"} {
		slice := &resourcev1.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: resourcev1.ResourceSliceSpec{
			Driver:   driver,
			NodeName: &node,
			Pool:     resourcev1.ResourcePool{Name: node, ResourceSliceCount: 1},
			Devices:  []resourcev1.Device{{Name: "gpu-0"}, {Name: "gpu-1"}, {Name: "gpu-2"}, {Name: "gpu-3"}},
		}}
		if _, err := client.ResourceSlices().Create(t.Context(), slice, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestResourceClaims(t *testing.T) {
	t.Parallel()
	server, err := env.Core.Discovery().ServerVersion()
	harness.Must(t, err)
	if version.MustParseGeneric(server.GitVersion).LessThan(version.MajorMinor(1, 34)) {
		t.Skipf("DRA requires Kubernetes 1.34, and the cluster runs %s", server.GitVersion)
	}

	namespace, blocks := env.Namespace(t), harness.Manifests(t, "tasks/data.md")
	publishGPUs(t)
	runtimeManifest, err := os.ReadFile(filepath.Join(harness.SourceDir(), "artifacts", "runtimes", "deepspeed-distributed.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	spec := harness.WithPodAnnotation(harness.WithHeldPods(runtimeSpecFromManifest(t, string(runtimeManifest))),
		"launcher", cluster.HoldAnnotation, cluster.HoldRunning)
	env.NewNamedRuntime(t, namespace, "deepspeed-distributed", spec)

	applyManifest(t, namespace, strings.Replace(blocks[claimTrainJobBlock], "runtimeRef:\n", "runtimeRef:\n    kind: TrainingRuntime\n", 1))
	job := env.WaitForState(t, namespace, "mistral", trainer.TrainJobPending, trainer.ReasonWaitingForClaimTemplate, harness.Timeout)
	if !strings.Contains(job.Status.Message, `"four-gpus"`) || env.GetJobSet(t, namespace, "mistral") != nil {
		t.Errorf("expected no JobSet and a message that names the ResourceClaimTemplate, got message %q", job.Status.Message)
	}

	applyManifest(t, namespace, blocks[claimTemplateBlock])
	var pods []corev1.Pod
	harness.Eventually(t, 3*harness.Timeout, func() string {
		pods = env.ListActivePods(t, namespace, "mistral", "")
		if len(pods) != 2 || slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning }) {
			return "expected the launcher and worker pods to be running, got status message: " +
				env.TrainJob(t, namespace, "mistral").Status.Message
		}
		return ""
	})
	env.WaitForState(t, namespace, "mistral", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	devices := sets.New[string]()
	for _, pod := range pods {
		if claims := pod.Spec.Containers[0].Resources.Claims; len(claims) != 1 || len(pod.Status.ResourceClaimStatuses) != 1 {
			t.Fatalf("pod %s has container claims %v and claim statuses %v, want one of each", pod.Name, claims, pod.Status.ResourceClaimStatuses)
		}
		claim, err := env.Core.ResourceV1().ResourceClaims(namespace).
			Get(t.Context(), *pod.Status.ResourceClaimStatuses[0].ResourceClaimName, metav1.GetOptions{})
		if err != nil || claim.Status.Allocation == nil {
			t.Fatalf("expected the ResourceClaim of pod %s to be allocated (error: %v)", pod.Name, err)
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			if result.Pool == pod.Spec.NodeName {
				devices.Insert(result.Pool + "/" + result.Device)
			}
		}
	}
	if devices.Len() != 8 {
		t.Errorf("got allocated devices %v on the pods' nodes, want 8", sets.List(devices))
	}

	// The device count is not read again, even if the template is replaced and the JobSet is recreated.
	env.Kubectl(t, "delete", "resourceclaimtemplate", "four-gpus", "-n", namespace)
	applyManifest(t, namespace, strings.Replace(blocks[claimTemplateBlock], "count: 4", "count: 2", 1))
	env.Kubectl(t, "delete", "jobset", "mistral", "-n", namespace)
	env.WaitForEvent(t, namespace, "mistral", "Warning/JobSetRecreated")
	hosts, err := env.Core.CoreV1().ConfigMaps(namespace).Get(t.Context(), "mistral-mpi-hostfile", metav1.GetOptions{})
	if err != nil || strings.Count(hosts.Data["hostfile"], "slots=4\n") != 2 {
		t.Errorf("got hostfile %q and error %v, want two hosts with four slots", hosts.Data["hostfile"], err)
	}

	harness.Eventually(t, 3*harness.Timeout, func() string {
		env.ReleasePods(t, namespace, "mistral", "launcher")
		if job = env.TrainJob(t, namespace, "mistral"); job.Status.State != trainer.TrainJobComplete {
			return fmt.Sprintf("got state %s, want Complete: %s", job.Status.State, job.Status.Message)
		}
		return ""
	})
	if got := job.Status.Resources.GPUsPerNode; got != 4 {
		t.Errorf("got gpusPerNode %d, want 4", got)
	}
}

// findPod returns the pod with the given replica index and completion index.
func findPod(t *testing.T, pods []corev1.Pod, replica, index int) *corev1.Pod {
	t.Helper()
	i := slices.IndexFunc(pods, func(pod corev1.Pod) bool {
		return pod.Labels[jobset.JobIndexKey] == fmt.Sprint(replica) && pod.Annotations[batchv1.JobCompletionIndexAnnotation] == fmt.Sprint(index)
	})
	if i < 0 {
		t.Fatalf("failed to find a pod with index %d in replica %d", index, replica)
	}
	return &pods[i]
}

func annotatePod(t *testing.T, pod *corev1.Pod, annotations string) {
	t.Helper()
	patch := []byte(`{"metadata":{"annotations":{` + annotations + `}}}`)
	if _, err := env.Core.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

func TestTrainerReplicas(t *testing.T) {
	t.Parallel()
	namespace, blocks := env.Namespace(t), harness.Manifests(t, "tasks/data.md")
	manifest, err := os.ReadFile(harness.ArtifactPath("examples", "runtimes", "jax-two-slices.yaml"))
	harness.Must(t, err)
	env.NewNamedRuntime(t, namespace, "jax-two-slices", harness.WithHeldPods(runtimeSpecFromManifest(t, string(manifest))))
	applyManifest(t, namespace, strings.Replace(blocks[sliceTrainJobBlock], `google.com/tpu: "4"`, `cpu: "1"`, 1))
	job := env.WaitForState(t, namespace, "gemma", trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)
	if *job.Status.Resources.NumNodes != 4 {
		t.Errorf("got %d training pods, want 4", *job.Status.Resources.NumNodes)
	}

	pods := env.WaitForPods(t, namespace, "gemma", 4)
	status := expectOutput(t, namespace, nil, "status", "gemma")
	for index := range 4 {
		pod := findPod(t, pods, index/2, index%2)
		node := pod.Spec.Containers[0]
		node.Command = append(node.Command[:slices.Index(node.Command, "python")],
			"printenv", "JAX_PROCESS_ID", "JAX_NUM_PROCESSES", "JAX_COORDINATOR_ADDRESS")
		first := findPod(t, pods, 0, 0).Spec
		if got, want := container.Run(t, &node, pod.Annotations), fmt.Sprintf("%d\n4\n%s.%s:29500\n", index, first.Hostname, first.Subdomain); got != want {
			t.Errorf("output of pod %s = %q, want %q", pod.Name, got, want)
		}
		if !containsRow(status, fmt.Sprint(index), pod.Name) {
			t.Errorf("plugin output does not list pod %s with index %d:\n%s", pod.Name, index, status)
		}
	}
	if logs := expectOutput(t, namespace, []string{"gemma-node-1-0: step"}, "logs", "gemma", "--index", "2"); strings.Contains(logs, "node-0-") {
		t.Errorf("the logs of pod 2 include output from another replica:\n%s", logs)
	}

	// A failure in the second replica is reported with its global index, and restarts both replicas.
	release := fmt.Sprintf("%q:null", cluster.HoldAnnotation)
	annotatePod(t, findPod(t, pods, 1, 1), fmt.Sprintf(`%s,%q:"3"`, release, cluster.ExitCodeAnnotation))
	harness.Eventually(t, 2*harness.Timeout, func() string {
		status := env.TrainJob(t, namespace, "gemma").Status
		if f := status.LastFailure; f == nil || f.Index == nil || *f.Index != 3 || status.Restarts != 1 || status.State != trainer.TrainJobRunning {
			return fmt.Sprintf("got state %s, %d restarts and last failure %+v, want a restart after a failure of pod 3", status.State, status.Restarts, f)
		}
		return ""
	})

	// A resumed TrainJob runs all indexes, even if one replica had completed.
	pods = env.WaitForPods(t, namespace, "gemma", 4)
	annotatePod(t, findPod(t, pods, 0, 0), release)
	annotatePod(t, findPod(t, pods, 0, 1), release)
	harness.Eventually(t, harness.Timeout, func() string {
		if jobs := env.TrainJob(t, namespace, "gemma").Status.JobsStatus; jobs[0].Succeeded != 1 {
			return fmt.Sprintf("got jobsStatus %+v, want one succeeded Job", jobs)
		}
		return ""
	})
	env.UpdateTrainJob(t, namespace, "gemma", builders.Suspend(true))
	env.WaitForJobSet(t, job, true)
	env.UpdateTrainJob(t, namespace, "gemma", builders.Suspend(false))
	env.WaitForPods(t, namespace, "gemma", 4)

	releasePods(t, namespace, "gemma")
	env.WaitForState(t, namespace, "gemma", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
}
