package jobset

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/builders"
)

var workloadGroups = schema.GroupVersionResource{Group: "scheduling.k8s.io", Version: "v1beta1", Resource: "podgroups"}

// byKubernetes has kube-scheduler place the pods of a runtime in one rack.
func byKubernetes(spec *trainer.TrainingRuntimeSpec) {
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{PodGroupPolicySource: trainer.PodGroupPolicySource{
		Workload: &trainer.WorkloadPodGroupPolicySource{Topology: ptr.To("rack")}}}
}

func gangFixture(t *testing.T, job *trainer.TrainJob) *fixture {
	t.Helper()
	f := newFixture(t, job)
	f.cached("configmaps", snapshotOf(t, job, byKubernetes))
	return f
}

func TestAGangOfKubernetesIsMadeBeforeTheJobSetAndGoesAfterTheEnd(t *testing.T) {
	f := gangFixture(t, builders.TrainJob("a"))
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	f.wantWrites("create workloads", "create podgroups", "create jobsets", "patch trainjobs/status")
	ended := builders.TrainJob("a", builders.State("Complete", "Done", builders.At(1)))
	f.cached("trainjobs", ended)
	for range 2 {
		if _, err := f.controller.syncFinished(t.Context(), theJob); err != nil {
			t.Fatal(err)
		}
	}
	deleted := []string{}
	for _, write := range f.writes() {
		if strings.HasPrefix(write, "delete") {
			deleted = append(deleted, write)
		}
	}
	if strings.Join(deleted, ", ") != "delete podgroups, delete workloads" {
		t.Errorf("deleted: %v", deleted)
	}
}

func TestAClusterWithoutTheWorkloadAPISaysWhichGateAndVersionItNeeds(t *testing.T) {
	f := gangFixture(t, builders.TrainJob("a"))
	f.podGroups.PrependReactor("create", "workloads", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewGenericServerResponse(404, "create", schema.GroupResource{Group: "scheduling.k8s.io", Resource: "workloads"}, "a", "404 page not found", 0, true)
	})
	if result, err := f.sync(); err != nil || result.After != time.Minute {
		t.Fatalf("got %v, %v, want another try in a minute", result, err)
	}
	reason, message := f.pending()
	for _, part := range []string{"no Workload of scheduling.k8s.io/v1beta1", "Kubernetes 1.37", "GenericWorkload=true", "--runtime-config=scheduling.k8s.io/v1beta1=true"} {
		if reason != trainer.ReasonCreationFailed || !strings.Contains(message, part) {
			t.Errorf("the job is Pending for %s: %s; want that it says %q", reason, message, part)
		}
	}
	f.podGroups.ReactionChain = f.podGroups.ReactionChain[1:]
	f.clock.Step(time.Minute)
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if f.controllerCreated() == nil {
		t.Error("the job has no JobSet after the API has come")
	}
}

// An API server without the gate of topologies takes a group and leaves its topology out.
func TestAGroupOfWhichSomethingWasLeftOutIsNotUsed(t *testing.T) {
	f := gangFixture(t, builders.TrainJob("a"))
	f.podGroups.PrependReactor("create", "podgroups", func(action clienttesting.Action) (bool, runtime.Object, error) {
		group := action.(clienttesting.CreateAction).GetObject().(*unstructured.Unstructured).DeepCopy()
		unstructured.RemoveNestedField(group.Object, "spec", "schedulingConstraints")
		err := f.podGroups.Tracker().Create(workloadGroups, group, group.GetNamespace())
		return true, group, err
	})
	if result, err := f.sync(); err != nil || result.After != time.Minute {
		t.Fatalf("got %v, %v, want another try in a minute", result, err)
	}
	f.wantWrites("create workloads", "create podgroups", "delete podgroups", "patch trainjobs/status")
	if reason, message := f.pending(); reason != trainer.ReasonCreationFailed || !strings.Contains(message, "spec.schedulingConstraints (feature gate TopologyAwareWorkloadScheduling)") {
		t.Errorf("the job is Pending for %s: %s", reason, message)
	}
	f.podGroups.ReactionChain = f.podGroups.ReactionChain[1:]
	f.clock.Step(time.Minute)
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if f.controllerCreated() == nil {
		t.Error("the job has no JobSet after the gate was turned on")
	}
}

