package security

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sort"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// TestUnlistableRunbook stores TrainJobs that break every list, installs the admission policy too late, and follows the runbook.
func TestUnlistableRunbook(t *testing.T) {
	const alert = "TrainJobInformerFailing"
	runbook := harness.Guide(t, "troubleshooting/alerts.md")
	i := slices.IndexFunc(runbook, func(section harness.Section) bool { return section.Heading == alert })
	if i < 0 || len(runbook[i].Blocks) != 2 {
		t.Fatalf("got sections %+v, want %s with the commands that find and delete an object", runbook, alert)
	}
	find, remove := runbook[i].Blocks[0], runbook[i].Blocks[1]

	startController(t)
	neighbor := newTestTenant(t)
	namespace := env.CreateNamespace(t)
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	nest := func(job *trainer.TrainJob) {
		job.ManagedFields = append(job.ManagedFields, harness.NestedManagedFields(trainer.SchemeGroupVersion.String(), harness.UnlistableDepth))
	}

	// The runbook must not be misled by braces and quotes in strings.
	innocent := env.NewTrainJob(t, namespace, "innocent", func(job *trainer.TrainJob) {
		job.Annotations = map[string]string{"name": `\"` + strings.Repeat("{", 200) + `\`}
	})
	for name, finalizers := range map[string][]string{"held": {"example.com/hold"}, "plain": nil} {
		env.NewTrainJob(t, namespace, name, nest, func(job *trainer.TrainJob) { job.Finalizers = finalizers })
	}
	if _, err := jobs.List(t.Context(), metav1.ListOptions{}); err == nil {
		t.Fatal("TrainJobs can still be listed, so the test does not reproduce the failure")
	}

	policy := harness.ArtifactPath("admission-policy", "managed-fields.yaml")
	env.Kubectl(t, "apply", "-f", policy)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-f", policy); err != nil {
			t.Errorf("failed to delete the admission policy: %v\n%s", err, out)
		}
	})
	probe := builders.TrainJob("probe", nest)
	probe.ObjectMeta = metav1.ObjectMeta{Name: probe.Name, ManagedFields: probe.ManagedFields}
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := jobs.Create(t.Context(), probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}); !apierrors.IsInvalid(err) {
			return fmt.Sprintf("got error %v, want a rejection by the policy", err)
		}
		return ""
	})

	shell := env.NewShell(t)

	want := fmt.Sprintf("\"name\":\"held\"\n\"namespace\":%[1]q\n\"name\":\"plain\"\n\"namespace\":%[1]q\n", namespace)
	if got := shell.Run(t, find); got != want {
		t.Fatalf("the runbook found:\n%s\nwant:\n%s", got, want)
	}
	for _, name := range []string{"held", "plain"} {
		shell.Run(t, strings.NewReplacer("NAMESPACE", namespace, "NAME", name).Replace(remove))
		env.WaitForDeleted(t, namespace, name)
	}

	neighbor.start(t)
	env.DeleteTrainJob(t, namespace, innocent.Name)
}

// padToLimit makes a TrainJob as large as etcd allows, so that nothing can be added to its status.
func padToLimit(t *testing.T, namespace string) {
	t.Helper()
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)

	// The search ends with the largest size that was stored. Without managedFields, the API server has nothing to drop.
	const (
		defaultLimit = 1536 << 10
		searchRange  = 8 << 10
		patch        = `{"metadata":{"managedFields":[{}],"ownerReferences":[{"apiVersion":"example.com/v1","kind":"A","uid":"a","name":%q}]}}`
	)
	extra := sort.Search(searchRange, func(extra int) bool {
		padding := strings.Repeat("x", defaultLimit-searchRange+extra)
		_, err := jobs.Patch(t.Context(), name, types.MergePatchType, fmt.Appendf(nil, patch, padding), metav1.PatchOptions{})
		if err != nil && !strings.Contains(err.Error(), "request is too large") {
			t.Fatal(err)
		}
		return err != nil
	})
	if extra == 0 || extra == searchRange {
		t.Fatal("failed to find etcd's size limit")
	}
}

func TestSuspendPaddedTrainJobAfterDeadline(t *testing.T) {
	startController(t)
	namespace := newTestTenant(t).namespace
	job := env.NewTrainJob(t, namespace, name, builders.Deadline(harness.OneDay))
	t.Cleanup(func() { harness.Must(t, env.ClearNamespace(context.Background(), namespace)) })
	env.WaitForJobSet(t, job, false)
	env.WaitForState(t, namespace, name, trainer.TrainJobPending, trainer.ReasonWaitingForPods, waitTimeout)

	padToLimit(t, namespace)
	env.ExpireDeadline(t, namespace, name)
	harness.Eventually(t, waitTimeout, func() string {
		log, err := os.ReadFile(env.LogFile())
		harness.Must(t, err)
		if !strings.Contains(string(log), "failed to update TrainJob status: etcdserver: request is too large") {
			return "the controller has not tried to enforce the deadline"
		}
		return ""
	})

	env.PatchTrainJob(t, namespace, name, harness.SuspendPatch)
	env.WaitForJobSet(t, job, true)
}
