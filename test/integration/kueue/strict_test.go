package kueue

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// The test is not parallel, because it changes Kueue's configuration.
func TestQueueIsRequired(t *testing.T) {
	env.ProvisionVolumes(t)
	harness.Must(t, env.Cluster.SetKueueRequiresQueue(t.Context(), true))
	t.Cleanup(func() { harness.Must(t, env.Cluster.SetKueueRequiresQueue(context.Background(), false)) })

	newUser := func(t *testing.T) plugin.User {
		namespace := env.Namespace(t)
		createQueues(t, namespace, "gpu")
		return newResearcher(t, namespace, builders.TorchSpec())
	}
	followHint := func(t *testing.T, command *plugin.Command) *plugin.Command {
		hint := regexp.MustCompile(`kubectl label .*`).FindString(command.WaitFor("Kueue requires a queue").Output())
		env.NewShell(t).Run(t, strings.Replace(hint, "QUEUE", harness.KueueQueue, 1))
		return command
	}

	t.Run("each command prints how to add an omitted queue", func(t *testing.T) {
		editor := newUser(t)
		user := administrator(editor.Namespace)
		run := startRun(t, user)
		expectReason(t, user, run, "Kueue requires a queue")
		editor.Start(t, "resume", "a", "--dry-run").ExpectExit(0, "it suspends the TrainJob again")
		followHint(t, run)
		waitForWorkload(t, user.Namespace, "a", "Finished")
	})
	t.Run("the pod of cp joins the queue of the TrainJob", func(t *testing.T) {
		user := newUser(t)
		startRun(t, user, "--detach", "--queue", harness.KueueQueue).ExpectExit(0)
		waitForWorkload(t, user.Namespace, "a", "Finished")
		if got := startCopyPod(t, user).Labels[trainer.LabelKueueQueueName]; got != harness.KueueQueue {
			t.Errorf("got queue %q, want %q", got, harness.KueueQueue)
		}
	})
	t.Run("without a TrainJob, cp prints how to select a queue", func(t *testing.T) {
		namespace := env.Namespace(t)
		createQueues(t, namespace, "spot")
		user := newResearcher(t, namespace, builders.TorchSpec())
		waitForHelperPod(t, user, func() *plugin.Command {
			return followHint(t, user.Start(t, "cp", "--workdir=results:a", ".", t.TempDir()))
		})
	})
}

// expectReason checks that each command with which a user waits for TrainJob "a" prints the reason.
func expectReason(t *testing.T, user plugin.User, run *plugin.Command, reason string) {
	t.Helper()
	t.Log(run.WaitFor(reason).Transcript())
	user.Start(t, "logs", "-f", "a").WaitFor(reason).Interrupt()
	for command, code := range map[string]int{"status": 0, "resume": 1} {
		output := user.Start(t, command, "a").ExpectExit(code).Output()
		hasWrongAdvice := strings.Contains(output, "spec.suspend") || strings.Contains(output, "kubectl patch")
		if strings.Count(output, reason) != 1 || hasWrongAdvice {
			t.Errorf("want %s to print %q once, and no way to resume:\n%s", command, reason, output)
		}
	}
}

func TestReasonForSuspension(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	env.CreateKueueObject(t, "admissionchecks", "",
		fmt.Sprintf(`{kind: AdmissionCheck, metadata: {name: %s}, spec: {controllerName: example.com/budget}}`, namespace))
	env.Kubectl(t, "patch", "admissioncheck", namespace, "--subresource=status", "--type=merge", "-p", `{"status": {"conditions": [
		{"type": "Active", "status": "True", "reason": "Active", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}`)
	env.Kubectl(t, "patch", "clusterqueue", namespace, "--type=merge", "-p",
		fmt.Sprintf(`{"spec": {"admissionChecksStrategy": {"admissionChecks": [{"name": %q}]}}}`, namespace))
	editor := newResearcher(t, namespace, builders.TorchSpec())
	user := administrator(namespace)

	run := startRun(t, user, "--queue=typo")
	expectReason(t, user, run, "LocalQueue typo doesn't exist")
	editor.Start(t, "logs", "-f", "a").WaitFor(`from queue "typo"` + "\n") // This user cannot list Workloads.

	env.Kubectl(t, "-n", namespace, "label", "trainjob", "a", "--overwrite", trainer.LabelKueueQueueName+"="+harness.KueueQueue)
	expectReason(t, user, run, "admission check "+namespace+" is Pending")

	setWorkloadActive(t, namespace, "a", false)
	run.WaitFor("is deactivated")
}

// gpuPolicy denies the pods of a namespace that tolerate or prefer GPU nodes without requesting a GPU, as GKE Autopilot does.
const gpuPolicy = `kubectl apply -f - <<'END'
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: %[1]s}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations:
  - message: a GPU request is required
    expression: >-
      'nvidia.com/gpu' in object.spec.containers[0].resources.?limits.orValue({}) ||
      !object.spec.tolerations.exists(t, t.key == 'nvidia.com/gpu') &&
      !object.spec.?affinity.?nodeAffinity.?preferredDuringSchedulingIgnoredDuringExecution.hasValue()
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: %[1]s}
spec: {policyName: %[1]s, validationActions: [Deny]}
END`

