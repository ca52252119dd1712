package metrics

import "k8s.io/component-base/metrics"

// SnapshotFailure is the reason a TrainJob's snapshot could not be created or used.
type SnapshotFailure string

// Values of the "reason" label for snapshot failures.
const (
	SnapshotFailureConflict       SnapshotFailure = "conflict"        // a ConfigMap with the same name already exists
	SnapshotFailureTooLarge       SnapshotFailure = "too_large"       // the runtime does not fit in a ConfigMap
	SnapshotFailureInvalid        SnapshotFailure = "invalid"         // the snapshot was modified or cannot be decoded
	SnapshotFailureRuntimeInvalid SnapshotFailure = "runtime_invalid" // no JobSet can be rendered from the runtime
	SnapshotFailureUnsupported    SnapshotFailure = "unsupported"     // the runtime's kind is not supported
	SnapshotFailureCreation       SnapshotFailure = "creation_failed" // the API server rejected the ConfigMap
)

// SnapshotFailures returns all snapshot failure reasons.
func SnapshotFailures() []SnapshotFailure {
	return []SnapshotFailure{
		SnapshotFailureConflict, SnapshotFailureTooLarge, SnapshotFailureInvalid,
		SnapshotFailureRuntimeInvalid, SnapshotFailureUnsupported, SnapshotFailureCreation,
	}
}

func newSnapshotFailures() *metrics.CounterVec {
	return metrics.NewCounterVec(counterOpts("snapshot_failures_total",
		"Number of failures to create or use a runtime snapshot, by reason. Retries of the same failure are not counted.",
	), []string{labelReason})
}

// SnapshotCreated records the creation of a snapshot.
func (m *Metrics) SnapshotCreated() { m.snapshotsCreated.Inc() }

// SnapshotFailed records a failure to create or use a snapshot.
func (m *Metrics) SnapshotFailed(reason SnapshotFailure) {
	m.snapshotFailures.WithLabelValues(boundedLabelValue(SnapshotFailures(), reason)).Inc()
}
