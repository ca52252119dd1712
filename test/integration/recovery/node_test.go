package recovery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// The test uses the runtimes' tolerations, and Kubernetes' default node monitor grace period and termination grace period.
func TestLostNodeWithDefaultTimeouts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		runtime string
		rank    int
		attempt int32
	}{
		{runtime: torchRuntime, rank: 0, attempt: 2},
		{runtime: elasticRuntime, rank: 0, attempt: 2},
		{runtime: elasticRuntime, rank: 1, attempt: 1},
	} {
		t.Run(fmt.Sprintf("%s rank %d", tc.runtime, tc.rank), func(t *testing.T) {
			t.Parallel()
			runtime := bundledRuntime(t, tc.runtime)
			useDedicatedNodes(t, runtime, numRanks+1)
			f := newFixture(t, runtime)
			_, pods := f.waitForAttempt(1)
			lost := pods[tc.rank]
			kubelet.disconnect(lost.Spec.NodeName)
			disconnected := time.Now()

			f.waitFor("a message that names the node", func(s *trainer.TrainJobStatus) bool {
				return strings.Contains(s.Message, lost.Spec.NodeName)
			})
			_, pods = f.waitForAttempt(tc.attempt)
			t.Logf("training continued after %v", time.Since(disconnected).Round(time.Second))
			status := f.waitFor("a failure", func(s *trainer.TrainJobStatus) bool { return s.LastFailure != nil })
			expectFailure(t, status, trainer.CategoryDisruption, trainer.FailureNodeLost, lost)
			if tc.attempt > 1 {
				f.waitForEndpoints(pods)
			}
			expectCounts(t, f.complete(), tc.attempt-1, 0)
			if _, err := env.Core.CoreV1().Pods(f.namespace).Get(t.Context(), lost.Name, metav1.GetOptions{}); err != nil {
				t.Errorf("failed to get the lost pod, which must not be force deleted: %v", err)
			}
		})
	}
}

// The pods of both TrainJobs belong to attempt 1.
func TestLostPodOfDeletedTrainJob(t *testing.T) {
	t.Parallel()
	runtime := bundledRuntime(t, torchRuntime)
	useDedicatedNodes(t, runtime, numRanks+1)
	f := newFixture(t, runtime)
	_, old := f.waitForAttempt(1)
	kubelet.disconnect(old[1].Spec.NodeName)
	f.waitFor("a message that names the node", func(s *trainer.TrainJobStatus) bool { return strings.Contains(s.Message, old[1].Spec.NodeName) })

	f.recreateTrainJob()

	var pods []*corev1.Pod
	f.waitUntil("new pods", func() bool {
		pods = f.livePods(func(pod *corev1.Pod) bool {
			return pod.Labels[jobset.JobSetUIDKey] != old[1].Labels[jobset.JobSetUIDKey]
		})
		return len(pods) == numRanks
	})
	f.waitForEndpoints(pods)
	if _, err := env.Core.CoreV1().Pods(f.namespace).Get(t.Context(), old[1].Name, metav1.GetOptions{}); err != nil {
		t.Errorf("failed to get the lost pod, without which the test proves nothing: %v", err)
	}
}

// waitForEndpoints waits until the TrainJob's headless Service publishes the addresses of exactly the given pods.
func (f fixture) waitForEndpoints(pods []*corev1.Pod) {
	f.t.Helper()
	var want []string
	for _, pod := range pods {
		want = append(want, pod.Name)
	}
	harness.Eventually(f.t, harness.Timeout, func() string {
		options := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + jobName}
		list, err := env.Core.DiscoveryV1().EndpointSlices(f.namespace).List(f.t.Context(), options)
		harness.Must(f.t, err)
		var got []string
		for _, slice := range list.Items {
			for _, endpoint := range slice.Endpoints {
				got = append(got, endpoint.TargetRef.Name)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Sprintf("got endpoints %v, want %v", got, want)
		}
		return ""
	})
}

// The unreachable worker explains the launcher's error.
func TestMPILauncherFailsOnLostWorker(t *testing.T) {
	t.Parallel()
	runtime := bundledRuntime(t, mpiRuntime)
	useDedicatedNodes(t, runtime, numRanks+1)
	f := newFixture(t, runtime)
	_, pods := f.waitForAttempt(1)
	launcher, worker := pods[0], pods[1]
	kubelet.disconnect(worker.Spec.NodeName)
	f.waitFor("a message that names the node", func(s *trainer.TrainJobStatus) bool { return strings.Contains(s.Message, worker.Spec.NodeName) })

	kubelet.exitContainer(launcher, mainContainer, mpirunError)
	status, pods := f.waitForAttempt(2)
	expectFailure(t, status, trainer.CategoryDisruption, trainer.FailureNodeLost, worker)
	f.waitForEndpoints(pods)
	expectCounts(t, f.complete(), 1, 0)
}

