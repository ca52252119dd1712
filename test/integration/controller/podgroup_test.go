package controller

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// gangRuntime returns a runtime with the given PodGroup policy.
func gangRuntime(source trainer.PodGroupPolicySource) trainer.TrainingRuntimeSpec {
	spec := builders.InitializerSpec()
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{PodGroupPolicySource: source}
	return spec
}

func getPodGroup(t *testing.T, group, version, namespace, name string) *unstructured.Unstructured {
	t.Helper()
	resource := schema.GroupVersionResource{Group: group, Version: version, Resource: "podgroups"}
	object, err := env.Dynamic.Resource(resource).Namespace(namespace).Get(t.Context(), name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	return object
}

// A gang scheduler can be installed after the TrainJobs that need it have been created.
func TestGangSchedulerInstalledAfterTrainJob(t *testing.T) {
	env, namespace := setUpClusterWide(t)
	env.NewRuntime(t, namespace, gangRuntime(trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}}))
	pid := env.Controller.Pid()
	for i := range 5 {
		env.NewTrainJob(t, namespace, fmt.Sprintf("a-%d", i))
	}
	for i := range 5 {
		env.WaitForState(t, namespace, fmt.Sprintf("a-%d", i), trainer.TrainJobPending, trainer.ReasonCreationFailed, harness.Timeout)
	}
	// Other TrainJobs make progress in the meantime, and the retries back off.
	other := env.Namespace(t)
	env.NewRuntime(t, other, builders.TorchSpec())
	env.WaitForJobSet(t, env.NewTrainJob(t, other, "b"), false)
	expectBackoff(t, 5, cluster.AuditFilter{Resource: "podgroups", Namespace: namespace})

	installCRD(t, "coscheduling.yaml")
	for i := range 5 {
		env.WaitForState(t, namespace, fmt.Sprintf("a-%d", i), trainer.TrainJobPending, trainer.ReasonWaitingForPods, 70*time.Second)
	}
	if env.Controller.Pid() != pid {
		t.Error("the controller was restarted")
	}
	group := getPodGroup(t, "scheduling.x-k8s.io", "v1alpha1", namespace, "a-0")
	if group == nil {
		t.Fatal("expected a PodGroup for the TrainJob, got none")
	}
	want := map[string]any{"minMember": int64(2), "scheduleTimeoutSeconds": int64(60)}
	if diff := cmp.Diff(want, group.Object["spec"]); diff != "" || !metav1.IsControlledBy(group, env.TrainJob(t, namespace, "a-0")) {
		t.Errorf("unexpected PodGroup spec or owner references %v (-want +got):\n%s", group.GetOwnerReferences(), diff)
	}
	for _, rjob := range env.GetJobSet(t, namespace, "a-0").Spec.ReplicatedJobs {
		if member := rjob.Template.Spec.Template.Labels["scheduling.x-k8s.io/pod-group"] == "a-0"; member != (rjob.Name == "node") {
			t.Errorf("replicated job %s: belongs to the PodGroup = %t, want %t", rjob.Name, member, !member)
		}
	}

	markJobSetCompleted(t, namespace, "a-0")
	env.WaitForState(t, namespace, "a-0", trainer.TrainJobComplete, "", harness.Timeout)
	harness.Eventually(t, harness.Timeout, func() string {
		if getPodGroup(t, "scheduling.x-k8s.io", "v1alpha1", namespace, "a-0") != nil {
			return "the PodGroup of the completed TrainJob still exists"
		}
		return ""
	})
	if getPodGroup(t, "scheduling.x-k8s.io", "v1alpha1", namespace, "a-1") == nil {
		t.Error("the PodGroup of an active TrainJob was deleted")
	}
}

func TestVolcanoPodGroupOnResume(t *testing.T) {
	t.Parallel()
	installCRD(t, "volcano.yaml")
	env, namespace := setUpWithoutRuntime(t)
	spec := gangRuntime(trainer.PodGroupPolicySource{Volcano: &trainer.VolcanoPodGroupPolicySource{NetworkTopology: &trainer.VolcanoNetworkTopology{}}})
	spec.Template.Annotations = map[string]string{"scheduling.volcano.sh/queue-name": "gold"}
	env.NewRuntime(t, namespace, spec)
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, "", harness.Timeout)
	if getPodGroup(t, "scheduling.volcano.sh", "v1beta1", namespace, "a") != nil {
		t.Error("unexpected PodGroup for a TrainJob that was created suspended")
	}
	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	env.WaitForJobSet(t, job, false)
	group := getPodGroup(t, "scheduling.volcano.sh", "v1beta1", namespace, "a")
	want := map[string]any{"minMember": int64(2), "queue": "gold", "networkTopology": map[string]any{"mode": "hard", "highestTierAllowed": int64(1)}}
	if diff := cmp.Diff(want, group.Object["spec"]); diff != "" {
		t.Errorf("unexpected PodGroup spec (-want +got):\n%s", diff)
	}

	env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
	env.WaitForJobSet(t, job, true)
	harness.Eventually(t, harness.Timeout, func() string {
		if getPodGroup(t, "scheduling.volcano.sh", "v1beta1", namespace, "a") != nil {
			return "the PodGroup of the suspended TrainJob still exists, so it holds quota in its queue"
		}
		return ""
	})
	env.SetJobSetSuspendedCondition(t, namespace, "a", true)
	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	env.WaitForJobSet(t, job, false)
	if getPodGroup(t, "scheduling.volcano.sh", "v1beta1", namespace, "a") == nil {
		t.Error("the TrainJob was resumed without its PodGroup")
	}
}

