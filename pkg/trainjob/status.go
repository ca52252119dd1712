package trainjob

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// maxStatusMessage is the API's limit for status.message and condition messages, in bytes.
const maxStatusMessage = 32768

// Observed holds the observed state that Next uses to compute the status. The zero value means that the
// TrainJob has no JobSet, no pods and no errors.
type Observed struct {
	// JobSet is the JobSet that the TrainJob controls, or nil.
	JobSet *jobset.JobSet
	// Pods summarizes the JobSet's pods.
	Pods PodSummary
	// Blocked is the error that prevents the TrainJob from running, or nil.
	Blocked *ReasonError
	// Failure marks the TrainJob as Failed, unless its JobSet has already finished.
	Failure *ReasonError
	// Snapshot is the new status.runtimeSnapshot. If nil, the field is unchanged.
	Snapshot *trainer.RuntimeSnapshotReference
	// RunPolicy provides default limits when the first snapshot is recorded.
	RunPolicy *trainer.RunPolicy
	// Nodes is the new status.nodes. If nil, the field is unchanged.
	Nodes *int32
	// GPUsPerNode is the new status.gpusPerNode. If nil, the field is unchanged.
	GPUsPerNode *int32
	// ClaimTemplates is the new status.claimTemplates. If nil, the field is unchanged.
	ClaimTemplates []trainer.ClaimTemplateStatus
	// Elastic is the new status.elastic. If nil, the field is unchanged.
	Elastic *trainer.ElasticStatus
}

// PodSummary holds the pod information needed to compute a TrainJob's status.
type PodSummary struct {
	// Ready counts the current attempt's ready pods by replicated job.
	Ready map[string]int32
	// Succeeded counts the current attempt's succeeded pods by replicated job.
	Succeeded map[string]int32
	// Active contains the replicated jobs that have a non-terminated pod from any attempt.
	Active sets.Set[string]
	// BlockedBy describes what prevents the pods from starting or from reaching each other, or nil.
	BlockedBy *trainer.Blocker
	// Unschedulable is the reason the scheduler cannot schedule the PodGroup, or "".
	Unschedulable string
	// Preflight is the most severe result of the latest preflight run. If nil, the field is unchanged.
	Preflight *trainer.PreflightStatus
	// Failures are the candidates for status.lastFailure.
	Failures []*trainer.Failure
	// Start is when the training Jobs were last created or resumed. Any pod created before this time has been replaced.
	Start time.Time
}

// Next returns the status that the TrainJob should have at the given time. If the TrainJob has finished, only
// jobsStatus is updated. If another controller marked it as finished, the status is returned unchanged.
func Next(job *trainer.TrainJob, observed Observed, now time.Time) *trainer.TrainJobStatus {
	next := job.Status.DeepCopy()
	if HasForeignStatus(job) && IsFinished(job) {
		return next
	}
	if UsesExternalRuntime(job) {
		observed.JobSet = nil // Any JobSet, and jobsStatus, belong to the runtime's controller.
	} else {
		next.JobsStatus = jobsStatus(job.Status.JobsStatus, observed)
	}
	if terminal := terminalCondition(job); terminal != nil {
		if next.State != trainer.TrainJobState(terminal.Type) {
			// Another client has modified or cleared status.state.
			next.State, next.Reason, next.Message = trainer.TrainJobState(terminal.Type), terminal.Reason, terminal.Message
		}
		return next
	}

	timestamp := metav1.NewTime(now).Rfc3339Copy()
	next.Lifecycle = new(Limits(WithRunPolicy(job, observed.RunPolicy)))
	next.RuntimeSnapshot = cmp.Or(observed.Snapshot, next.RuntimeSnapshot)
	next.Nodes = cmp.Or(observed.Nodes, next.Nodes)
	next.GPUsPerNode = ptr.Deref(observed.GPUsPerNode, next.GPUsPerNode)
	if observed.ClaimTemplates != nil {
		next.ClaimTemplates = observed.ClaimTemplates
	}
	next.Elastic = cmp.Or(observed.Elastic, next.Elastic)
	next.Preflight = cmp.Or(observed.Pods.Preflight, next.Preflight)
	if next.StartTime == nil && hasStarted(job, observed) {
		next.StartTime = &timestamp
	}
	if IsDelegated(job) && observed.Failure == nil {
		return next
	}
	if js := observed.JobSet; js != nil {
		next.Restarts = max(next.Restarts, js.Status.Restarts)
		next.LastFailure = rootCause(next, js, observed.Pods.Failures)
	}
	if !IsSameAttempt(&job.Status, observed) {
		next.Attempt, next.Stall = nil, nil
	}

	state, reason, message := nextState(job, observed, next)
	if next.State != state || next.LastTransitionTime == nil {
		next.LastTransitionTime = &timestamp
	}
	next.State, next.Reason, next.Message = state, reason, Truncate(message, maxStatusMessage)
	next.BlockedBy = nextBlockedBy(job, observed, next)
	next.Attempt = nextAttempt(observed, next, timestamp)
	if (state != trainer.TrainJobPending && state != trainer.TrainJobRunning) || (job.Status.Attempt != nil && next.Attempt == nil) {
		next.Stall = nil
	}
	next.TimeSpent = NextTimeSpent(job, next, now)
	setConditions(next, timestamp)
	if state == trainer.TrainJobRunning && next.FirstRunningTime == nil {
		next.FirstRunningTime = &timestamp
	}
	if state == trainer.TrainJobComplete || state == trainer.TrainJobFailed {
		next.CompletionTime = &timestamp
	} else {
		next.ResumeTime = resumeTime(job, timestamp)
	}
	return next
}

