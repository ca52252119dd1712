// Package recovery tests failure handling and recovery with the JobSet, Job, node lifecycle and taint
// eviction controllers. The controller serves webhooks and progress reports, and the default admission
// policies apply to it. Nodes are simulated; tests that depend on pod status simulate the kubelet.
package recovery

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

var env harness.Env

const (
	// jobName is the name of each test's TrainJob, and numRanks is its number of training nodes.
	jobName  = "a"
	numRanks = 3
	// deadline is the shortest valid progress deadline.
	deadline = 30 * time.Second
	// nodeGracePeriod is how long a node can miss heartbeats before it is marked unreachable. kwok sends a heartbeat every 10s.
	nodeGracePeriod = 40 * time.Second
	// timeout is long enough for a node to become unreachable or a progress deadline to expire.
	timeout = 3 * harness.Timeout
)

func TestMain(m *testing.M) {
	harness.SetParallelism(64) // Nearly all tests wait for a timer.
	options := cluster.FullStack()
	options.ControllerManagerFlags = []string{
		"--node-monitor-grace-period=" + nodeGracePeriod.String(),
		"--node-monitor-period=1s",
		// Keep evicting pods even if most nodes become unreachable at the same time.
		"--node-eviction-rate=100", "--secondary-node-eviction-rate=100", "--large-cluster-size-threshold=1",
	}
	os.Exit(harness.MainWithSetup(m, options, &env, setUp))
}

func setUp(ctx context.Context) error {
	if err := env.Cluster.Apply(ctx, artifactPath("admission-policy")); err != nil {
		return err
	}
	webhook, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	progress, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	if err := env.RegisterWebhooks(ctx, webhook); err != nil {
		return err
	}
	env.Flags = append(harness.WebhookFlags(webhook),
		"--progress-server", "--progress-bind-address="+progress, "--progress-url=https://"+progress, "--progress-interval=1s")
	if err := env.StartController(ctx); err != nil {
		return err
	}
	return env.WaitForWebhooks(ctx)
}

func artifactPath(path string) string { return filepath.Join(harness.SourceDir(), "artifacts", path) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// defaultRuntime returns a runtime from artifacts/runtimes whose training pods run until the test stops them.
func defaultRuntime(t *testing.T, name string) *trainer.ClusterTrainingRuntime {
	t.Helper()
	data, err := os.ReadFile(artifactPath("runtimes/" + name + ".yaml"))
	must(t, err)
	runtime := &trainer.ClusterTrainingRuntime{}
	must(t, yaml.UnmarshalStrict(data, runtime))
	for _, pod := range trainingPodTemplates(runtime) {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, cluster.RunForAnnotation, "1h")
		pod.Spec.ServiceAccountName = "default"
	}
	return runtime
}

// torchRuntime returns the default PyTorch runtime with the given restart limit.
func torchRuntime(t *testing.T, maxRestarts int32) *trainer.ClusterTrainingRuntime {
	t.Helper()
	runtime := defaultRuntime(t, "torch-distributed")
	runtime.Spec.Template.Spec.FailurePolicy.MaxRestarts = maxRestarts
	return runtime
}

// trainingPodTemplates returns the pod templates of a runtime, excluding initializer templates.
func trainingPodTemplates(runtime *trainer.ClusterTrainingRuntime) []*corev1.PodTemplateSpec {
	var pods []*corev1.PodTemplateSpec
	for i, rjob := range runtime.Spec.Template.Spec.ReplicatedJobs {
		if !strings.HasSuffix(rjob.Name, "-initializer") {
			pods = append(pods, &runtime.Spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template)
		}
	}
	return pods
}

func withProgressDeadline(d time.Duration) builders.TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.ProgressDeadlineSeconds = new(int32(d.Seconds())) }
}

// fixture holds the state for a test that runs one TrainJob in its own namespace.
type fixture struct {
	t         *testing.T
	namespace string
}

func newFixture(t *testing.T, runtime *trainer.ClusterTrainingRuntime, opts ...builders.TrainJobOption) fixture {
	t.Helper()
	f := fixture{t: t, namespace: env.Namespace(t)}
	env.NewNamedRuntime(t, f.namespace, runtime.Name, runtime.Spec)
	env.NewTrainJob(t, f.namespace, jobName, append(opts,
		builders.Runtime(trainer.TrainingRuntimeKind, runtime.Name),
		builders.Trainer(trainer.Trainer{NumNodes: new(int32(numRanks)), Command: []string{"python", "train.py"}}))...)
	return f
}

