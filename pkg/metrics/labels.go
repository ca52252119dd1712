package metrics

import "slices"

// Label names.
const (
	labelQueue  = "queue"
	labelResult = "result"
	labelTimer  = "timer"
	labelReason = "reason"
	// labelNamespace has a prefix to avoid a conflict with the "namespace" target label, which
	// holds the controller's namespace.
	labelNamespace = "trainjob_namespace"
)

// Queue is the name of a work queue. It is the value of the "queue" label, and of the "name"
// label in client-go's work queue metrics.
type Queue string

// The controllers' work queues.
const (
	QueueSnapshot Queue = "snapshot"
	QueueJobSet   Queue = "jobset"
	QueueDeadline Queue = "deadline"
	QueueTTL      Queue = "ttl"
	QueueLogs     Queue = "logs"
)

// Queues returns all queue names.
func Queues() []Queue {
	return []Queue{QueueSnapshot, QueueJobSet, QueueDeadline, QueueTTL, QueueLogs}
}

// Result is the outcome of a sync.
type Result string

const (
	// ResultSuccess means that the sync returned no error.
	ResultSuccess Result = "success"
	// ResultConflict means that the sync failed because the informer cache was stale.
	ResultConflict Result = "conflict"
	// ResultPending means that the TrainJob cannot proceed, and its status reports the reason.
	ResultPending Result = "pending"
	// ResultError means that the sync failed with any other error or panicked.
	ResultError Result = "error"
)

// Results returns all sync results.
func Results() []Result {
	return []Result{ResultSuccess, ResultConflict, ResultPending, ResultError}
}

// labelValueOther replaces any label value outside its expected set, to bound cardinality.
const labelValueOther = "other"

func boundedLabelValue[T ~string](known []T, value T) string {
	if slices.Contains(known, value) {
		return string(value)
	}
	return labelValueOther
}
