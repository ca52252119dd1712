package trainjob

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// LabelRestartAttempt is set by JobSet on Jobs and pods. Its value is the JobSet's restart count.
const LabelRestartAttempt = "jobset.sigs.k8s.io/restart-attempt"

// JobSetSuspended reports whether the JobSet's spec.suspend is true.
func JobSetSuspended(js *jobset.JobSet) bool {
	return ptr.Deref(js.Spec.Suspend, false)
}

// JobSetFinishedCondition returns the JobSet's Completed or Failed condition. It returns nil if the JobSet
// is nil or has not finished.
func JobSetFinishedCondition(js *jobset.JobSet) *metav1.Condition {
	if js == nil {
		return nil
	}
	for i := range js.Status.Conditions {
		c := &js.Status.Conditions[i]
		if c.Status == metav1.ConditionTrue && (c.Type == string(jobset.JobSetCompleted) || c.Type == string(jobset.JobSetFailed)) {
			return c
		}
	}
	return nil
}

// JobSetActive reports whether the JobSet exists, has not finished and is not being deleted.
// An active JobSet may be suspended.
func JobSetActive(js *jobset.JobSet) bool {
	return js != nil && js.DeletionTimestamp.IsZero() && JobSetFinishedCondition(js) == nil
}

// TrainerIndex returns the index of the replicated job with the trainer step label, or -1.
func TrainerIndex(js *jobset.JobSet) int {
	return slices.IndexFunc(js.Spec.ReplicatedJobs, func(rjob jobset.ReplicatedJob) bool {
		return rjob.Template.Labels[trainer.LabelAncestorStep] == trainer.StepTrainer
	})
}

// AnnotationElasticNodes holds the minimum and maximum node count of an elastic JobSet, as "min:max".
const AnnotationElasticNodes = "trainer.kubeflow.org/elastic-nodes"

// SetElasticBounds marks a JobSet as elastic.
func SetElasticBounds(js *jobset.JobSet, minNodes, maxNodes int32) {
	metav1.SetMetaDataAnnotation(&js.ObjectMeta, AnnotationElasticNodes, fmt.Sprintf("%d:%d", minNodes, maxNodes))
}

// ElasticBounds returns a JobSet's minimum and maximum node count. It returns false if the JobSet is
// nil or not elastic.
func ElasticBounds(js *jobset.JobSet) (minNodes, maxNodes int32, ok bool) {
	if js == nil || js.Annotations[AnnotationElasticNodes] == "" {
		return 0, 0, false
	}
	_, err := fmt.Sscanf(js.Annotations[AnnotationElasticNodes], "%d:%d", &minNodes, &maxNodes)
	return minNodes, maxNodes, err == nil
}

// IsTrainingJob reports whether a replicated job runs training pods. This is true for the trainer job and for the MPI
// launcher and workers, which Kubeflow Trainer identifies by name.
func IsTrainingJob(rjob *jobset.ReplicatedJob) bool {
	return rjob.Template.Labels[trainer.LabelAncestorStep] == trainer.StepTrainer || rjob.Name == "launcher" || rjob.Name == "node"
}

// TrainingJobs returns the names of the replicated jobs that run training pods.
func TrainingJobs(js *jobset.JobSet) map[string]bool {
	names := map[string]bool{}
	for i := range js.Spec.ReplicatedJobs {
		names[js.Spec.ReplicatedJobs[i].Name] = IsTrainingJob(&js.Spec.ReplicatedJobs[i])
	}
	return names
}

// RestartMessage describes the JobSet's latest restart, or returns "" if it has not restarted. The cause is taken from
// f if it triggered the restart, and otherwise from the JobSet's Restarting condition. f may be nil.
func RestartMessage(js *jobset.JobSet, f *trainer.Failure) string {
	if js == nil || js.Status.Restarts == 0 {
		return ""
	}
	message := fmt.Sprintf("Restarting after a failure (attempt %d)", js.Status.Restarts+1)
	if js.Status.Restarts > 1 {
		message = fmt.Sprintf("Restarting after %d failures (attempt %d)", js.Status.Restarts, js.Status.Restarts+1)
	}
	if f != nil && f.Attempt == js.Status.Restarts-1 {
		return message + ": " + DescribeFailure(f)
	}
	if c := meta.FindStatusCondition(js.Status.Conditions, string(jobset.JobSetRestarting)); c != nil && c.Status == metav1.ConditionTrue {
		return message + ": " + c.Message
	}
	return message
}
