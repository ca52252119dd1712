package trainjob

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Steps returns the replicated jobs that must complete before training can start, such as initializers. Training can depend
// on them directly or through other replicated jobs.
func Steps(js *jobset.JobSet) sets.Set[string] {
	steps := sets.New[string]()
	awaited := sets.New[string]()

	// A replicated job can depend only on earlier ones.
	for i := range slices.Backward(js.Spec.ReplicatedJobs) {
		rjob := &js.Spec.ReplicatedJobs[i]
		if IsTrainingJob(rjob) {
			steps.Delete(rjob.Name)
		} else if !awaited.Has(rjob.Name) {
			continue
		}

		for _, dependency := range rjob.DependsOn {
			awaited.Insert(dependency.Name)
			if dependency.Status == jobset.DependencyComplete {
				steps.Insert(dependency.Name)
			}
		}
	}

	return steps
}

// SkippedStep is a replicated job that a JobSet omits because it succeeded earlier.
type SkippedStep struct {
	Name     string
	Replicas int32
}

// SetSkippedSteps records the steps that a JobSet omits.
func SetSkippedSteps(js *jobset.JobSet, steps []SkippedStep) {
	var entries []string
	for _, step := range steps {
		entries = append(entries, fmt.Sprintf("%s=%d", step.Name, step.Replicas))
	}
	if len(entries) > 0 {
		metav1.SetMetaDataAnnotation(&js.ObjectMeta, trainer.AnnotationFinishedSteps, strings.Join(entries, ","))
	}
}

// SkippedSteps returns the steps that SetSkippedSteps has recorded.
func SkippedSteps(js *jobset.JobSet) []SkippedStep {
	var steps []SkippedStep
	for entry := range strings.SplitSeq(js.Annotations[trainer.AnnotationFinishedSteps], ",") {
		if name, replicas, found := strings.Cut(entry, "="); found {
			steps = append(steps, SkippedStep{Name: name, Replicas: parseCount(replicas)})
		}
	}

	return steps
}

// DeletesClaims reports whether the claims of a policy are deleted with their owner, which is the default.
func DeletesClaims(policy jobset.VolumeClaimPolicy) bool {
	return policy.RetentionPolicy == nil || ptr.Deref(policy.RetentionPolicy.WhenDeleted, "") != jobset.RetentionPolicyRetain
}
