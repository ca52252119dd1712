package kueue

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// setUpPreemption creates a namespace with quota for one TrainJob. The returned function checks that
// Kueue preempts a running TrainJob, and admits it again.
func setUpPreemption(t *testing.T) (namespace string, preempt func(name string)) {
	t.Helper()
	namespace = env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+namespace+`}, value: 2}`)
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))

	return namespace, func(name string) {
		t.Helper()
		createQueuedTrainJob(t, namespace, "urgent", harness.KueuePriority(namespace))
		waitForSuspended(t, namespace, name)
		waitForRunningInPool(t, namespace, "urgent", "spot", 2)
		completeTrainJob(t, namespace, "urgent")

		waitForRunningInPool(t, namespace, name, "spot", 2)
		if reasons := getWorkload(t, namespace, name).evictionReasons(); !slices.Equal(reasons, []string{"Preempted"}) {
			t.Errorf("got eviction reasons %v, want Preempted", reasons)
		}
	}
}

func annotate(t *testing.T, namespace, name string, length int) error {
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"padding":%q}}}`, strings.Repeat("x", length))
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

func TestPreemptionAtSizeLimit(t *testing.T) {
	t.Parallel()
	namespace, preempt := setUpPreemption(t)
	createQueuedTrainJob(t, namespace, "a", builders.Deadline(harness.OneDay), builders.Trainer(trainer.Trainer{Args: builders.LongArguments(15)}))
	waitForRunningInPool(t, namespace, "a", "spot", 2)

	// The error reports how much fits. Each update of the status can change that.
	sizeRegexp := regexp.MustCompile(`have (\d+) bytes of JSON, but the limit is (\d+)`)
	harness.Eventually(t, harness.Timeout, func() string {
		const tooLong = 250_000
		err := annotate(t, namespace, "a", tooLong)
		match := sizeRegexp.FindStringSubmatch(fmt.Sprint(err))
		if match == nil {
			t.Fatalf("got error %v, want the size limit", err)
		}

		size, _ := strconv.Atoi(match[1])
		limit, _ := strconv.Atoi(match[2])
		fits := tooLong - (size - limit)
		if err := annotate(t, namespace, "a", fits); err != nil {
			return err.Error()
		}
		if err := annotate(t, namespace, "a", fits+1); !apierrors.IsRequestEntityTooLargeError(err) {
			return fmt.Sprintf("got error %v for one more byte, want the size limit", err)
		}
		return ""
	})

	preempt("a")
	env.ExceedDeadline(t, namespace, "a")
	waitForWorkload(t, namespace, "a", "Finished")
}

// storeOversized creates suspended TrainJobs above the size limit, as a release without that limit has.
func storeOversized(t *testing.T, namespace string, options map[string]builders.TrainJobOption) {
	t.Helper()
	setSelector := func(selector string) {
		patch := fmt.Appendf(nil, `[{"op":"add","path":"/webhooks/0/namespaceSelector","value":%s}]`, selector)
		_, err := env.Core.AdmissionregistrationV1().MutatingWebhookConfigurations().
			Patch(context.Background(), harness.WebhookName, types.JSONPatchType, patch, metav1.PatchOptions{})
		harness.Must(t, err)
	}
	setSelector(`{"matchExpressions":[{"key":"kubernetes.io/metadata.name","operator":"NotIn","values":["` + namespace + `"]}]}`)
	defer setSelector("{}")

	for name, option := range options {
		createQueuedTrainJob(t, namespace, name, option, builders.Suspend(true), func(job *trainer.TrainJob) {
			job.Finalizers = []string{"example.com/hold"}
			// The garbage collector cannot resolve this kind, and so ignores the reference.
			job.OwnerReferences = []metav1.OwnerReference{{APIVersion: "example.com/v1", Kind: "A", UID: "a", Name: strings.Repeat("x", 1200_000)}}
		})
	}
}

func TestStoredTrainJobAboveSizeLimit(t *testing.T) {
	t.Parallel()
	namespace, preempt := setUpPreemption(t)
	setQuota := func(cpus int) {
		patch := fmt.Appendf(nil, `[{"op":"replace","path":"/spec/resourceGroups/0/flavors/0/resources/0/nominalQuota","value":%d}]`, cpus)
		_, err := env.Dynamic.Resource(harness.KueueResource("clusterqueues")).
			Patch(t.Context(), namespace, types.JSONPatchType, patch, metav1.PatchOptions{})
		harness.Must(t, err)
	}

	setQuota(0)
	storeOversized(t, namespace, map[string]builders.TrainJobOption{
		"queued":   harness.WithQueueName,
		"unqueued": func(job *trainer.TrainJob) { delete(job.Labels, trainer.LabelKueueQueueName) },
	})
	harness.Eventually(t, harness.Timeout, func() string {
		longer := len(env.TrainJob(t, namespace, "queued").Annotations["padding"]) + 1
		if err := annotate(t, namespace, "queued", longer); !apierrors.IsRequestEntityTooLargeError(err) {
			return fmt.Sprintf("got error %v, want the size limit", err)
		}
		return ""
	})

	// Each change has another manager, for which the API server adds an entry to managedFields.
	env.WaitForState(t, namespace, "unqueued", trainer.TrainJobSuspended, "", harness.Timeout)
	for i, state := range []trainer.TrainJobState{trainer.TrainJobRunning, trainer.TrainJobSuspended} {
		manager := fmt.Sprint("manager-", i)
		patch := fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, state == trainer.TrainJobSuspended)
		job, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).
			Patch(t.Context(), "unqueued", types.MergePatchType, patch, metav1.PatchOptions{FieldManager: manager})
		harness.Must(t, err)
		if slices.ContainsFunc(job.ManagedFields, func(entry metav1.ManagedFieldsEntry) bool { return entry.Manager == manager }) {
			t.Errorf("the TrainJob has grown by an entry for %s", manager)
		}
		env.WaitForState(t, namespace, "unqueued", state, "", 2*harness.Timeout)
	}

	setQuota(2)
	waitForRunningInPool(t, namespace, "queued", "spot", 2)
	preempt("queued")

	for _, name := range []string{"queued", "unqueued"} {
		env.DeleteTrainJob(t, namespace, name)
		env.PatchTrainJob(t, namespace, name, `{"metadata":{"finalizers":null}}`)
		env.WaitForDeleted(t, namespace, name)
	}
}