// hasStarted reports whether the JobSet is unsuspended or, for an external runtime, whether its
// controller may run the TrainJob.
func hasStarted(job *trainer.TrainJob, observed Observed) bool {
	if UsesExternalRuntime(job) {
		return IsDelegated(job) || (observed.Failure == nil && observed.Blocked == nil && !IsSuspended(job))
	}
	return observed.JobSet != nil && !JobSetSuspended(observed.JobSet)
}

// nextState selects the state of an unfinished TrainJob. The first matching rule applies.
func nextState(job *trainer.TrainJob, observed Observed, next *trainer.TrainJobStatus) (_ trainer.TrainJobState, reason, message string) {
	end, failure := JobSetFinishedCondition(observed.JobSet), CurrentFailure(next, observed.JobSet)
	switch {
	case end != nil && end.Type == string(jobset.JobSetCompleted) && IsInterruption(failure):
		return trainer.TrainJobFailed, trainer.ReasonPodDisrupted, appendCause("Training was interrupted, but the JobSet completed "+
			"before it could be restarted. To trigger a restart, the training code must exit with a non-zero code on SIGTERM", failure)
	case end != nil && end.Type == string(jobset.JobSetCompleted):
		return trainer.TrainJobComplete, end.Reason, end.Message
	case isPreflightFailure(observed.JobSet, next.Preflight), isElasticWithFatalPreflightResult(next):
		return trainer.TrainJobFailed, next.Preflight.Reason, preflightMessage(next.Preflight)
	case end != nil && next.Stall != nil && next.Stall.DeadlineExceeded:
		return trainer.TrainJobFailed, trainer.ReasonProgressDeadlineExceeded, appendCause(fmt.Sprintf(
			"Training was stalled for more than %.0f seconds (progressDeadlineSeconds), and the runtime's failure policy does not allow more restarts",
			ProgressDeadline(job).Seconds()), failure)
	case end != nil:
		return trainer.TrainJobFailed, end.Reason, appendCause(end.Message, failure)
	case observed.Failure != nil && observed.Failure.Reason == trainer.ReasonProgressDeadlineExceeded:
		return trainer.TrainJobFailed, observed.Failure.Reason, appendCause(observed.Failure.Message, next.LastFailure)
	case observed.Failure != nil:
		return trainer.TrainJobFailed, observed.Failure.Reason, observed.Failure.Message
	case exceedsRescheduleLimit(next.Preflight):
		return trainer.TrainJobFailed, next.Preflight.Reason,
			fmt.Sprintf("The TrainJob exceeded the limit of %d reschedules. %s", MaxReschedules, preflightMessage(next.Preflight))
	case IsSuspended(job):
		return trainer.TrainJobSuspended, trainer.ReasonSuspended, suspendedMessage(job, observed)
	}
	if message, running := runningMessage(observed, next); running {
		if o := observed.Pods.BlockedBy; o != nil && o.Kind == trainer.BlockerKindService {
			message += ". " + o.Message
		}
		return trainer.TrainJobRunning, trainer.ReasonPodsReady, message
	}
	switch {
	case observed.Blocked != nil:
		return trainer.TrainJobPending, observed.Blocked.Reason, observed.Blocked.Message
	case UsesExternalRuntime(job):
		return trainer.TrainJobPending, trainer.ReasonExternalRuntime,
			fmt.Sprintf("Waiting for the external controller for %s to update the status. If this persists, check that the controller is running.",
				RuntimeKind(job))
	}
	return trainer.TrainJobPending, trainer.ReasonWaitingForPods, waitingMessage(observed, next)
}

