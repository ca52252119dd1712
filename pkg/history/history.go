package history

import (
	"context"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
)

var (
	// ErrNotFound is returned when the store has no record of a TrainJob.
	ErrNotFound = errors.New("TrainJob not found in history")
	// ErrInvalidCursor is returned when Query.Cursor is malformed.
	ErrInvalidCursor = errors.New("invalid cursor; restart the list without a cursor")
)

// RejectedError maps TrainJob UIDs to errors for the changes that were not stored. All other changes in the
// same write were stored. Rejected changes should not be retried.
type RejectedError map[types.UID]error

func (e RejectedError) Error() string {
	return fmt.Sprintf("rejected changes: %v", map[types.UID]error(e))
}

// DeletionReason describes why a TrainJob was deleted from the cluster.
type DeletionReason string

const (
	// DeletionReasonNone means that the TrainJob still exists.
	DeletionReasonNone DeletionReason = ""
	// DeletionReasonTTLExpired means that the TrainJob was deleted after its TTL expired.
	DeletionReasonTTLExpired DeletionReason = "TTLExpired"
	// DeletionReasonRequested means that a user or another controller deleted the TrainJob.
	DeletionReasonRequested DeletionReason = "Requested"
	// DeletionReasonUnknown means that the history server did not observe the deletion.
	DeletionReasonUnknown DeletionReason = "Unknown"
)