// waitFor waits until the status satisfies the condition, and returns the status.
func (f fixture) waitFor(description string, condition func(*trainer.TrainJobStatus) bool) *trainer.TrainJobStatus {
	f.t.Helper()
	var job *trainer.TrainJob
	harness.Eventually(f.t, timeout, func() string {
		job = env.TrainJob(f.t, f.namespace, jobName)
		if violation := harness.StatusViolation(job); violation != "" {
			f.t.Fatal(violation)
		}
		if condition(&job.Status) {
			return ""
		}
		problem := fmt.Sprintf("got state %s/%s (%s), want %s", job.Status.State, job.Status.Reason, job.Status.Message, description)
		if job.Status.CompletionTime != nil {
			f.t.Fatal(problem)
		}
		return problem
	})
	return &job.Status
}

// waitForRunning waits until training is running after the given number of restarts. It returns the training
// pods, sorted by replicated job and rank.
func (f fixture) waitForRunning(restarts int32) (*trainer.TrainJobStatus, []corev1.Pod) {
	f.t.Helper()
	status := f.waitFor(fmt.Sprintf("Running after %d restarts", restarts), func(s *trainer.TrainJobStatus) bool {
		return s.State == trainer.TrainJobRunning && s.Attempt != nil && s.Attempt.Restarts == restarts
	})
	if status.Stall != nil || status.Restarts != restarts {
		f.t.Errorf("got stall %+v and %d restarts, want no stall and %d restarts", status.Stall, status.Restarts, restarts)
	}
	return status, f.waitForPods(numRanks)
}

// waitForPods waits until exactly n pods are running and not terminating, and returns them sorted by name.
func (f fixture) waitForPods(n int) []corev1.Pod {
	f.t.Helper()
	var pods []corev1.Pod
	harness.Eventually(f.t, timeout, func() string {
		pods = slices.DeleteFunc(env.ListActivePods(f.t, f.namespace, jobName, ""), func(pod corev1.Pod) bool {
			return pod.Status.Phase != corev1.PodRunning
		})
		if len(pods) != n {
			return fmt.Sprintf("got %d running pods, want %d", len(pods), n)
		}
		return ""
	})
	return pods
}

// waitForFinished waits until the TrainJob has finished. It checks the state, reason and message, and that the
// status.timeSpent fields add up to the TrainJob's total duration.
func (f fixture) waitForFinished(state trainer.TrainJobState, reason string, messageParts ...string) *trainer.TrainJobStatus {
	f.t.Helper()
	status := f.waitFor(string(state), func(s *trainer.TrainJobStatus) bool { return s.State == state })
	f.t.Logf("%s/%s: %s", status.State, status.Reason, status.Message)
	if status.Reason != reason || !containsAll(status.Message, messageParts) {
		f.t.Errorf("got reason %s, want %s and a message containing %q", status.Reason, reason, messageParts)
	}
	spent, created := status.TimeSpent, env.TrainJob(f.t, f.namespace, jobName).CreationTimestamp
	expectSeconds(f.t, "the sum of timeSpent", spent.PendingSeconds+spent.SuspendedSeconds+spent.RunningSeconds+spent.StalledSeconds,
		status.CompletionTime.Sub(created.Time))
	return status
}

// expectSeconds checks that got is within two seconds of want.
func expectSeconds(t *testing.T, what string, got int64, want time.Duration) {
	t.Helper()
	if (time.Duration(got)*time.Second - want).Abs() > 2*time.Second {
		t.Errorf("%s = %ds, want %v", what, got, want)
	}
}

