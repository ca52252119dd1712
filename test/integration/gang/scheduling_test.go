package gang

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// bindingTracker tracks the bound pods of each TrainJob in a namespace. It records the first time that two
// TrainJobs have bound pods simultaneously.
type bindingTracker struct {
	mu        sync.Mutex
	nodes     map[string]sets.Set[string] // names of bound pods by TrainJob
	violation string
}

func watchPods(t *testing.T, ns string) *bindingTracker {
	t.Helper()
	b := &bindingTracker{nodes: map[string]sets.Set[string]{}}
	pods, err := env.Core.CoreV1().Pods(ns).Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for event := range pods.ResultChan() {
			if pod, ok := event.Object.(*corev1.Pod); ok {
				b.observe(pod, event.Type == "DELETED")
			}
		}
	}()
	t.Cleanup(func() { pods.Stop(); <-done })
	return b
}

func (b *bindingTracker) observe(pod *corev1.Pod, deleted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	job := pod.Labels[jobset.JobSetNameKey]
	if b.nodes[job] == nil {
		b.nodes[job] = sets.New[string]()
	}
	if deleted || !pod.DeletionTimestamp.IsZero() {
		// The scheduler may bind another gang while this pod is terminating, so stop counting it.
		b.nodes[job].Delete(pod.Name)
		return
	}
	if pod.Spec.NodeName == "" {
		return
	}
	b.nodes[job].Insert(pod.Name)
	for other, names := range b.nodes {
		if other != job && names.Len() > 0 && b.violation == "" {
			b.violation = fmt.Sprintf("%d pods of %s and %d pods of %s are bound simultaneously, want only one gang",
				b.nodes[job].Len(), job, names.Len(), other)
		}
	}
}

func (b *bindingTracker) bound(job string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes[job].Len()
}

func (b *bindingTracker) check(t *testing.T) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.violation != "" {
		t.Fatal(b.violation)
	}
}

// Two TrainJobs with three pods each are created concurrently on four nodes. One TrainJob is fully scheduled, and
// the other has no bound pods until the first TrainJob is deleted.
func TestCompetingGangs(t *testing.T) {
	t.Parallel()
	const shards = 4
	n := harness.ShortOrLong(4, 200)
	for shard := range shards {
		t.Run(fmt.Sprint("shard ", shard), func(t *testing.T) {
			t.Parallel()
			ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
			env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 3, `{}`))
			pods := watchPods(t, ns)
			for round := shard; round < n; round += shards {
				runCompetingGangs(t, ns, round, pods)
			}
		})
	}
}

func runCompetingGangs(t *testing.T, ns string, round int, pods *bindingTracker) {
	t.Helper()
	jobs := map[string]*trainer.TrainJob{}
	var mu sync.Mutex
	var both sync.WaitGroup
	for _, name := range []string{fmt.Sprintf("a-%d", round), fmt.Sprintf("b-%d", round)} {
		both.Go(func() {
			job := builders.TrainJob(name, builders.Runtime(trainer.TrainingRuntimeKind, harness.RuntimeName))
			job.Namespace = ns
			created, err := env.Trainer.TrainerV1alpha1().TrainJobs(ns).Create(context.WithoutCancel(t.Context()), job, metav1.CreateOptions{})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				t.Errorf("failed to create TrainJob %s: %v", name, err)
				return
			}
			jobs[name] = created
		})
	}
	both.Wait()
	if t.Failed() {
		return
	}
	var winner, loser string
	harness.Eventually(t, timeout, func() string {
		pods.check(t)
		for name := range jobs {
			if pods.bound(name) == 3 {
				winner = name
				return ""
			}
		}
		return "neither TrainJob has all of its pods bound"
	})
	for name := range jobs {
		if name != winner {
			loser = name
		}
	}
	waitForRunningPods(t, ns, winner, 3)
	if round == 0 {
		waitForSchedulerMessage(t, ns, loser)
	} else {
		harness.Eventually(t, timeout, func() string {
			if env.TrainJob(t, ns, loser).Status.Reason != corev1.PodReasonUnschedulable || len(env.ListActivePods(t, ns, loser, "node")) != 3 {
				return "TrainJob " + loser + " is not Unschedulable with 3 pods"
			}
			return ""
		})
	}
	pods.check(t)
	if count := pods.bound(loser); count > 0 {
		t.Fatalf("%d pods of the waiting TrainJob are bound, want 0", count)
	}
	deleteAndWait(t, jobs[winner])
	waitForRunningPods(t, ns, loser, 3)
	pods.check(t)
	deleteAndWait(t, jobs[loser])
}