func TestCopyPodWhereTolerationNeedsGPU(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	namespace := env.Namespace(t)
	env.NewShell(t).Run(t, fmt.Sprintf(gpuPolicy, namespace))
	harness.Eventually(t, harness.Timeout, func() string {
		out, _ := env.TryKubectl(t.Context(), "-n", namespace, "run", "probe", "--image=none", "--dry-run=server",
			`--overrides={"spec": {"tolerations": [{"key": "nvidia.com/gpu", "operator": "Exists"}]}}`)
		if !strings.Contains(out, "a GPU request is required") {
			return "the policy has not taken effect: " + out
		}
		return ""
	})

	spec := builders.TorchSpec()
	podSpec(&spec, "node").NodeSelector = map[string]string{cluster.NodeTypeLabel: "gpu"}
	podSpec(&spec, "node").Tolerations = []corev1.Toleration{
		{Key: "nvidia.com/gpu", Operator: corev1.TolerationOpExists},
		{Key: "spot", Operator: corev1.TolerationOpExists},
	}
	user := newResearcher(t, namespace, spec)
	startRun(t, user, "--detach").ExpectExit(0)
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)

	pod := startCopyPod(t, user)
	if got := pod.Spec.Tolerations; got[0].Key != "spot" {
		t.Errorf("got tolerations %v, want the one that is not for a device to remain", got)
	}
	expectCPURequest(t, pod, "100m")

	limitCPURatio(t, namespace)
	expectCPURequest(t, startCopyPod(t, user), "1")
}

func TestCopyPodWithLimitRequestRatio(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	namespace := env.Namespace(t)
	user := newResearcher(t, namespace, builders.TorchSpec())
	startRun(t, user, "--detach").ExpectExit(0)
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", 2*harness.Timeout)
	expectCPURequest(t, startCopyPod(t, user), "100m")

	limitCPURatio(t, namespace)
	pod := startCopyPod(t, user)
	expectCPURequest(t, pod, "1")
	if got := pod.Spec.Tolerations; got[0].Key != "nvidia.com/gpu" {
		t.Errorf("got tolerations %v, want the one for GPU nodes to remain", got)
	}
}

// limitCPURatio denies pods whose CPU limit is more than three times their request.
func limitCPURatio(t *testing.T, namespace string) {
	t.Helper()
	env.NewShell(t).Run(t, "kubectl -n "+namespace+` create -f - <<<'{"apiVersion": "v1", "kind": "LimitRange",
		"metadata": {"name": "ratio"}, "spec": {"limits": [{"type": "Container", "maxLimitRequestRatio": {"cpu": 3}}]}}'`)
	harness.Eventually(t, harness.Timeout, func() string {
		out, _ := env.TryKubectl(t.Context(), "-n", namespace, "run", "probe", "--image=none", "--dry-run=server")
		if !strings.Contains(out, "limit to request ratio") {
			return "the LimitRange has not taken effect: " + out
		}
		return ""
	})
}

func expectCPURequest(t *testing.T, pod *corev1.Pod, want string) {
	t.Helper()
	if got := pod.Spec.Containers[0].Resources.Requests.Cpu().String(); got != want {
		t.Errorf("got a request of %s CPUs, want %s", got, want)
	}
}

const privilegedTrainJob = `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
spec:
  suspend: true
  runtimePatches:
  - manager: example.com/tenant
    trainingRuntimeSpec:
      template:
        spec:
          replicatedJobs:
          - name: node
            template:
              spec:
                template:
                  spec:
                    volumes: [{name: host, hostPath: {path: /}}]
                    containers:
                    - name: node
                      securityContext: {privileged: true, runAsUser: 1000, capabilities: {add: [SYS_ADMIN]}}
                      volumeMounts:
                      - {name: host, mountPath: /host}
                      - {name: software, mountPath: /opt, mountPropagation: Bidirectional}
`

// Admission would let an administrator create the pod that it denies to the tenant.
func TestCopyPodHasNoHostAccess(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	spec := builders.TorchSpec()
	software := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/software"}}
	podSpec(&spec, "node").Volumes = []corev1.Volume{{Name: "software", VolumeSource: software}}
	tenant := newResearcher(t, env.Namespace(t), spec)
	dir := t.TempDir()
	plugin.WriteFile(t, dir, "job.yaml", privilegedTrainJob)
	startRun(t, tenant, "--detach", "-f", filepath.Join(dir, "job.yaml")).ExpectExit(0)
	waitForSuspended(t, tenant.Namespace, "a")

	pod := startCopyPod(t, administrator(tenant.Namespace))

	if got := pod.Spec.Containers[0].SecurityContext; got.Privileged != nil || len(got.Capabilities.Add) > 0 || got.RunAsUser == nil {
		t.Errorf("got security context %v, want the user without the privileges", got)
	}
	var paths []string
	for _, volume := range pod.Spec.Volumes {
		if volume.HostPath != nil {
			paths = append(paths, volume.HostPath.Path)
		}
	}
	if fmt.Sprint(paths) != "[/software]" {
		t.Errorf("got host paths %v, want only that of the runtime", paths)
	}
}