// waiting is a fixture with a job whose pods are waited for, and a group in which the
// scheduler has said something.
func waiting(t *testing.T, job *trainer.TrainJob, conditions ...any) *fixture {
	t.Helper()
	job.Status.RuntimeSnapshot = runtimesnapshot.Reference(snapshotOf(t, job, byKubernetes))
	job.Status.Nodes, job.Status.Lifecycle = ptr.To[int32](2), &trainer.LifecycleLimits{}
	f := gangFixture(t, job)
	js := builders.JobSetOf(job, builders.HeldBack(false), upToDate(job), builders.Jobs(jobset.ReplicatedJobStatus{Name: "node", Active: 1}))
	f.live(js)
	f.cached("jobsets", js)
	group := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "status": map[string]any{"conditions": conditions}}}
	group.SetName("a-a-uid")
	group.SetNamespace(theJob.Namespace)
	if err := f.podGroups.Tracker().Create(workloadGroups, group, theJob.Namespace); err != nil {
		t.Fatal(err)
	}
	return f
}

func placedCondition(status, message string) any {
	return map[string]any{"type": "PodGroupInitiallyScheduled", "status": status, "reason": "Unschedulable", "message": message, "lastTransitionTime": "2026-03-01T12:00:00Z"}
}

func TestTheSchedulersMessageIsPolledRarelyAndAlwaysReported(t *testing.T) {
	f := waiting(t, builders.TrainJob("a", started), placedCondition("False", "minCount (2) cannot be satisfied"))
	for range 3 {
		result, err := f.sync()
		if err != nil || result.After > pollInterval || result.After == 0 {
			t.Fatalf("got %v, %v, want another question within %v", result, err, pollInterval)
		}
		f.seesItsWrites()
		if reason, message := f.pending(); reason != trainer.ReasonWaitingForPods || !strings.Contains(message, "the scheduler says: Unschedulable: minCount (2) cannot be satisfied") {
			t.Errorf("the job is Pending for %s: %s", reason, message)
		}
	}
	if reads := len(f.podGroups.Actions()); reads != 1 {
		t.Errorf("%d requests about the group, want one", reads)
	}
	f.clock.Step(pollInterval)
	if _, err := f.sync(); err != nil || len(f.podGroups.Actions()) != 2 {
		t.Errorf("%d requests about the group, want another one after %v (%v)", len(f.podGroups.Actions()), pollInterval, err)
	}
	f.wantWrites("patch trainjobs/status")
}

func TestTheUserHearsByWhatAGangWasPreempted(t *testing.T) {
	ran := func(job *trainer.TrainJob) {
		job.Status.FirstRunningTime = &metav1.Time{Time: builders.At(1)}
	}
	preempted := func(name, pod, by string, second int) *corev1.Event {
		return &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{Name: name, Namespace: theJob.Namespace},
			InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: pod}, Reason: "Preempted", ReportingController: "default-scheduler",
			Related:   &corev1.ObjectReference{Kind: "PodGroup", Namespace: "other", Name: by, UID: types.UID("uid of " + by)},
			EventTime: metav1.MicroTime{Time: builders.At(second)},
		}
	}
	f := waiting(t, builders.TrainJob("a", started, ran), map[string]any{"type": "PodGroupInitiallyScheduled", "status": "True", "reason": "Scheduled", "lastTransitionTime": "2026-03-01T12:00:00Z"})
	for _, event := range []*corev1.Event{preempted("1", "a-node-0-0-x", "high", 5), preempted("2", "a-node-0-1-y", "high", 5), preempted("3", "b-node-0-0-z", "high", 6), preempted("4", "a-node-0-0-old", "older", 0)} {
		if err := f.core.Tracker().Add(event); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if _, err := f.sync(); err != nil {
			t.Fatal(err)
		}
		f.clock.Step(pollInterval)
	}
	if len(f.events.Events) != 1 {
		t.Fatalf("%d events, want one", len(f.events.Events))
	}
	const want = "Warning Preempted default-scheduler has preempted the whole gang: to make room for PodGroup other/high, which has a higher priority; it starts again when there is room"
	if event := <-f.events.Events; event != want {
		t.Errorf("event %q, want %q", event, want)
	}
}

func TestAGroupThatIsATargetOfDisruptionIsReported(t *testing.T) {
	f := waiting(t, builders.TrainJob("a", started), map[string]any{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler", "message": "for b", "lastTransitionTime": "2026-03-01T12:00:00Z"})
	if _, err := f.sync(); err != nil {
		t.Fatal(err)
	}
	if event := <-f.events.Events; event != "Warning Preempted the whole gang is taken off its nodes: PreemptionByScheduler: for b; it starts again when there is room" {
		t.Errorf("event %q", event)
	}
}