// waitForSchedulerMessage waits until a Pending TrainJob reports why the scheduler cannot place its gang.
func waitForSchedulerMessage(t *testing.T, ns, job string) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		status := env.TrainJob(t, ns, job).Status
		for _, part := range []string{"The scheduler reports: Unschedulable: ", "(3)"} {
			if status.State != trainer.TrainJobPending || !strings.Contains(status.Message, part) {
				return fmt.Sprintf("the TrainJob is %s with message %q, want Pending with a message containing %q", status.State, status.Message, part)
			}
		}
		return ""
	})
}

// A higher-priority gang preempts a lower-priority gang as a whole, and none of the preempted gang's pods are rescheduled.
func TestGangPreemption(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	low, high := createPriorityClass(t, ns+"-low", 10), createPriorityClass(t, ns+"-high", 1000)
	for name, class := range map[string]string{"low": low, "high": high} {
		spec := gangRuntime(t, ns, builders.TorchSpec(), 3, `{disruptionMode: {all: {}}}`)
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.PriorityClassName = class
		env.NewNamedRuntime(t, ns, name, spec)
	}
	env.NewTrainJob(t, ns, "low", builders.Runtime(trainer.TrainingRuntimeKind, "low"))
	first := waitForRunningPods(t, ns, "low", 3)
	env.WaitForState(t, ns, "low", trainer.TrainJobRunning, "", timeout)
	env.NewTrainJob(t, ns, "high", builders.Runtime(trainer.TrainingRuntimeKind, "high"))
	waitForRunningPods(t, ns, "high", 3)
	harness.Eventually(t, timeout, func() string {
		left := sets.New[string]()
		for _, pod := range env.ListActivePods(t, ns, "low", "") {
			left.Insert(string(pod.UID))
		}
		for _, pod := range first {
			if left.Has(string(pod.UID)) {
				return fmt.Sprintf("pod %s of the lower-priority gang still exists", pod.Name)
			}
		}
		return ""
	})
	env.WaitForEvent(t, ns, "low", "Warning/Preempted")
	message := getEventMessage(t, ns, "low", "Preempted")
	if !strings.Contains(message, "Pods were preempted") || !strings.Contains(message, "higher priority") {
		t.Errorf("unexpected event message: %s", message)
	}
	t.Logf("event message: %s", message)
	env.WaitForState(t, ns, "low", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	harness.Consistently(t, 3*time.Second, func() string {
		if pods := listBoundPods(t, ns, "low"); len(pods) > 0 {
			return fmt.Sprintf("%d pods of the preempted gang are bound, want 0", len(pods))
		}
		return ""
	})
	deleteAndWait(t, env.TrainJob(t, ns, "high"))
	waitForRunningPods(t, ns, "low", 3)
}

func TestGangLifecycle(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 3, `{}`))
	a := env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 3)
	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", timeout)
	b := env.NewTrainJob(t, ns, "b")
	waitForRunningPods(t, ns, "b", 3)

	pods := watchPods(t, ns)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	harness.Consistently(t, 3*time.Second, func() string {
		if count := pods.bound("a"); count > 0 {
			return fmt.Sprintf("%d pods of the resumed gang are bound while another gang runs, want 0", count)
		}
		return ""
	})
	deleteAndWait(t, b)
	waitForRunningPods(t, ns, "a", 3)

	// Reuse the name while the old PodGroup may still exist.
	env.DeleteTrainJob(t, ns, "a")
	harness.Eventually(t, timeout, func() string {
		if jobs, err := env.Trainer.TrainerV1alpha1().TrainJobs(ns).List(t.Context(), metav1.ListOptions{}); err != nil || len(jobs.Items) > 0 {
			return fmt.Sprintf("the TrainJob still exists (error: %v)", err)
		}
		return ""
	})
	again := env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 3)
	if _, group := getGangObjects(t, again); group == nil || !metav1.IsControlledBy(group, again) || again.UID == a.UID {
		t.Errorf("got PodGroup %v, want one owned by the new TrainJob", group)
	}
	pods.check(t)
}