// runningMessage returns the status message and whether the TrainJob is Running. Once training has started, all
// replicated jobs that run training pods must be ready. Before that, one ready Job is sufficient.
func runningMessage(observed Observed, next *trainer.TrainJobStatus) (message string, running bool) {
	js := observed.JobSet
	if js == nil || JobSetSuspended(js) {
		return "", false
	}
	statuses := make(map[string]trainer.JobStatus, len(next.JobsStatus))
	for _, s := range next.JobsStatus {
		statuses[s.Name] = s
	}
	trainingStarted, allReady := false, true
	for i := range js.Spec.ReplicatedJobs {
		rjob := &js.Spec.ReplicatedJobs[i]
		if !IsTrainingJob(rjob) {
			continue
		}
		s := statuses[rjob.Name]
		ready, succeeded := observed.Pods.Ready[rjob.Name], observed.Pods.Succeeded[rjob.Name]
		trainingStarted = trainingStarted || s.Active+s.Ready+s.Succeeded+s.Failed+succeeded > 0
		switch elastic := next.Elastic; {
		case s.Ready+s.Succeeded >= max(rjob.Replicas, 1):
		case elastic != nil && (ready >= elastic.MinNodes || succeeded > 0):
			// Elastic training is complete once any rank succeeds, and the Job controller deletes the remaining pods.
			message = fmt.Sprintf("At least %d training nodes are ready", elastic.MinNodes)
		case (succeeded > 0 || next.State == trainer.TrainJobRunning || next.Attempt != nil) &&
			ready+succeeded >= rjob.Replicas*ptr.Deref(rjob.Template.Spec.Parallelism, 1):
			// A Job briefly counts an exiting pod as neither ready nor succeeded, so only the pod counts determine when
			// the TrainJob leaves the Running state. They are also used to detect recovery from a stall, even if the
			// JobSet status is stale.
		default:
			allReady = false
		}
	}
	if trainingStarted {
		return cmp.Or(message, "All training pods are ready"), allReady
	}
	for _, s := range next.JobsStatus {
		if s.Ready > 0 {
			return fmt.Sprintf("The pods of replicated job %q are ready", s.Name), true
		}
	}
	return "", false
}

// waitingMessage returns the WaitingForPods message. It includes the unready replicated job, the attempt and the cause.
func waitingMessage(observed Observed, next *trainer.TrainJobStatus) string {
	js, jobs := observed.JobSet, next.JobsStatus
	switch {
	case (js == nil || JobSetSuspended(js)) && observed.Pods.Active.Len() > 0:
		return "Waiting for the previous pods to terminate"
	case js == nil:
		return "Waiting for the JobSet to be created"
	}
	message, f := "Waiting for the JobSet to create its Jobs", CurrentFailure(next, js)
	if i := slices.IndexFunc(jobs, func(s trainer.JobStatus) bool { return s.Active > s.Ready }); i >= 0 {
		message = fmt.Sprintf("Waiting for the pods of replicated job %q to become ready", jobs[i].Name)
	} else if f != nil || next.Attempt != nil { // JobSet reports the same counts for a Job without pods and an unstarted Job.
		message = "Waiting for the pods to be replaced"
	} else if i := slices.IndexFunc(jobs, func(s trainer.JobStatus) bool { return s.Active+s.Succeeded+s.Failed == 0 }); i >= 0 {
		message = fmt.Sprintf("Waiting for replicated job %q to start", jobs[i].Name)
	}
	if f != nil {
		message = fmt.Sprintf("Recovering from a failure in attempt %d: %s. %s", f.Attempt+1, DescribeFailure(f), message)
	} else if restart := RestartMessage(js, next.LastFailure); restart != "" && next.Attempt == nil {
		message = restart + ". " + message
	}
	switch blocker := observed.Pods.BlockedBy; {
	case observed.Pods.Unschedulable != "" && (blocker == nil || blocker.Kind == trainer.BlockerKindPod):
		return message + ". The scheduler reports: " + observed.Pods.Unschedulable
	case blocker != nil:
		return message + ". " + blocker.Message
	}
	return message
}

