package model

// The checker accepts these outcomes, and counts them. Each is a heading in
// docs/reference/recovery-limitations.md.
const (
	limitUnfinishedEvaluator = "limit: Training runs again until its evaluator has finished"
	limitStoppedPodExitsLate = "limit: A stopped pod outlasts its replacement"
	limitDeletedJob          = "limit: A deleted Job runs again"
	limitLateStep            = "limit: A step finishes in an attempt that has already failed"
	limitDeletedJobSet       = "limit: A deleted JobSet runs again"
	limitRetriedFailJob      = "limit: A failure that matches a FailJob rule is retried"
	limitShortSuspension     = "limit: A short suspension ends in a restart"
	limitReadyAfterResume    = "limit: A wait for a node is counted after a resume"
	limitDeletionWaits       = "limit: A foreground deletion waits for a lost pod"
	limitJobSetWaits         = "limit: JobSet waits for a lost pod"
	limitEarlierJob          = "limit: A lost pod blocks the next TrainJob of the same name"
)