// waitForWarning waits for a Warning event on the TrainJob whose message contains all the given parts.
func (f fixture) waitForWarning(reason string, messageParts ...string) {
	f.t.Helper()
	harness.Eventually(f.t, harness.Timeout, func() string {
		selector := "involvedObject.kind=TrainJob,type=Warning,reason=" + reason
		events, err := env.Core.CoreV1().Events(f.namespace).List(f.t.Context(), metav1.ListOptions{FieldSelector: selector})
		must(f.t, err)
		var messages []string
		for _, event := range events.Items {
			if containsAll(event.Message, messageParts) {
				f.t.Logf("%s: %s", reason, event.Message)
				return ""
			}
			messages = append(messages, event.Message)
		}
		return fmt.Sprintf("got %s events %q, want one containing %q", reason, messages, messageParts)
	})
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// describePod formats a training pod as it appears in status and event messages.
func describePod(pod corev1.Pod) string {
	return fmt.Sprintf("rank %s (pod %q on node %q)", pod.Annotations[batchv1.JobCompletionIndexAnnotation], pod.Name, pod.Spec.NodeName)
}

// expectFailure checks the reason of status.lastFailure and the pod that it identifies.
func expectFailure(t *testing.T, status *trainer.TrainJobStatus, reason string, pod corev1.Pod) {
	t.Helper()
	got := status.LastFailure
	if got == nil || got.Reason != reason || got.Pod != pod.Name || got.Node != pod.Spec.NodeName {
		t.Fatalf("got lastFailure %+v, want reason %s and pod %q on node %q", got, reason, pod.Name, pod.Spec.NodeName)
	}
	if pod.Name == "" {
		return // No single pod caused the failure.
	}
	// The MPI runtimes in artifacts/runtimes run rank 0 on the launcher.
	want, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
	must(t, err)
	if got.ReplicatedJob == "node" && slices.ContainsFunc(status.JobsStatus, func(s trainer.JobStatus) bool { return s.Name == "launcher" }) {
		want++
	}
	if rank := ptr.Deref(got.Rank, -1); int(rank) != want {
		t.Errorf("got rank %d for pod %s, want %d", rank, pod.Name, want)
	}
}

// podExists reports whether a pod still exists.
func (f fixture) podExists(pod corev1.Pod) bool {
	f.t.Helper()
	_, err := env.Core.CoreV1().Pods(f.namespace).Get(f.t.Context(), pod.Name, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		must(f.t, err)
	}
	return err == nil
}

func (f fixture) waitForDeleted(pods ...corev1.Pod) {
	f.t.Helper()
	for _, pod := range pods {
		harness.Eventually(f.t, timeout, func() string {
			if f.podExists(pod) {
				return "pod " + pod.Name + " still exists"
			}
			return ""
		})
	}
}

func (f fixture) patchPod(pod corev1.Pod, patch string) {
	f.t.Helper()
	_, err := env.Core.CoreV1().Pods(f.namespace).Patch(f.t.Context(), pod.Name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
	must(f.t, err)
}

// setHoldAnnotation sets a pod's cluster.HoldAnnotation. An empty value lets the pod proceed.
func (f fixture) setHoldAnnotation(pod corev1.Pod, value string) {
	f.t.Helper()
	f.patchPod(pod, fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, cluster.HoldAnnotation, value))
}

// evict evicts a pod to simulate a node drain. The pod stays Terminating until its hold annotation is removed.
func (f fixture) evict(pod corev1.Pod) {
	f.t.Helper()
	f.setHoldAnnotation(pod, cluster.HoldTerminating)
	must(f.t, env.Core.CoreV1().Pods(f.namespace).EvictV1(f.t.Context(), &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod.Name}}))
}

// setNotReady simulates the kubelet marking a pod as not ready. If change is not nil, it is also applied to the status.
func (f fixture) setNotReady(pod corev1.Pod, change func(*corev1.PodStatus)) {
	f.t.Helper()
	pods := env.Core.CoreV1().Pods(f.namespace)
	must(f.t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		current, err := pods.Get(f.t.Context(), pod.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for i, c := range current.Status.Conditions {
			if c.Type == corev1.PodReady || c.Type == corev1.ContainersReady {
				current.Status.Conditions[i] = corev1.PodCondition{
					Type: c.Type, Status: corev1.ConditionFalse, Reason: "ContainersNotReady", LastTransitionTime: metav1.Now(),
				}
			}
		}
		current.Status.ContainerStatuses[0].Ready = false
		if change != nil {
			change(&current.Status)
		}
		_, err = pods.UpdateStatus(f.t.Context(), current, metav1.UpdateOptions{})
		return err
	}))
}

// terminatePod simulates the kubelet reporting that a pod has terminated.
func (f fixture) terminatePod(pod corev1.Pod, code int32, reason, message string) {
	f.t.Helper()
	f.setNotReady(pod, func(status *corev1.PodStatus) {
		status.Phase = corev1.PodFailed
		if code == 0 {
			status.Phase = corev1.PodSucceeded
		}
		status.ContainerStatuses[0].State = corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Reason: reason, Message: message, FinishedAt: metav1.Now()},
		}
	})
}
