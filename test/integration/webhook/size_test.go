package webhook

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// A TrainJob whose status cannot be written would escape its deadline.
func TestPaddingIsRejected(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true), builders.Deadline(harness.OneDay))
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, "", harness.Timeout)
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)

	labels := map[string]string{}
	for i := range 3700 {
		labels[fmt.Sprintf("%s.example.com/%063d", strings.Repeat("a", 60), i)] = strings.Repeat("b", 63)
	}
	var finalizers []string
	for i := range 6000 {
		finalizers = append(finalizers, fmt.Sprint("example.com/f", i))
	}

	for field, metadata := range map[string]metav1.ObjectMeta{
		"labels":          {Labels: labels},
		"finalizers":      {Finalizers: finalizers},
		"annotations":     {Annotations: map[string]string{"a": strings.Repeat("\x01", 240_000)}},
		"ownerReferences": {OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "A", UID: "a", Name: strings.Repeat("a", 1200_000)}}},
		"managedFields": {ManagedFields: []metav1.ManagedFieldsEntry{{
			Manager: "a", Operation: metav1.ManagedFieldsOperationApply, APIVersion: trainer.SchemeGroupVersion.String(), FieldsType: "FieldsV1",
			FieldsV1: metav1.NewFieldsV1(`{"f:metadata":{"f:labels":{"f:` + strings.Repeat("a", 1200_000) + `":{}}}}`),
		}}},
	} {
		expectTooLarge := func(verb string, began time.Time, err error) {
			t.Helper()
			if !apierrors.IsRequestEntityTooLargeError(err) || !strings.Contains(err.Error(), "metadata."+field) {
				t.Errorf("%s with many %s: got error %.500v, want the size limit", verb, field, err)
			}
			t.Logf("%s with many %s took %v: %.300v", verb, field, time.Since(began).Round(time.Millisecond), err)
		}

		patch, err := json.Marshal(map[string]any{"metadata": metadata})
		harness.Must(t, err)
		began := time.Now()
		_, err = jobs.Patch(t.Context(), "a", types.MergePatchType, patch, metav1.PatchOptions{})
		expectTooLarge("patch", began, err)

		metadata.Name = "b"
		began = time.Now()
		_, err = jobs.Create(t.Context(), &trainer.TrainJob{ObjectMeta: metadata, Spec: job.Spec}, metav1.CreateOptions{})
		expectTooLarge("create", began, err)
	}

	env.ExceedDeadline(t, namespace, "a")
}

// Each manager that applies the scale subresource gets an entry in the TrainJob's managedFields.
func TestPaddingThroughScaleIsRejected(t *testing.T) {
	t.Parallel()
	namespace := newElasticJob(t, builders.Trainer(trainer.Trainer{NumNodes: new(int32(3))}))
	scale := []byte(`{"apiVersion":"autoscaling/v1","kind":"Scale","metadata":{"name":"a"},"spec":{"replicas":3}}`)
	jobs := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(namespace)

	for i := range 200 {
		_, err := jobs.Patch(t.Context(), "a", types.ApplyPatchType, scale, metav1.PatchOptions{FieldManager: fmt.Sprint("m", i)}, "scale")
		if apierrors.IsRequestEntityTooLargeError(err) {
			env.PatchTrainJob(t, namespace, "a", `{"metadata":{"managedFields":[{}]}}`)
			env.Kubectl(t, "scale", "trainjob", "a", "--replicas=2", "-n", namespace)
			return
		}
		harness.Must(t, err)
	}
	t.Errorf("the TrainJob has %d entries in managedFields, want an error", len(env.TrainJob(t, namespace, "a").ManagedFields))
}
