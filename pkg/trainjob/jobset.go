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

// JobSetSuspended is a JobSet's spec.suspend.
func JobSetSuspended(js *jobset.JobSet) bool {
	return ptr.Deref(js.Spec.Suspend, false)
}

// JobSetSuspensionDone says whether a JobSet has suspended all its Jobs. Resumed earlier, it
// would keep pods that were made from the old template.
func JobSetSuspensionDone(js *jobset.JobSet) bool {
	return meta.IsStatusConditionTrue(js.Status.Conditions, string(jobset.JobSetSuspended))
}

// JobSetEnd is the terminal condition of a JobSet, nil while it has none.
func JobSetEnd(js *jobset.JobSet) *metav1.Condition {
	if js == nil {
		return nil
	}
	for i := range js.Status.Conditions {
		c := &js.Status.Conditions[i]
		if c.Status != metav1.ConditionTrue {
			continue
		}
		if c.Type == string(jobset.JobSetCompleted) || c.Type == string(jobset.JobSetFailed) {
			return c
		}
	}
	return nil
}

// readyJob is the first of the mirrored jobs with a Job whose pods are all ready.
func readyJob(js *jobset.JobSet, jobs []trainer.JobStatus) (string, bool) {
	if js == nil || JobSetSuspended(js) {
		return "", false
	}
	for _, s := range jobs {
		if s.Ready > 0 {
			return s.Name, true
		}
	}
	return "", false
}

// RestartMessage says which attempt a JobSet is at, and why it was restarted as long as
// JobSet tells; "" before the first restart.
func RestartMessage(js *jobset.JobSet) string {
	if js == nil || js.Status.Restarts == 0 {
		return ""
	}
	message := fmt.Sprintf("attempt %d, after JobSet has restarted the job", js.Status.Restarts+1)
	if c := meta.FindStatusCondition(js.Status.Conditions, string(jobset.JobSetRestarting)); c != nil && c.Status == metav1.ConditionTrue {
		message += ": " + c.Message
	}
	return message
}

// AwaitsPods says whether a JobSet is to run and none of its jobs has all its pods ready.
func AwaitsPods(js *jobset.JobSet) bool {
	if js == nil || JobSetSuspended(js) || JobSetEnd(js) != nil || !js.DeletionTimestamp.IsZero() {
		return false
	}
	return !slices.ContainsFunc(js.Status.ReplicatedJobsStatus, func(s jobset.ReplicatedJobStatus) bool { return s.Ready > 0 })
}

// waitingMessage says what is waited for, what the scheduler says to that, at which attempt,
// and what is in the way.
func waitingMessage(js *jobset.JobSet, jobs []trainer.JobStatus, scheduler string, obstacle *trainer.Obstacle) string {
	message, hint := waitingFor(js, jobs)
	if scheduler != "" {
		message += "; the scheduler says: " + scheduler
	}
	if attempt := RestartMessage(js); attempt != "" {
		message += " (" + attempt + ")"
	}
	switch {
	case js != nil && isObstacle(obstacle) && (scheduler == "" || obstacle.Kind != trainer.ObstaclePod):
		return message + ": " + obstacle.Message
	case hint != "" && scheduler == "":
		return message + "; if that lasts, " + hint
	}
	return message
}

// waitingFor names the job, out of the mirrored ones, whose pods are waited for, and where
// to look if nothing is known to be in the way.
func waitingFor(js *jobset.JobSet, jobs []trainer.JobStatus) (message, hint string) {
	if js == nil {
		return "the JobSet is about to be created", ""
	}
	// A Job with pods that are not ready is what holds everything up. If there is
	// none, it is the first that has not begun.
	begun, waiting := "", ""
	for _, s := range jobs {
		switch {
		case begun == "" && s.Active > 0:
			begun = s.Name
		case waiting == "" && s.Active == 0 && s.Succeeded == 0 && s.Failed == 0:
			waiting = s.Name
		}
	}
	switch {
	case begun != "":
		return fmt.Sprintf("waiting for the pods of job %q to be ready", begun), "the events of its pods say why"
	case waiting != "":
		return fmt.Sprintf("waiting for job %q to start", waiting), fmt.Sprintf("the events of JobSet %q and of its Jobs say why", js.Name)
	}
	return "waiting for the JobSet to start its jobs", fmt.Sprintf("the events of JobSet %q say why", js.Name)
}
