package render

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/untrusted"
	"github.com/trainjob/controller/pkg/workerhook"
)

// FuzzRender checks that Render does not panic, does not modify its inputs, is deterministic, and
// returns only objects that the TrainJob owns in its namespace.
func FuzzRender(f *testing.F) {
	for _, name := range yamlFiles(f, defaultRuntimes) {
		f.Add(`{"trainer":{"numNodes":2,"resourcesPerNode":{"limits":{"nvidia.com/gpu":2}}}}`, toJSON(f, loadRuntime(f, trainJob(), name).Spec))
	}
	for seed := range uint64(20) {
		r := randomGenerator{rand.New(rand.NewPCG(seed, 1))}
		f.Add(toJSON(f, r.job().Spec), toJSON(f, r.runtime().Spec))
	}
	f.Fuzz(func(t *testing.T, jobSpec, runtimeSpec string) {
		job, runtime := trainJob(), torchRuntime()
		job.Spec, runtime.Spec = decodeOrSkip[trainer.TrainJobSpec](t, jobSpec), decodeOrSkip[trainer.TrainingRuntimeSpec](t, runtimeSpec)
		before := toJSON(t, []any{job, runtime})
		first, err := Render(job, runtime)
		second, secondErr := Render(job, runtime)
		if fmt.Sprint(err) != fmt.Sprint(secondErr) || toJSON(t, first) != toJSON(t, second) {
			t.Fatalf("Render() is not deterministic: %v, %v\n%s", err, secondErr, cmp.Diff(toJSON(t, first), toJSON(t, second)))
		}
		if err == nil {
			for _, object := range first.All() {
				o := object.(metav1.Object)
				if o.GetNamespace() != job.Namespace || !belongsTo(o, job) {
					t.Errorf("%T %s/%s with owners %v does not belong to the TrainJob", o, o.GetNamespace(), o.GetName(), o.GetOwnerReferences())
				}
			}
			mutateAllFields(first)
		}
		if after := toJSON(t, []any{job, runtime}); before != after {
			t.Errorf("an input was modified or shares memory with the output:\n%s", cmp.Diff(before, after))
		}
	})
}

// belongsTo reports whether an object has the name and the owner that Render gives to the objects of a TrainJob.
func belongsTo(o metav1.Object, job *trainer.TrainJob) bool {
	// A claim has the name that JobSet would give it, and no owner if the runtime retains it.
	if _, isClaim := o.(*corev1.PersistentVolumeClaim); isClaim {
		return strings.HasSuffix(o.GetName(), "-"+job.Name) && o.GetAnnotations()[trainer.AnnotationTrainJobUID] == string(job.UID)
	}
	// The TrainJobs of a namespace share the worker hook.
	if o.GetName() == workerhook.ConfigMapName() {
		return true
	}
	return metav1.IsControlledBy(o, job) && strings.HasPrefix(o.GetName(), job.Name)
}

// decodeOrSkip decodes a fuzz input, and skips the test if the input could never reach Render.
func decodeOrSkip[T any](t *testing.T, text string) (value T) {
	if untrusted.Unmarshal([]byte(text), &value) != nil {
		t.Skip()
	}
	return value
}
