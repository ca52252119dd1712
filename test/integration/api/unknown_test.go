package api

import (
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

// warnings collects API server warnings.
type warnings struct {
	mu       sync.Mutex
	messages []string
}

func (w *warnings) HandleWarningHeader(_ int, _, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages = append(w.messages, text)
}

func clientWithWarnings(t *testing.T) (dynamic.Interface, *warnings) {
	t.Helper()
	received := &warnings{}
	config := rest.CopyConfig(env.Config)
	config.WarningHandler = received
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return client, received
}

// Kubeflow Trainer accepts JobSet's alpha fields. The CRDs keep them, so that admission can warn that they are ignored.
func TestAlphaJobSetFields(t *testing.T) {
	t.Parallel()
	runtime := object(t, clusterRuntimes, baseRuntime, `spec: {template: {spec: {activeDeadlineSeconds: 60, scheduling: {}}}}`)
	options := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}, FieldValidation: metav1.FieldValidationStrict}
	created, err := env.Dynamic.Resource(clusterRuntimes).Create(t.Context(), runtime, options)
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"activeDeadlineSeconds", "scheduling"} {
		if _, stored, _ := unstructured.NestedFieldNoCopy(created.Object, "spec", "template", "spec", field); !stored {
			t.Errorf("%s was pruned", field)
		}
	}
}

// The API server prunes fields from earlier API versions before admission, and reports them as unknown fields.
func TestRemovedFields(t *testing.T) {
	t.Parallel()
	for _, field := range []string{"podTemplateOverrides", "podSpecOverrides", "labels", "annotations"} {
		t.Run(field, func(t *testing.T) {
			t.Parallel()
			client, received := clientWithWarnings(t)
			job := object(t, trainJobs, baseJob, `spec: {`+field+`: {a: b}}`)
			jobs := client.Resource(trainJobs).Namespace(namespace)
			dryRun := []string{metav1.DryRunAll}
			if _, err := jobs.Create(t.Context(), job, metav1.CreateOptions{DryRun: dryRun}); err != nil {
				t.Fatal(err)
			}
			if all := strings.Join(received.messages, "\n"); !strings.Contains(all, `unknown field "spec.`+field+`"`) {
				t.Errorf("expected an unknown field warning, got %q", all)
			}
			_, err := jobs.Create(t.Context(), job, metav1.CreateOptions{DryRun: dryRun, FieldValidation: metav1.FieldValidationStrict})
			if err == nil || !strings.Contains(err.Error(), `unknown field "spec.`+field+`"`) {
				t.Errorf("got error %v, want strict validation to reject the field", err)
			}
		})
	}
}

// The sample in KEP-3416 has numNodes under torch. The field belongs to mlPolicy.
func TestTorchNumNodesIsUnknown(t *testing.T) {
	t.Parallel()
	runtime := object(t, clusterRuntimes, baseRuntime, `spec: {mlPolicy: {torch: {numNodes: 4}}}`)
	options := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}, FieldValidation: metav1.FieldValidationStrict}
	_, err := env.Dynamic.Resource(clusterRuntimes).Create(t.Context(), runtime, options)
	if err == nil || !strings.Contains(err.Error(), `unknown field "spec.mlPolicy.torch.numNodes"`) {
		t.Errorf("got error %v, want an unknown field", err)
	}
}
