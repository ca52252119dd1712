package harness

import (
	"context"
	"encoding/json"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// KueueManager is the manager name that Kueue uses in spec.runtimePatches.
const KueueManager = "kueue.x-k8s.io/manager"

// KueueQueue is the name of the LocalQueue that the tests submit TrainJobs to.
const KueueQueue = "queue"

// KueueResource returns the GroupVersionResource of a Kueue resource, such as "workloads".
func KueueResource(plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "kueue.x-k8s.io", Version: "v1beta2", Resource: plural}
}

// CreateKueueObject creates a Kueue object from YAML and deletes it when the test ends.
func (e *Env) CreateKueueObject(t *testing.T, plural, namespace, text string) {
	t.Helper()
	var object unstructured.Unstructured
	if err := yaml.Unmarshal([]byte(text), &object.Object); err != nil {
		t.Fatal(err)
	}
	object.SetAPIVersion(KueueResource(plural).GroupVersion().String())
	api := e.Dynamic.Resource(KueueResource(plural)).Namespace(namespace)
	if _, err := api.Create(t.Context(), &object, metav1.CreateOptions{}); err != nil {
		t.Fatalf("failed to create %s %s: %v", object.GetKind(), object.GetName(), err)
	}
	t.Cleanup(func() {
		if err := api.Delete(context.Background(), object.GetName(), metav1.DeleteOptions{}); err != nil {
			t.Errorf("failed to delete %s %s: %v", object.GetKind(), object.GetName(), err)
		}
	})
}

// WithQueueName sets a TrainJob's queue-name label to KueueQueue.
func WithQueueName(job *trainer.TrainJob) {
	metav1.SetMetaDataLabel(&job.ObjectMeta, "kueue.x-k8s.io/queue-name", KueueQueue)
}

// KueuePriority sets a TrainJob's WorkloadPriorityClass.
func KueuePriority(class string) builders.TrainJobOption {
	return func(job *trainer.TrainJob) {
		metav1.SetMetaDataLabel(&job.ObjectMeta, "kueue.x-k8s.io/priority-class", class)
	}
}

// CreateQueuedTrainJob creates a Kueue-managed TrainJob that references RuntimeName. It retries because Kueue's webhook
// rejects the TrainJob until Kueue has observed the runtime.
func (e *Env) CreateQueuedTrainJob(t *testing.T, namespace, name string, opts ...builders.TrainJobOption) {
	t.Helper()
	opts = append([]builders.TrainJobOption{builders.Runtime(trainer.TrainingRuntimeKind, RuntimeName), WithQueueName}, opts...)
	job := builders.TrainJob(name, opts...)
	job.Namespace = namespace
	Eventually(t, Timeout, func() string {
		_, err := e.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
		if err != nil {
			return err.Error()
		}
		return ""
	})
}

// kueueSpec mirrors TrainJobSpec in Kubeflow Trainer v2.2, which Kueue uses to read and write TrainJobs.
// It has no ttlSecondsAfterFinished. The nested types are the same as in this project's API.
type kueueSpec struct {
	RuntimeRef            trainer.RuntimeRef     `json:"runtimeRef,omitzero"`
	Initializer           *trainer.Initializer   `json:"initializer,omitempty"`
	Trainer               *trainer.Trainer       `json:"trainer,omitempty"`
	RuntimePatches        []trainer.RuntimePatch `json:"runtimePatches,omitempty"`
	Suspend               *bool                  `json:"suspend,omitempty"`
	ActiveDeadlineSeconds *int64                 `json:"activeDeadlineSeconds,omitempty"`
	ManagedBy             *string                `json:"managedBy,omitempty"`
}

// roundTripKueueSpec round-trips a spec through Kueue's types, which drops unknown and empty fields and
// canonicalizes quantities.
func roundTripKueueSpec(spec map[string]any) (map[string]any, error) {
	var typed kueueSpec
	if err := convertViaJSON(spec, &typed); err != nil {
		return nil, err
	}

	// Unlike this project's types, Kueue's omit these lists if they are empty.
	if overrides := typed.Trainer; overrides != nil {
		overrides.Command = append([]string(nil), overrides.Command...)
		overrides.Args = append([]string(nil), overrides.Args...)
	}

	written := map[string]any{}
	return written, convertViaJSON(typed, &written)
}

func convertViaJSON(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return utiljson.Unmarshal(data, to) // decodes integers as int64
}

// UpdateAsKueue updates a TrainJob the way Kueue does: with a full update that drops fields unknown to Kueue.
func (e *Env) UpdateAsKueue(t *testing.T, namespace, name string, change func(spec map[string]any)) {
	t.Helper()
	jobs := e.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(namespace)
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		job, err := jobs.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		spec := job.Object["spec"].(map[string]any)
		change(spec)
		if job.Object["spec"], err = roundTripKueueSpec(spec); err != nil {
			return err
		}
		_, err = jobs.Update(t.Context(), job, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// KueueAdmissionPatches returns the spec.runtimePatches that Kueue sets when it admits a TrainJob.
func KueueAdmissionPatches() []any {
	pod := map[string]any{
		"metadata": map[string]any{
			"labels":      map[string]any{"kueue.x-k8s.io/podset": "node"},
			"annotations": map[string]any{"kueue.x-k8s.io/workload": "trainjob-a"},
		},
		"spec": map[string]any{
			"nodeSelector": map[string]any{corev1.LabelOSStable: "linux"},
			"tolerations":  []any{map[string]any{"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}},
		},
	}
	job := map[string]any{"name": "node", "template": map[string]any{"spec": map[string]any{"template": pod}}}
	return []any{map[string]any{"manager": KueueManager, "trainingRuntimeSpec": map[string]any{
		"template": map[string]any{"spec": map[string]any{"replicatedJobs": []any{job}}},
	}}}
}