// A failed JobSet deletes its worker Job in the foreground. That never finishes if a worker is lost, and the next JobSet
// needs the Job's name. The test stops the controller to let JobSet go first, and is parallel only after that.
func TestLostMPIWorkerBlocksJobDeletion(t *testing.T) {
	runtime := bundledRuntime(t, mpiRuntime)
	useDedicatedNodes(t, runtime, numRanks+1)
	f := newFixture(t, runtime)
	_, pods := f.waitForAttempt(1)
	launcher, worker := pods[0], pods[1]

	env.StopControllerForTest(t)
	kubelet.disconnect(worker.Spec.NodeName)
	kubelet.exitContainer(launcher, mainContainer, mpirunError)
	f.waitForForegroundDeletion(jobName + "-node-0")
	env.EnsureController(t)
	harness.Must(t, env.WaitForWebhooks(t.Context()))

	t.Parallel()
	_, pods = f.waitForAttempt(2)
	f.waitForEndpoints(pods)
	f.complete()
}

// A node without pods has the most free capacity, so the scheduler keeps choosing a node that rejects them.
func TestNodeRejectsEveryPod(t *testing.T) {
	t.Parallel()
	const faulty = "node-0"
	runtime := bundledRuntime(t, torchRuntime)
	trainingPodTemplates(runtime)[0].Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{
			Weight: 100,
			Preference: corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
				{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{faulty}},
			}},
		}},
	}}
	f := newEmptyFixture(t, behavior{rejects: func(pod *corev1.Pod) bool { return pod.Spec.NodeName == faulty }})
	f.createTrainJob(runtime, withBackoffLimit(0))

	t.Log("The runtime's preference outweighs the avoidance, so the second fault excludes the node")
	_, pods := f.waitForAttempt(3)
	f.waitForWarning(trainjob.EventNodeAvoided, faulty)
	f.waitForWarning(trainjob.EventNodeExcluded, faulty)
	if harness.MetricValue(env.Controller.Metrics(t), "trainjob_controller_node_faults_total", map[string]string{"node": faulty}) == 0 {
		t.Errorf("the metrics do not report a fault of node %s", faulty)
	}

	t.Log("The node stays excluded in later attempts")
	f.evict(pods[0], exit{code: 143})
	f.waitForAttempt(4)
	expectCounts(t, f.complete(), 3, 0)
}

// After a reboot, a kubelet admits its pods again before the GPU's device plugin is up.
func TestAllNodesReboot(t *testing.T) {
	t.Parallel()
	runtime := bundledRuntime(t, torchRuntime)
	useDedicatedNodes(t, runtime, numRanks)
	f := newFixture(t, runtime, withBackoffLimit(0))

	for attempt := int32(1); attempt <= 2; attempt++ {
		_, pods := f.waitForAttempt(attempt)
		for _, pod := range pods {
			kubelet.updateStatus(pod, func(pod *corev1.Pod) {
				podstatus.Exit(pod, mainContainer, corev1.ContainerStateTerminated{ExitCode: 137, Reason: "ContainerStatusUnknown"}, nodeTime(pod))
				podstatus.Reject(pod, podstatus.NoHealthyDevices, nodeTime(pod))
			})
		}
	}

	status, _ := f.waitForAttempt(3)
	for _, record := range status.Attempts {
		if record.Reason != trainer.FailureNodeRebooted {
			t.Errorf("got attempt %+v, want a reboot", record)
		}
	}
	for _, node := range recoveryStatus(status).Nodes {
		if node.Faulty || node.Excluded {
			t.Errorf("got node %+v, want it to be only avoided", node)
		}
	}
	expectCounts(t, f.complete(), 2, 0)
}

// JobSet deletes the Job of the MPI workers in the foreground when it restarts or completes. A lost
// worker then keeps that Job, whose name the next TrainJob needs.
func TestLostPodKeepsJobOfDeletedTrainJob(t *testing.T) {
	t.Parallel()
	restartedByJobSet := func(runtime *trainer.ClusterTrainingRuntime) {
		runtime.Spec.RunPolicy = nil
		runtime.Spec.Template.Spec.FailurePolicy = &jobset.FailurePolicy{MaxRestarts: 1}
	}

	for name, tc := range map[string]struct {
		options  []runtimeOption
		launcher exit
		suspends bool
	}{
		"JobSet restarts without a backoffLimit":     {options: []runtimeOption{restartedByJobSet}, launcher: mpirunError},
		"JobSet completes with a backoffLimit":       {},
		"the next TrainJob is suspended and resumed": {suspends: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runtime := bundledRuntime(t, mpiRuntime, tc.options...)
			useDedicatedNodes(t, runtime, numRanks+1)
			f := newFixture(t, runtime)
			_, pods := f.waitForAttempt(1)
			launcher, worker := pods[0], pods[1]

			kubelet.disconnect(worker.Spec.NodeName)
			kubelet.exitContainer(launcher, mainContainer, tc.launcher)
			f.waitForForegroundDeletion(jobName + "-node-0")
			f.recreateTrainJob()
			if tc.suspends {
				f.suspendBlockedJobSet()
			}

			f.followAdviceForLostPod(worker, trainer.ReasonPodStuckTerminating, `An earlier Job "a-node-0" is still being deleted`)
		})
	}
}