// suspendedMessage returns the status message for a suspended TrainJob, including any error that would block it on resume.
func suspendedMessage(job *trainer.TrainJob, observed Observed) string {
	switch {
	case observed.Blocked != nil:
		return fmt.Sprintf("The TrainJob is suspended, and will be Pending (%s) when resumed: %s", observed.Blocked.Reason, observed.Blocked.Message)
	case observed.Pods.BlockedBy != nil:
		return "The TrainJob is suspended. " + observed.Pods.BlockedBy.Message
	case IsQueued(job):
		return fmt.Sprintf("The TrainJob is suspended until Kueue admits it from queue %q", job.Labels[trainer.LabelKueueQueueName])
	}
	return "The TrainJob is suspended until spec.suspend is set to false"
}

// nextBlockedBy returns status.blockedBy. A failed TrainJob keeps its last value for troubleshooting.
func nextBlockedBy(job *trainer.TrainJob, observed Observed, next *trainer.TrainJobStatus) *trainer.Blocker {
	blocker := observed.Pods.BlockedBy
	switch {
	case next.State == trainer.TrainJobFailed:
		return job.Status.BlockedBy.DeepCopy()
	case next.State == trainer.TrainJobSuspended, next.Reason == trainer.ReasonWaitingForPods:
		return blocker
	case next.State == trainer.TrainJobRunning && blocker != nil && blocker.Kind == trainer.BlockerKindService:
		return blocker
	}
	return nil
}

// setConditions mirrors the Suspended, Complete and Failed states as conditions. Pending and
// Running have no condition, because the Kubeflow SDK treats any condition as "not running".
//
// Conditions omit observedGeneration: the generation of a finished TrainJob can still increase,
// which would make kubectl wait ignore them.
func setConditions(status *trainer.TrainJobStatus, timestamp metav1.Time) {
	for _, state := range []trainer.TrainJobState{trainer.TrainJobSuspended, trainer.TrainJobComplete, trainer.TrainJobFailed} {
		if state != status.State {
			meta.RemoveStatusCondition(&status.Conditions, string(state))
			continue
		}
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:               string(state),
			Status:             metav1.ConditionTrue,
			Reason:             status.Reason,
			Message:            status.Message,
			LastTransitionTime: timestamp,
		})
	}
	if len(status.Conditions) == 0 {
		status.Conditions = nil
	}
}

// jobsStatus mirrors the JobSet's replicatedJobsStatus. After the JobSet is deleted, a replicated job is reported as active
// until its pods have terminated, because Kueue interprets an active count of zero to mean that no pods are running.
func jobsStatus(current []trainer.JobStatus, observed Observed) []trainer.JobStatus {
	var next []trainer.JobStatus
	js := observed.JobSet
	if js == nil || len(js.Status.ReplicatedJobsStatus) == 0 {
		for _, s := range current {
			remaining := trainer.JobStatus{Name: s.Name}
			if observed.Pods.Active.Has(s.Name) {
				remaining.Active = max(s.Active, 1)
			}
			next = append(next, remaining)
		}
		return next
	}
	for _, s := range js.Status.ReplicatedJobsStatus {
		next = append(next, trainer.JobStatus{
			Name:      s.Name,
			Ready:     s.Ready,
			Succeeded: s.Succeeded,
			Failed:    s.Failed,
			Active:    s.Active,
			Suspended: s.Suspended,
		})
	}
	// Kueue expects a status for every replicated job in the runtime. Reporting an omitted replicated job as succeeded
	// makes Kueue consider it ready and release its quota.
	if omitted := js.Annotations[trainer.AnnotationOmittedJobs]; omitted != "" {
		for name := range strings.SplitSeq(omitted, ",") {
			next = append(next, trainer.JobStatus{Name: name, Succeeded: 1})
		}
	}
	// JobSet reports the statuses in random order. Keep the current order, with new entries last.
	position := make(map[string]int, len(current))
	for i, s := range current {
		position[s.Name] = i - len(current)
	}
	slices.SortStableFunc(next, func(a, b trainer.JobStatus) int { return position[a.Name] - position[b.Name] })
	return next
}