// A cluster can have thousands of finished TrainJobs, so the controller must not send requests for them after a restart.
func TestNoRequestsForFinishedTrainJobs(t *testing.T) {
	for _, scheduler := range []string{"coscheduling", "volcano"} {
		installCRD(t, scheduler+".yaml")
	}
	env, _ := setUpClusterWide(t)
	var namespaces []string
	for _, spec := range []trainer.TrainingRuntimeSpec{
		builders.TorchSpec(), builders.MPISpec(),
		gangRuntime(trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}}),
		gangRuntime(trainer.PodGroupPolicySource{Volcano: &trainer.VolcanoPodGroupPolicySource{}}),
	} {
		namespace := env.Namespace(t)
		namespaces = append(namespaces, namespace)
		env.NewRuntime(t, namespace, spec)
		env.WaitForJobSet(t, env.NewTrainJob(t, namespace, "complete", builders.TTL(3600)), false)
		markJobSetCompleted(t, namespace, "complete")
		env.NewTrainJob(t, namespace, "late", builders.Deadline(harness.OneDay))
		env.WaitForState(t, namespace, "late", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
		env.ExpireDeadline(t, namespace, "late")
	}
	for _, namespace := range namespaces {
		env.WaitForState(t, namespace, "complete", trainer.TrainJobComplete, "", harness.Timeout)
		env.WaitForState(t, namespace, "late", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, harness.Timeout)
	}
	calls := func(since cluster.AuditPosition) (all []string) {
		for _, e := range env.Audit(t, since, cluster.AuditFilter{UserAgentPrefix: harness.ControllerAgent, Match: func(e cluster.AuditEvent) bool {
			return slices.Contains(namespaces, e.Namespace)
		}}) {
			all = append(all, e.Verb+" "+e.Resource+" "+e.Namespace+"/"+e.Name)
		}
		return all
	}
	harness.Eventually(t, harness.Timeout, func() string { // wait for cleanup to finish
		before := env.AuditPosition(t)
		harness.Consistently(t, 2*time.Second, func() string { return "" })
		if busy := calls(before); len(busy) > 0 {
			return fmt.Sprintf("the controller is still sending requests: %v", busy)
		}
		return ""
	})
	env.StopControllerForTest(t)
	before := env.AuditPosition(t)
	env.EnsureController(t)
	harness.Consistently(t, 3*time.Second, func() string { return "" })
	if after := calls(before); len(after) > 0 {
		t.Errorf("unexpected requests for finished TrainJobs: %v", after)
	}
}

// The cache still contains a finished TrainJob, but a new TrainJob with the same name now owns the PodGroup.
func TestStaleCacheDoesNotDeletePodGroup(t *testing.T) {
	installCRD(t, "coscheduling.yaml")
	env, namespace := setUpClusterWide(t)
	env.NewRuntime(t, namespace, gangRuntime(trainer.PodGroupPolicySource{Coscheduling: &trainer.CoschedulingPodGroupPolicySource{}}))
	env.NewTrainJob(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
	group := getPodGroup(t, "scheduling.x-k8s.io", "v1alpha1", namespace, "a")
	markJobSetCompleted(t, namespace, "a")
	env.WaitForRequest(t, 0, namespace, "delete", "podgroups", http.StatusOK)
	groups := env.Dynamic.Resource(group.GroupVersionKind().GroupVersion().WithResource("podgroups")).Namespace(namespace)

	var since cluster.AuditPosition
	env.WithStaleTrainJobs(t, func() {
		env.DeleteTrainJob(t, namespace, "a")
		group.SetOwnerReferences([]metav1.OwnerReference{trainjob.OwnerReference(env.NewTrainJob(t, namespace, "a"))})
		group.SetResourceVersion("")
		if _, err := groups.Create(t.Context(), group, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		since = env.AuditPosition(t)
	})

	harness.Eventually(t, harness.Timeout, func() string {
		filter := cluster.AuditFilter{UserAgentPrefix: harness.ControllerAgent, Resource: "podgroups", Verbs: []string{"list", "watch"}}
		if len(env.Audit(t, since, filter)) == 0 {
			return "the controller does not watch PodGroups yet"
		}
		return ""
	})
	harness.Consistently(t, 2*time.Second, func() string {
		if _, err := groups.Get(t.Context(), "a", metav1.GetOptions{}); err != nil {
			return fmt.Sprintf("failed to get the PodGroup of the newer TrainJob: %v", err)
		}
		return ""
	})
}

// installCRD installs a scheduler's CRD from testdata. It is safe to call from parallel tests.
func installCRD(t *testing.T, file string) {
	t.Helper()
	if err := env.Cluster.InstallCRDs(t.Context(), filepath.Join("testdata", file)); err != nil {
		t.Fatal(err)
	}
}
