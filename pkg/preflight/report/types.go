package report

import (
	"fmt"
	"slices"
)

// APIVersion and Kind identify a JSON document as a preflight report.
const (
	APIVersion = "preflight.trainer.kubeflow.org/v1alpha1"
	Kind       = "PreflightReport"
)

// Exit codes of the binary. They must never change, because the controller and the failure policies
// of custom runtimes depend on them.
const (
	ExitPass       = 0
	ExitRetry      = 20 // Reserved by KEP-3416. Unused, because retries are performed in-process.
	ExitReschedule = 21
	ExitStop       = 30
	ExitSignal     = 143 // Terminated by a signal. Not treated as a check failure.
)

// Status indicates whether a check passed.
type Status string

// These are the valid statuses. StatusFail means that the check found a problem, and StatusError
// means it could not run.
const (
	StatusPass    Status = "Pass"
	StatusWarn    Status = "Warn"
	StatusFail    Status = "Fail"
	StatusError   Status = "Error"
	StatusSkipped Status = "Skipped"
)

// Outcome describes how a check result affects the TrainJob.
type Outcome string

// These are the valid outcomes. Skipped means that no validation was performed. Retryable is never included
// in a report, because it is converted to Reschedule or Fatal when retries are exhausted.
const (
	Skipped    Outcome = "Skipped"
	Pass       Outcome = "Pass"
	Warning    Outcome = "Warning"
	Retryable  Outcome = "Retryable"
	Reschedule Outcome = "Reschedule"
	Fatal      Outcome = "Fatal"
)

// Outcomes lists the outcomes from least to most severe.
var Outcomes = []Outcome{Skipped, Pass, Warning, Retryable, Reschedule, Fatal}

// WorseThan reports whether o is more severe than other.
func (o Outcome) WorseThan(other Outcome) bool { return o.severity() > other.severity() }

func (o Outcome) severity() int { return slices.Index(Outcomes, o) }

// Action is the action to take for an outcome.
type Action string

// These are the valid actions.
const (
	ActionContinue   Action = "Continue"
	ActionRetry      Action = "Retry"
	ActionReschedule Action = "Reschedule"
	ActionStop       Action = "Stop"
)

// Action returns the action for the outcome.
func (o Outcome) Action() Action {
	switch o {
	case Retryable:
		return ActionRetry
	case Reschedule:
		return ActionReschedule
	case Fatal:
		return ActionStop
	}
	return ActionContinue
}

// Scope identifies the source of a problem.
type Scope string

const (
	// ScopeNode indicates a fault on the Kubernetes node, which the controller then excludes.
	ScopeNode Scope = "Node"
	// ScopeJob indicates that the TrainJob, its runtime or its image is misconfigured.
	ScopeJob Scope = "Job"
	// ScopePeer indicates that the problem was reported by another pod in the same TrainJob.
	ScopePeer Scope = "Peer"
	// ScopeGroup indicates that a check across several pods failed, and that no pod was identified
	// as the cause.
	ScopeGroup Scope = "Group"
	// ScopeCluster indicates a failure in shared infrastructure, such as DNS or a file server.
	ScopeCluster Scope = "Cluster"
	// ScopeUnknown indicates that the check failed in this pod, but the node may be healthy.
	ScopeUnknown Scope = "Unknown"
)

// Scopes lists the valid scopes.
var Scopes = []Scope{ScopeNode, ScopeJob, ScopePeer, ScopeGroup, ScopeCluster, ScopeUnknown}

// These reasons are common to all checks.
const (
	ReasonPassed              = "Passed"
	ReasonAllSkipped          = "AllSkipped"
	ReasonDisabled            = "Disabled"
	ReasonInvalidConfig       = "InvalidConfig"
	ReasonPreviousCheckFailed = "PreviousCheckFailed"
	ReasonTerminated          = "Terminated"
)

// MaxFaultyIndexes is the maximum length of FaultyIndexes.
const MaxFaultyIndexes = 16

