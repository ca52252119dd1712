package controller

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Garbage collection is asynchronous, so a recreated TrainJob can encounter objects that still belong to the
// deleted TrainJob with the same name.
func TestNameReuse(t *testing.T) {
	t.Parallel()
	names, rounds := harness.ShortOrLong(2, 4), harness.ShortOrLong(12, 50)
	for n := range names {
		t.Run(fmt.Sprintf("name %d", n), func(t *testing.T) {
			t.Parallel()
			env, namespace := setUpEnv(t)
			seen := map[types.UID]bool{}
			for range rounds {
				job := env.NewTrainJob(t, namespace, "a")
				cm := env.WaitForSnapshot(t, job)
				if seen[cm.UID] {
					t.Fatalf("ConfigMap %s was reused for a second TrainJob", cm.UID)
				}
				seen[cm.UID] = true
				env.DeleteTrainJob(t, namespace, "a")
			}
			last := env.NewTrainJob(t, namespace, "a")
			env.WaitForSnapshot(t, last)
			env.WaitForJobSet(t, last, false)
			env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
		})
	}
}

func TestForeignConfigMapConflict(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*corev1.ConfigMap){
		"no owner": func(*corev1.ConfigMap) {},
		"no owner with the TrainJob name label": func(cm *corev1.ConfigMap) {
			cm.Labels = map[string]string{trainer.LabelTrainJobName: "a"}
		},
		"owner of another kind": func(cm *corev1.ConfigMap) {
			cm.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Namespace", Name: "default",
				UID: getDefaultNamespace(t).UID, Controller: new(true)}}
		},
		"owner with the same name in another API group": func(cm *corev1.ConfigMap) {
			cm.OwnerReferences = []metav1.OwnerReference{{APIVersion: "example.com/v1", Kind: "TrainJob", Name: "a", UID: "1", Controller: new(true)}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, namespace := setUpEnv(t)
			foreign := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "a-runtime-snapshot"}, Data: map[string]string{"mine": "yes"}}
			change(foreign)
			maps := env.Core.CoreV1().ConfigMaps(namespace)
			foreign, err := maps.Create(t.Context(), foreign, metav1.CreateOptions{})
			if err != nil {
				t.Fatal(err)
			}
			job := env.NewTrainJob(t, namespace, "a")
			pending := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonSnapshotConflict, harness.Timeout)
			if !strings.Contains(pending.Status.Message, foreign.Name) {
				t.Errorf("the message does not mention the ConfigMap: %s", pending.Status.Message)
			}
			env.WaitForEvent(t, namespace, "a", "Warning/SnapshotConflict")
			before := env.AuditPosition(t)
			harness.Consistently(t, quietPeriod, func() string {
				if reason := env.TrainJob(t, namespace, "a").Status.Reason; reason != trainer.ReasonSnapshotConflict {
					return "got reason " + reason + ", want SnapshotConflict"
				}
				if now := env.GetSnapshot(t, namespace, "a"); now == nil || now.ResourceVersion != foreign.ResourceVersion {
					return "the conflicting ConfigMap was unexpectedly modified"
				}
				if env.GetJobSet(t, namespace, "a") != nil {
					return "unexpected JobSet for a TrainJob without a snapshot"
				}
				return ""
			})
			if writes := env.Writes(t, before, namespace); len(writes) > 3 {
				t.Errorf("got %d write requests during the snapshot conflict, want at most 3:\n%s", len(writes), formatRequests(writes))
			}
			deleteConfigMap(t, namespace, foreign.Name)
			env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, time.Minute)
			env.WaitForSnapshot(t, job)
		})
	}
}

func getDefaultNamespace(t *testing.T) *corev1.Namespace {
	t.Helper()
	ns, err := env.Core.CoreV1().Namespaces().Get(context.Background(), "default", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return ns
}

func TestJobSetConflict(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	unowned := builders.JobSet(newTrainJob(ns, "a"))
	unowned.OwnerReferences, unowned.Spec = nil, builders.TorchSpec().Template.Spec
	unowned, err := jobSets(ns).Create(t.Context(), unowned, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	markJobSetCompleted(t, ns, "a")
	version := env.GetJobSet(t, ns, "a").ResourceVersion
	env.Create(t, newTrainJob(ns, "a"))
	job := env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonJobSetConflict, defaultTimeout)
	expectMessage(t, job, `JobSet "a"`)
	if len(job.Status.JobsStatus) > 0 {
		t.Errorf("jobsStatus was copied from a JobSet that the TrainJob does not own: %v", job.Status.JobsStatus)
	}
	setSuspend(t, ns, "a", true)
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", defaultTimeout)
	setSuspend(t, ns, "a", false)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonJobSetConflict, defaultTimeout)
	current, err := jobSets(ns).Get(t.Context(), "a", metav1.GetOptions{})
	if err != nil || current.ResourceVersion != version {
		t.Errorf("a JobSet that the TrainJob does not own was modified: %v (error: %v)", current, err)
	}
	deleteJobSet(t, ns, "a")
	waitForJobSet(t, ns, "a", unowned.UID, time.Minute)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
}
