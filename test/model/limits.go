package model

// The checker accepts these outcomes, and counts them. Each starts a row of the table of rare cases,
// or an item about lost nodes, in docs/reference/recovery.md.
const (
	// This applies to every job beside training that the success policy names, even with the operator
	// Any. Its Job must report the success before the attempt fails.
	limitUnfinishedEvaluator = "limit: Training runs again until its evaluator has finished"
	// A Job with retries replaces a stopped pod at once, and can finish before that pod exits with
	// code 0. If a succeeded pod is gone too, nothing shows which of them finished the work.
	limitStoppedPodExitsLate = "limit: A TrainJob restarts after its Job has finished"
	// JobSet recreates the Job, and a restart does not wait for that second run.
	limitDeletedJob = "limit: A deleted Job runs again"
	// A removed pod of the step, or of a step that it depends on, may have been the interrupted one.
	limitLateStep = "limit: A finished step runs again"
	// A step that is not recorded yet runs again too, and a failure that matched a FailJob rule can
	// be retried.
	limitDeletedJobSet = "limit: A deleted JobSet runs again"
	// Besides the documented cases, the controller cannot tell that a Job's report is due if:
	//   - the TrainJob has a job that does not train, and the failing Job starts to delete its pods
	//     while the controller is listing them;
	//   - another client modifies a Job that is creating its pods, so that its status update fails;
	//   - a pod crashes while its Job is creating the others, and the Job controller's watch is late;
	//   - the Job fails to delete a pod.
	limitRetriedFailJob = "limit: A failure that matches a FailJob rule is retried"
	// The controller sees the pods stop without seeing the suspension.
	limitShortSuspension = "limit: A short suspension ends in a restart"
	// The old pods make the TrainJob briefly Running, so all new pods seem to have started.
	limitReadyAfterResume = "limit: A wait for a node is counted"

	limitDeletionWaits = "limit: A foreground deletion waits for a lost pod"
	limitJobSetWaits   = "limit: JobSet waits for a lost pod"
	limitEarlierJob    = "limit: A lost pod blocks the next TrainJob of the same name"
)