// Kubernetes keeps a deleted claim until no pod uses it. With a backoffLimit the controller creates
// the next claim, and otherwise JobSet does.
func TestLostPodKeepsClaimOfDeletedTrainJob(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]runtimeOption{
		"with a backoffLimit":    nil,
		"without a backoffLimit": {withoutRunPolicy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env.ProvisionVolumes(t)
			runtime := bundledRuntime(t, "torchtune-llama3.2-1b", options...)
			useDedicatedNodes(t, runtime, numRanks+1)
			f := newFixture(t, runtime)
			_, pods := f.waitForAttempt(1)

			kubelet.disconnect(pods[1].Spec.NodeName)
			f.recreateTrainJob()

			f.followAdviceForLostPod(pods[1], trainer.ReasonVolumeClaimConflict, `PersistentVolumeClaim "initializer-a" is being deleted`)
		})
	}
}

func (f fixture) waitForForegroundDeletion(name string) {
	f.t.Helper()
	f.waitUntil("the foreground deletion of Job "+name, func() bool {
		job, err := jobLister.Jobs(f.namespace).Get(name)
		return err == nil && slices.Contains(job.Finalizers, metav1.FinalizerDeleteDependents)
	})
}

// suspendBlockedJobSet suspends and resumes the TrainJob once it has a blocker. Its JobSet stays
// suspended while it is blocked.
func (f fixture) suspendBlockedJobSet() {
	f.t.Helper()
	f.waitFor("a blocker", func(s *trainer.TrainJobStatus) bool { return s.BlockedBy != nil })

	env.Kubectl(f.t, "-n", f.namespace, "patch", "trainjob", jobName, "--type=merge", "-p", harness.SuspendPatch)
	f.waitFor("Suspended", func(s *trainer.TrainJobStatus) bool { return s.State == trainer.TrainJobSuspended })
	env.Kubectl(f.t, "-n", f.namespace, "patch", "trainjob", jobName, "--type=merge", "-p", harness.ResumePatch)
	f.waitFor("Pending", func(s *trainer.TrainJobStatus) bool { return s.State == trainer.TrainJobPending })
}

// recreateTrainJob deletes the TrainJob, and creates another with the same name and spec.
func (f fixture) recreateTrainJob() {
	f.t.Helper()
	trainJobs := env.Trainer.TrainerV1alpha1().TrainJobs(f.namespace)
	job := &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{Name: jobName}, Spec: env.TrainJob(f.t, f.namespace, jobName).Spec}
	harness.Must(f.t, trainJobs.Delete(f.t.Context(), jobName, metav1.DeleteOptions{}))
	job, err := trainJobs.Create(f.t.Context(), job, metav1.CreateOptions{})
	harness.Must(f.t, err)

	harness.Eventually(f.t, timeout, func() string {
		if cached, err := trainJobLister.TrainJobs(f.namespace).Get(jobName); err != nil || cached.UID != job.UID {
			return "the cache does not have the new TrainJob"
		}
		return ""
	})
}

// followAdviceForLostPod waits for a message that names a lost pod, and checks its reason and how
// it starts. It then runs the command in the message, after which the TrainJob must train.
func (f fixture) followAdviceForLostPod(lost *corev1.Pod, reason, cause string) {
	f.t.Helper()
	status := f.waitFor("a message that names the lost pod", func(s *trainer.TrainJobStatus) bool {
		return strings.Contains(s.Message, lost.Name)
	})
	f.t.Logf("%s/%s: %s", status.State, status.Reason, status.Message)
	if status.State != trainer.TrainJobPending || status.Reason != reason || !strings.HasPrefix(status.Message, cause) {
		f.t.Errorf("want Pending/%s and a message that starts with %q", reason, cause)
	}

	command := regexp.MustCompile(`kubectl ([^(]+)`).FindStringSubmatch(status.Message)
	if command == nil {
		f.t.Fatal("the message has no command")
	}
	env.Kubectl(f.t, strings.Fields(command[1])...)

	f.waitForAttempt(1)
	expectCounts(f.t, f.complete(), 0, 0)
}
