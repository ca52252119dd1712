package trainjob

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestRuntimeKinds(t *testing.T) {
	for description, tc := range map[string]struct {
		ref      trainer.RuntimeRef
		external bool
	}{
		`ClusterTrainingRuntime "r"`:                 {},
		`TrainingRuntime "r" in namespace "default"`: {ref: trainer.RuntimeRef{Kind: new("TrainingRuntime")}},
		`Unknown "r"`:                     {ref: trainer.RuntimeRef{Kind: new("Unknown")}, external: true},
		`TrainingRuntime.example.com "r"`: {ref: trainer.RuntimeRef{Kind: new("TrainingRuntime"), APIGroup: new("example.com")}, external: true},
	} {
		job := newJob(func(job *trainer.TrainJob) { job.Spec.RuntimeRef = tc.ref })
		expectEqual(t, "description", description, DescribeRuntime(job, "r"))
		expectEqual(t, "UsesExternalRuntime() of "+description, tc.external, UsesExternalRuntime(job))
	}
	kinds := sets.New(schema.GroupKind{Group: "example.com", Kind: "B"}, schema.GroupKind{Group: "example.com", Kind: "A"})
	expectEqual(t, "supported kinds", "ClusterTrainingRuntime, TrainingRuntime, A.example.com, B.example.com", SupportedKinds(kinds))
}