func TestGangWithInitializers(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.InitializerSpec(), 2, `{}`))
	job := env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 2)
	for _, pod := range env.ListPods(t, ns, "a", "") {
		member := pod.Spec.SchedulingGroup != nil
		if rjob := pod.Labels[jobset.ReplicatedJobNameKey]; member != (rjob == "node") {
			t.Errorf("pod %s of replicated job %s: has schedulingGroup = %t, want %t", pod.Name, rjob, member, !member)
		}
	}
	_, group := getGangObjects(t, job)
	if count, _, _ := nestedInt(group, "spec", "schedulingPolicy", "gang", "minCount"); count != 2 {
		t.Errorf("got minCount %d, want 2", count)
	}
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
	harness.Eventually(t, timeout, func() string {
		if workload, group := getGangObjects(t, job); workload != nil || group != nil {
			return "the Workload or PodGroup of the completed TrainJob still exists"
		}
		return ""
	})
}

// Two racks have two nodes each, and one node per rack is occupied. An unconstrained two-pod gang is placed on the
// free nodes. A gang that must be placed in a single rack waits until the first rack is free.
func TestGangTopologyConstraint(t *testing.T) {
	t.Parallel()
	const rack = "trainjob.test/rack"
	ns := createNamespaceWithNodes(t,
		map[string]string{rack: "1"}, map[string]string{rack: "1"},
		map[string]string{rack: "2"}, map[string]string{rack: "2"})
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 2, `{schedulingConstraints: {topology: [{key: `+rack+`}]}}`))
	specs := map[string]trainer.TrainingRuntimeSpec{"anywhere": gangRuntime(t, ns, builders.TorchSpec(), 2, `{}`)}
	for _, name := range []string{"1", "2"} {
		spec := gangRuntime(t, ns, builders.TorchSpec(), 1, `{}`)
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.NodeSelector[rack] = name
		specs["alone-"+name] = spec
	}
	start := func(name string, n int) []corev1.Pod {
		t.Helper()
		env.NewNamedRuntime(t, ns, name, specs[name])
		env.NewTrainJob(t, ns, name, builders.Runtime(trainer.TrainingRuntimeKind, name))
		return waitForRunningPods(t, ns, name, n)
	}
	start("alone-1", 1)
	start("alone-2", 1)
	racks := sets.New[string]()
	for _, pod := range start("anywhere", 2) {
		racks.Insert(getNodeLabel(t, pod, rack))
	}
	if racks.Len() != 2 {
		t.Fatalf("invalid test setup: the unconstrained gang is in racks %v, want both racks", racks)
	}
	deleteAndWait(t, env.TrainJob(t, ns, "anywhere"))

	env.NewTrainJob(t, ns, "a")
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	schedulerReported := func() string {
		if message := env.TrainJob(t, ns, "a").Status.Message; !strings.Contains(message, "The scheduler reports: ") {
			return "the status does not include the scheduler's message: " + message
		}
		return ""
	}
	harness.Eventually(t, timeout, schedulerReported)
	harness.Consistently(t, 3*time.Second, func() string {
		if pods := listBoundPods(t, ns, "a"); len(pods) > 0 {
			return fmt.Sprintf("%d pods are bound, but no rack has capacity for the gang", len(pods))
		}
		return ""
	})
	deleteAndWait(t, env.TrainJob(t, ns, "alone-1"))
	for _, pod := range waitForRunningPods(t, ns, "a", 2) {
		if in := getNodeLabel(t, pod, rack); in != "1" {
			t.Errorf("pod %s is in rack %s, want rack 1", pod.Name, in)
		}
	}
}

// getNodeLabel returns the value of a label on the pod's node.
func getNodeLabel(t *testing.T, pod corev1.Pod, key string) string {
	t.Helper()
	node, err := env.Core.CoreV1().Nodes().Get(t.Context(), pod.Spec.NodeName, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return node.Labels[key]
}