// Summary holds the TrainJob fields that are included in list results.
type Summary struct {
	UID       types.UID `json:"uid"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	// NamespaceUID distinguishes a recreated namespace from an earlier one with the same name. It
	// is empty if the namespace was deleted before it was observed.
	NamespaceUID types.UID `json:"-"`

	Runtime string                `json:"runtime"` // name of the runtime
	State   trainer.TrainJobState `json:"state"`   // one of States
	Reason  string                `json:"reason,omitempty"`
	// Message explains in one line why the TrainJob is pending, blocked or stalled, or has failed.
	Message string `json:"message,omitempty"`
	// Submitter and Command are the start of what "kubectl trainjob run" has recorded. See inspect.Source.
	Submitter string `json:"submitter,omitempty"`
	Command   string `json:"command,omitempty"`
	// Labels holds the TrainJob's labels, up to a total of MaxLabelBytes.
	Labels map[string]string `json:"labels,omitempty"`

	Nodes    int32  `json:"numNodes,omitempty"` // number of training pods
	GPUs     int64  `json:"gpus,omitempty"`     // across all training pods
	Restarts int32  `json:"restarts,omitempty"`
	Progress *int32 `json:"progress,omitempty"` // in percent

	Created  time.Time `json:"created"`
	Started  time.Time `json:"started,omitzero"`
	Finished time.Time `json:"finished,omitzero"`

	// QueueSeconds and RunSeconds are the queue time and run time as of LastUpdateTime. See
	// timeline.Durations and AdvanceTo. LastUpdateTime is zero during a restart or a foreground
	// deletion, when neither increases.
	QueueSeconds   int64     `json:"queueSeconds"`
	RunSeconds     int64     `json:"runSeconds"`
	LastUpdateTime time.Time `json:"-"`
	// Initializing is true while a Running TrainJob runs its initializers, which counts as queue time.
	Initializing bool `json:"-"`
	// Uncertain is true if the status cannot confirm the summary. Restarts, QueueSeconds and RunSeconds can
	// then be too low, and Nodes, GPUs, Progress and the metrics can be off in either direction. The summary
	// is stale, or an external runtime's TrainJob changed its state unobserved, or the TrainJob was deleted
	// during a gap. If it vanished, State is the outcome that its final event reports, or timeline.StateUnknown.
	Uncertain bool `json:"uncertain,omitempty"`
	// StaleSince is when the server stopped watching an active TrainJob, if it has not resumed. It is not stored.
	StaleSince time.Time `json:"staleSince,omitzero"`

	// Deleted is the time at which the deletion was observed. It is zero while the TrainJob exists.
	Deleted        time.Time      `json:"deleted,omitzero"`
	DeletionReason DeletionReason `json:"deletionReason,omitempty"`
}

// Transition records a change of a TrainJob's state, reason or attempt.
type Transition = timeline.Transition

// ProgressPoint is a single training progress report.
type ProgressPoint struct {
	Time time.Time `json:"time"`
	// ReportedTime is the time in the report, if the pod's clock was behind. Time is then when the report arrived.
	ReportedTime time.Time         `json:"reportedTime,omitzero"`
	Percentage   *int32            `json:"percentage,omitempty"`
	Metrics      map[string]string `json:"metrics,omitempty"`
	// Attempt is the attempt that reported Metrics, or zero if it is unknown.
	Attempt int32 `json:"attempt,omitempty"`
}

// Log is the tail of a failed container's log.
type Log struct {
	Pod       string `json:"pod"`
	Container string `json:"container"`
	// Attempt is the number of the pod's attempt, starting at 1.
	Attempt int32 `json:"attempt,omitempty"`
	// RestartCount is the number of times that the container had restarted before this failure.
	RestartCount int32 `json:"restartCount,omitempty"`
	// Time is when the container exited.
	Time time.Time `json:"time,omitzero"`
	Text string    `json:"text"`
}

// Record is the stored history of one TrainJob. The collector trims the objects and masks secrets in them.
// It holds the Jobs, pods, events and logs of all attempts, and the most recent JobSet.
// For each kind of object, a Record holds at most MaxObjects objects and MaxBytesPerKind bytes.
type Record struct {
	Summary
	TrainJob *trainer.TrainJob `json:"job"`
	// Snapshot is the runtime snapshot as YAML. Digest is the digest of the original, unmasked snapshot.
	Snapshot        string          `json:"snapshot,omitempty"`
	Digest          string          `json:"digest,omitempty"`
	Transitions     []Transition    `json:"transitions,omitempty"`
	JobSet          *jobset.JobSet  `json:"jobSet,omitempty"`
	Jobs            []batchv1.Job   `json:"jobs,omitempty"`
	Pods            []corev1.Pod    `json:"pods,omitempty"`
	Events          []corev1.Event  `json:"events,omitempty"`
	Logs            []Log           `json:"logs,omitempty"`
	ProgressHistory []ProgressPoint `json:"progressHistory,omitempty"`
	// Gaps holds the times at which no server was watching the active TrainJob, oldest first. It omits
	// the gap that StaleSince begins.
	Gaps []timeline.Gap `json:"gaps,omitempty"`
	// Incomplete is true if the record has a gap, so that anything which the status does not provide can
	// be wrong. It is not stored: AdvanceTo computes it.
	Incomplete bool `json:"incomplete,omitempty"`
	// LastSeen is until when a TrainJob was observed, if its end was not. AdvanceTo sets it for
	// clients, which do not receive LastUpdateTime.
	LastSeen time.Time `json:"lastSeen,omitzero"`
	// Ledger is the stored result of Account, or nil.
	Ledger *ledger.Ledger `json:"-"`
	// GPUHours is the GPU time of the training pods, and GPUSeconds divides it. AdvanceTo computes both.
	GPUHours   float64        `json:"gpuHours,omitempty"`
	GPUSeconds ledger.Seconds `json:"gpuSeconds,omitzero"`
	// GPUHoursUncertain is true if a pod, or the end of one, can be missing from the record.
	GPUHoursUncertain bool `json:"gpuHoursUncertain,omitempty"`
	// Pruned names what the size limit has removed from the record, such as "pods". Later objects are stored again.
	Pruned []string `json:"pruned,omitempty"`
	// LogsHidden is true if Logs was removed because the user does not have permission to get pods/log.
	LogsHidden bool `json:"logsHidden,omitempty"`
}

const (
	// MaxObjects is the maximum number of objects of each kind that are stored per TrainJob. The
	// newest objects are kept.
	MaxObjects = 2000
	// MaxBytesPerKind limits the total serialized size of a TrainJob's objects of each kind.
	MaxBytesPerKind = 4 << 20
	// MaxLabelBytes limits the total size of the keys and values in Summary.Labels.
	MaxLabelBytes = 4 << 10
	// MaxProgressPoints is the maximum number of progress points after downsampling.
	MaxProgressPoints = 500
)

// Change is a partial update to the Record of one TrainJob. Nil and empty fields leave the stored values
// unchanged. An object never replaces a stored copy that has a newer resourceVersion.
type Change struct {
	// UID identifies the TrainJob. The change is dropped if the store has no record of the TrainJob
	// and TrainJob is nil.
	UID types.UID
	// TrainJob is the observed TrainJob. Summary is derived from it.
	TrainJob *trainer.TrainJob
	Summary  Summary
	// FromEvents is true if TrainJob is a placeholder for a deleted TrainJob that Events refer to.
	// The placeholder is stored only if there is no record. The change is dropped if the record
	// belongs to another namespace.
	FromEvents bool

	// Snapshot is ignored if the stored TrainJob has started and already has a snapshot with a
	// different Digest.
	Snapshot string
	Digest   string

	Transitions     []Transition
	JobSet          *jobset.JobSet
	Jobs            []batchv1.Job
	Pods            []corev1.Pod
	Events          []corev1.Event
	Logs            []Log
	ProgressHistory []ProgressPoint
}

// SortKey specifies the field to sort by.
type SortKey string

// Values of SortKey.
const (
	SortByCreated   SortKey = "created"
	SortByGPUs      SortKey = "gpus"
	SortByQueueTime SortKey = "queueTime"
	SortByRunTime   SortKey = "runTime"
)

// Query selects the TrainJobs to list.
type Query struct {
	// Namespaces restricts the result to these namespaces. Nil matches all namespaces; an empty
	// slice matches none.
	Namespaces []string
	// NamespaceUIDs, if not nil, further restricts the result to the namespaces with these UIDs.
	NamespaceUIDs []types.UID
	// State and Runtime, if set, must match exactly.
	State   trainer.TrainJobState
	Runtime string
	// Text, if set, must be a substring of the TrainJob's name.
	Text string
	// Labels must all match Summary.Labels. The operators > and < are not supported.
	Labels labels.Requirements
	// After and Before, if set, bound the creation time: After <= created < Before.
	After  time.Time
	Before time.Time
	// Sort and Ascending specify the order. The default is newest first.
	Sort      SortKey
	Ascending bool
	// Now is the current time, used to compute the queue time and run time of active TrainJobs.
	Now time.Time
	// StaleSince is passed to Summary.MarkStale.
	StaleSince time.Time
	// Limit is the maximum number of TrainJobs to return. Zero selects the default.
	Limit int
	// Cursor is the pagination token from Page.Next or Page.Previous. It is empty for the first page.
	Cursor string
}

// Page is one page of list results.
type Page struct {
	Jobs []Summary `json:"jobs"`
	// Next is the Cursor of the next page. It is empty on the last page.
	Next string `json:"next,omitempty"`
	// Previous is the Cursor of the previous page. It is empty on the first page.
	Previous string `json:"-"`
}

// GroupKey selects the key that Reader.ForEachLedger passes with each ledger.
type GroupKey int

// Values of GroupKey. The key of a TrainJob is NAMESPACE/NAME/UID.
const (
	GroupByNamespace GroupKey = iota
	GroupByRuntime
	GroupByTrainJob
	GroupByLabel
)

// LedgerQuery selects the TrainJobs that match the filters of Query, and whose ledgers overlap a period.
type LedgerQuery struct {
	Query
	Since   time.Time
	Until   time.Time
	GroupBy GroupKey
	// Label is the key of the label for GroupByLabel.
	Label string
}

// Coverage describes the times from which TrainJobs can be missing.
type Coverage struct {
	// Start is when the first server began to record.
	Start time.Time
	// Gaps is sorted, and can begin with the time before Start.
	Gaps []timeline.Gap
	// PurgedUntil holds the latest deletion time of a purged record, by namespace.
	PurgedUntil map[string]time.Time
}

// Reader provides read access to TrainJob history.
type Reader interface {
	// List returns the TrainJobs that match q. Query performance does not depend on the page offset.
	List(ctx context.Context, q Query) (Page, error)
	// CountByState returns the number of TrainJobs in each state that match q, ignoring q.State.
	CountByState(ctx context.Context, q Query) (map[trainer.TrainJobState]int, error)
	// Summary returns the summary of a TrainJob, or ErrNotFound.
	Summary(ctx context.Context, uid types.UID) (Summary, error)
	// Record returns the full record of a TrainJob, or ErrNotFound.
	Record(ctx context.Context, uid types.UID) (*Record, error)
	// Latest returns the newest TrainJob with the given namespace and name, or ErrNotFound.
	Latest(ctx context.Context, namespace, name string) (Summary, error)
	// Namespaces returns the sorted namespaces of all stored TrainJobs.
	Namespaces(ctx context.Context) ([]string, error)
	// Runtimes returns the sorted runtime names of all stored TrainJobs.
	Runtimes(ctx context.Context) ([]string, error)
	// WatchedUntil returns the last time at which a server was watching the cluster, or zero.
	WatchedUntil(ctx context.Context) (time.Time, error)
	// ForEachLedger calls visit with each matching ledger, until it returns an error. visit can modify the ledger, but
	// must not keep it. The ledger is nil if the record is from an earlier version, and has none yet.
	ForEachLedger(ctx context.Context, q LedgerQuery, visit func(key string, l *ledger.Ledger) error) error
	// Coverage returns what the records cover.
	Coverage(ctx context.Context) (Coverage, error)
}
