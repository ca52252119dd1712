package stack

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// installPyTorchJobCRD installs a CRD that stores PyTorchJobs without a schema.
const installPyTorchJobCRD = `kubectl apply -f - <<EOF
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: pytorchjobs.kubeflow.org}
spec:
  group: kubeflow.org
  scope: Namespaced
  names: {kind: PyTorchJob, plural: pytorchjobs}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
EOF
for attempt in $(seq 60); do kubectl get pytorchjobs.kubeflow.org && break; sleep 1; done
`

func TestPyTorchJobGuide(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	for _, section := range harness.Guide(t, "tasks/pytorchjob.md") {
		for _, block := range section.Blocks {
			shell.Run(t, strings.ReplaceAll(block, "kubectl apply", "kubectl apply -n "+namespace))
		}
	}
	if job := env.WaitForState(t, namespace, "mnist", trainer.TrainJobComplete, "", harness.Timeout); *job.Status.Resources.NumNodes != 3 {
		t.Errorf("status.resources.numNodes = %d, want 3", *job.Status.Resources.NumNodes)
	}

	// The PyTorchJob in the cluster converts to the objects that already exist.
	shell.Run(t, installPyTorchJobCRD+"kubectl create -f pytorchjob.yaml -n "+namespace)
	shell.Run(t, "kubectl trainjob convert pytorchjob/mnist -n "+namespace+" > live.yaml")
	shell.Run(t, "grep -v '^  namespace:' live.yaml | diff trainjob.yaml -")
	expectOutput(t, namespace, []string{"kind: TrainJob"}, "convert", "mnist")
	if _, message, code := runPlugin(t, namespace, "convert", "other"); code != 1 || !strings.Contains(message, `PyTorchJob "other" not found`) {
		t.Errorf("got exit code %d and message %q, want a not-found error", code, message)
	}
}

// createConverted converts a PyTorchJob with a Master and two Workers, and passes the result to
// kubectl create. The arguments are YAML in flow style.
func createConverted(t *testing.T, namespace, metadata, runPolicy, masterTemplate, workerTemplate string) {
	t.Helper()
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	shell.Write(t, "job.yaml", fmt.Sprintf(`{apiVersion: kubeflow.org/v1, kind: PyTorchJob, metadata: %s, spec: {runPolicy: %s,
  pytorchReplicaSpecs: {Master: {template: %s}, Worker: {replicas: 2, template: %s}}}}`, metadata, runPolicy, masterTemplate, workerTemplate))
	shell.Run(t, "kubectl trainjob convert -f job.yaml > converted.yaml\nkubectl create -f converted.yaml -n "+namespace)
}

func TestConvertedSweep(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)

	want := []string{"/data/a --lr=1", "/data/b --lr=1", "/data/b --lr=2"}
	for _, run := range want {
		path, argument, _ := strings.Cut(run, " ")
		template := fmt.Sprintf(`{spec: {containers: [{name: pytorch, image: x, command: [train], args: [%s]}],
  volumes: [{name: data, hostPath: {path: %s}}]}}`, argument, path)
		createConverted(t, namespace, "{generateName: sweep-}", "{}", template, template)
	}

	jobs, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).List(t.Context(), metav1.ListOptions{})
	harness.Must(t, err)

	var got []string
	for _, job := range jobs.Items {
		env.WaitForState(t, namespace, job.Name, trainer.TrainJobComplete, "", harness.Timeout)
		pod := env.ListPods(t, namespace, job.Name, "node")[0].Spec
		data := slices.IndexFunc(pod.Volumes, func(volume corev1.Volume) bool { return volume.Name == "data" })
		got = append(got, pod.Volumes[data].HostPath.Path+" "+pod.Containers[0].Args[0])
	}

	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected settings of the pods (-want +got):\n%s", diff)
	}
}

func TestConvertedCompletion(t *testing.T) {
	t.Parallel()
	const held = `{metadata: {annotations: {trainjob.test/hold: running}}, spec: {containers: [{name: pytorch, image: x, command: [train]}]}}`
	// With an init container, the templates differ, and the Workers start after the Master.
	withDownload := strings.Replace(held, "spec: {", "spec: {initContainers: [{name: download, image: x}], ", 1)

	for name, tc := range map[string]struct {
		policy         string
		masterTemplate string
		workerFails    bool
	}{
		"a Worker keeps running":                          {policy: "Running", masterTemplate: held},
		"a Worker then fails":                             {policy: "All", masterTemplate: held, workerFails: true},
		"a Worker with another template keeps running":    {policy: "All", masterTemplate: withDownload},
		"a Worker with another template then fails":       {policy: "Running", masterTemplate: withDownload, workerFails: true},
		"by default, the Workers can finish their saving": {policy: "None", masterTemplate: held},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			createConverted(t, namespace, "{name: bert}", "{cleanPodPolicy: "+tc.policy+"}", tc.masterTemplate, held)

			// The Master's name sorts first.
			pods := waitForRunningPods(t, namespace, "bert", 3)
			env.ExitPod(t, pods[0], 0)
			if tc.workerFails {
				harness.Eventually(t, harness.Timeout, func() string {
					master, err := env.Core.CoreV1().Pods(namespace).Get(t.Context(), pods[0].Name, metav1.GetOptions{})
					if err != nil || master.Status.Phase != corev1.PodSucceeded {
						return fmt.Sprintf("the Master has not succeeded (error: %v)", err)
					}
					return ""
				})
				failUnlessDeleted(t, pods[1])
			}
			if tc.policy == "None" {
				env.WaitForField(t, namespace, "job/bert-node-0", "{.status.succeeded} {.status.active}", "1 2")
				releasePods(t, namespace, "bert")
			}

			job := env.WaitForState(t, namespace, "bert", trainer.TrainJobComplete, "", harness.Timeout)
			if job.Status.Restarts != 0 {
				t.Errorf("status.restarts = %d, want 0", job.Status.Restarts)
			}
			if tc.policy == "None" {
				env.WaitForField(t, namespace, "job/bert-node-0", "{.status.succeeded}", "3")
			}
			harness.Eventually(t, harness.Timeout, func() string {
				for _, pod := range env.ListActivePods(t, namespace, "bert", "") {
					if pod.Status.Phase != corev1.PodSucceeded {
						return fmt.Sprintf("pod %s is still %s", pod.Name, pod.Status.Phase)
					}
				}
				return ""
			})
		})
	}
}

// waitForRunningPods waits until a TrainJob has n running pods, and returns them sorted by name.
func waitForRunningPods(t *testing.T, namespace, job string, n int) []corev1.Pod {
	t.Helper()
	var pods []corev1.Pod
	harness.Eventually(t, harness.Timeout, func() string {
		pods = slices.DeleteFunc(env.ListPods(t, namespace, job, ""), func(pod corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning })
		if len(pods) != n {
			return fmt.Sprintf("TrainJob %s has %d running pods, want %d", job, len(pods), n)
		}
		return ""
	})

	slices.SortFunc(pods, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return pods
}

// failUnlessDeleted makes a held pod exit with code 1. Its Job may have deleted it already.
func failUnlessDeleted(t *testing.T, pod corev1.Pod) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null,%q:"1"}}}`, cluster.HoldAnnotation, cluster.ExitCodeAnnotation)
	_, err := env.Core.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		t.Fatal(err)
	}
}
