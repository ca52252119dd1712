package trainjob

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// IncludesTraining reports whether the given finished jobs include training, and a later step such
// as an upload waits for it.
func IncludesTraining(js *jobset.JobSet, finished []string) bool {
	roles := Roles(js)
	awaited := AwaitedJobs(js)

	return slices.ContainsFunc(finished, func(name string) bool { return roles[name] == RoleTraining && awaited.Has(name) })
}

// MessageTrainingFinished starts the status message of a TrainJob that is in a later step, or that
// has exceeded its deadline there.
const MessageTrainingFinished = "Training has finished"

// IsTrainingConfirmed reports whether a status shows for certain that training has finished, in a
// TrainJob in which a step such as an upload follows it. spec is that of the JobSet or of the runtime.
func IsTrainingConfirmed(status *trainer.TrainJobStatus, spec *jobset.JobSetSpec) bool {
	var finished []string
	if status.FinishedSteps != nil {
		finished = status.FinishedSteps.ReplicatedJobs
	} else if !HasBackoffLimit(status) {
		// The controller records no steps. A Job also succeeds if an interrupted pod exits with
		// code 0, which is a failure.
		for _, s := range status.JobsStatus {
			hasFailure := status.LastFailure != nil && status.LastFailure.ReplicatedJob == s.Name
			if s.Succeeded > 0 && s.Active+s.Failed == 0 && !hasFailure {
				finished = append(finished, s.Name)
			}
		}
	}

	return IncludesTraining(&jobset.JobSet{Spec: *spec}, finished)
}

// AnnotationTrainingFinished is "true" on a JobSet that omits training.
const AnnotationTrainingFinished = "trainer.kubeflow.org/training-finished"

// OmitsTraining reports whether a JobSet has no ranks because training finished in an earlier attempt.
func OmitsTraining(js *jobset.JobSet) bool {
	return js.Annotations[AnnotationTrainingFinished] == "true"
}

// The API's limits for the digests in status.finishedSteps.
const (
	maxClaimsDigest   = 64
	maxSnapshotDigest = 128
)

// NewFinishedSteps returns the status.finishedSteps for steps that are valid for a JobSet, or nil
// if there are none.
func NewFinishedSteps(js *jobset.JobSet, names []string) *trainer.FinishedSteps {
	if len(names) == 0 {
		return nil
	}

	return &trainer.FinishedSteps{
		ReplicatedJobs: names[:min(len(names), trainer.MaxFinishedSteps)],
		ClaimsDigest:   textutil.Truncate(js.Annotations[trainer.AnnotationClaimsDigest], maxClaimsDigest),
		SnapshotDigest: textutil.Truncate(js.Annotations[trainer.AnnotationSnapshotDigest], maxSnapshotDigest),
	}
}

// RecordedSteps returns the steps in status.finishedSteps that are valid for a JobSet, given the
// digests in its annotations.
func RecordedSteps(status *trainer.TrainJobStatus, js *jobset.JobSet) []string {
	record := status.FinishedSteps
	if record == nil || record.ClaimsDigest != js.Annotations[trainer.AnnotationClaimsDigest] {
		return nil // A new claim has neither the downloads nor the model.
	}

	// Finished training survives a new snapshot, so that a user can fix a broken upload.
	isTrained := OmitsTraining(js) || IncludesTraining(js, record.ReplicatedJobs)
	if !isTrained && record.SnapshotDigest != js.Annotations[trainer.AnnotationSnapshotDigest] {
		return nil // The new runtime may download something else.
	}

	return slices.Clone(record.ReplicatedJobs)
}

// SkippedStep is a replicated job that a JobSet omits because it succeeded earlier, or because training did.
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
		metav1.SetMetaDataAnnotation(&js.ObjectMeta, trainer.AnnotationSkippedSteps, strings.Join(entries, ","))
	}
}

// SkippedSteps returns the steps that SetSkippedSteps has recorded.
func SkippedSteps(js *jobset.JobSet) []SkippedStep {
	var steps []SkippedStep
	for entry := range strings.SplitSeq(js.Annotations[trainer.AnnotationSkippedSteps], ",") {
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