// Result is the result of a check.
type Result struct {
	Status Status `json:"status" jsonschema:"enum=Pass,enum=Warn,enum=Fail,enum=Error,enum=Skipped"`
	// Outcome describes how this check affects the TrainJob.
	Outcome Outcome `json:"outcome" jsonschema:"enum=Skipped,enum=Pass,enum=Warning,enum=Reschedule,enum=Fatal"`
	Scope   Scope   `json:"scope,omitempty" jsonschema:"enum=Node,enum=Job,enum=Peer,enum=Group,enum=Cluster,enum=Unknown"`
	// Reason is a stable CamelCase identifier that is valid as a condition reason.
	Reason  string `json:"reason" jsonschema:"pattern=^[A-Z][A-Za-z0-9]*$,maxLength=128"`
	Message string `json:"message,omitempty"`
	// Hint suggests how to fix the problem.
	Hint string `json:"hint,omitempty"`
	// FaultyIndexes lists the pods whose nodes the check showed to be faulty. These pods may be
	// unable to report it.
	FaultyIndexes []int   `json:"faultyIndexes,omitempty" jsonschema:"maxItems=16"`
	Metrics       Metrics `json:"metrics,omitzero"`
}

// Metrics holds the values that a check has measured.
type Metrics struct {
	// GPUs is the number of the container's own GPUs that were found.
	GPUs int `json:"gpus,omitempty"`
	// BusBandwidthGBps is the bandwidth of the all-reduce in GB/s, as defined for the busbw column
	// of nccl-tests.
	BusBandwidthGBps float64 `json:"busBandwidthGBps,omitempty"`
	// AllReduceBytes is the buffer size of the all-reduce. A small buffer does not reach the peak bandwidth.
	AllReduceBytes int `json:"allReduceBytes,omitempty"`
	// Transport is the network that NCCL selected for traffic between pods, such as Socket or IB.
	Transport string `json:"transport,omitempty"`
}

// String describes the metrics of one check, or returns "" if there are none.
func (m Metrics) String() string {
	switch {
	case m.AllReduceBytes > 0:
		text := fmt.Sprintf("bus bandwidth %.3g GB/s for %d MiB", m.BusBandwidthGBps, m.AllReduceBytes>>20)
		if m.Transport != "" {
			text += ", NCCL transport " + m.Transport
		}
		return text
	case m.GPUs > 0:
		return fmt.Sprintf("GPU count %d", m.GPUs)
	}
	return ""
}

// Check holds the name, result and execution details of a preflight check.
type Check struct {
	Name string `json:"name" jsonschema:"minLength=1"`
	Result
	// Runs is the number of times that the check ran.
	Runs       int   `json:"runs,omitempty" jsonschema:"minimum=1"`
	DurationMS int64 `json:"durationMs,omitempty" jsonschema:"minimum=0"`
}

// Report is the result of the preflight checks in one pod.
type Report struct {
	APIVersion string `json:"apiVersion" jsonschema:"enum=preflight.trainer.kubeflow.org/v1alpha1"`
	Kind       string `json:"kind" jsonschema:"enum=PreflightReport"`
	ExitCode   int    `json:"exitCode" jsonschema:"enum=0,enum=21,enum=30,enum=143"`
	// Outcome is the most severe outcome across all checks. The fields up to FaultyIndexes are
	// copied from the same check.
	Outcome Outcome `json:"outcome" jsonschema:"enum=Skipped,enum=Pass,enum=Warning,enum=Reschedule,enum=Fatal"`
	Scope   Scope   `json:"scope,omitempty" jsonschema:"enum=Node,enum=Job,enum=Peer,enum=Group,enum=Cluster,enum=Unknown"`
	Reason  string  `json:"reason" jsonschema:"pattern=^[A-Z][A-Za-z0-9]*$,maxLength=128"`
	Message string  `json:"message"`
	Hint    string  `json:"hint,omitempty"`
	// FaultyIndexes lists the pods whose nodes the controller excludes.
	FaultyIndexes []int `json:"faultyIndexes,omitempty" jsonschema:"maxItems=16"`
	// StartTime is when the run started, in RFC 3339 format and UTC.
	StartTime  string `json:"startTime" jsonschema:"format=date-time"`
	DurationMS int64  `json:"durationMs" jsonschema:"minimum=0"`
	// Version is the version of the preflight binary.
	Version string `json:"version"`
	Node    string `json:"node,omitempty"`
	Index   *int   `json:"index,omitempty" jsonschema:"minimum=0"`
	// NumNodes is the number of training pods.
	NumNodes int     `json:"numNodes,omitempty" jsonschema:"minimum=1"`
	Checks   []Check `json:"checks,omitempty"`
}
