package podinfo

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// MaxPreflightNodes is the maximum number of entries in status.preflight.nodes.
	MaxPreflightNodes = 20
	// maxReportMessage is the maximum length of Report.Message in bytes.
	maxReportMessage = 1024
	// reasonPreflightCrashed is the reason for a preflight container that failed without a report.
	reasonPreflightCrashed = "PreflightCrashed"
)

// validReasonRegexp matches reason strings that are safe to use in a condition.
var validReasonRegexp = regexp.MustCompile(`^[A-Z][A-Za-z0-9]{0,127}$`)

// Report is the result of a single run of a pod's preflight container (KEP-3416).
type Report struct {
	// Node is read from the pod spec, never from the container's termination message.
	Node string
	// Rank is the pod's rank, or "" if it has none.
	Rank     string
	Time     time.Time
	ExitCode int32
	Outcome  report.Outcome
	Reason   string
	Message  string
	// PeerFailed is true if the failure was propagated from another rank.
	PeerFailed bool
}

// NodeFault describes a preflight check that failed because of a problem with the Kubernetes node.
type NodeFault struct {
	Check  string
	Reason string
	// Time is when the preflight container terminated.
	Time time.Time
}

// preflightReport parses the preflight container's termination message. It returns the report, the checks that passed
// and the first node fault. The report is nil if the container has not terminated or was stopped during pod
// termination, but the other results may still be set.
func preflightReport(pod *corev1.Pod) (r *Report, passed []string, fault *NodeFault) {
	var terminated *corev1.ContainerStateTerminated
	for _, status := range pod.Status.InitContainerStatuses {
		if status.Name == trainer.ContainerPreflight {
			terminated = cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		}
	}
	if terminated == nil {
		return nil, nil, nil
	}
	r = &Report{
		Node:     pod.Spec.NodeName,
		Time:     terminated.FinishedAt.Time,
		ExitCode: terminated.ExitCode,
		Outcome:  outcomeForExitCode(terminated.ExitCode),
	}
	if rank := Rank(pod); rank >= 0 {
		r.Rank = fmt.Sprint(rank)
	}
	parsed, err := report.Parse([]byte(terminated.Message))
	for _, check := range parsed.Checks {
		if check.Status == report.StatusPass {
			passed = append(passed, intern(check.Name))
		} else if fault == nil && r.Outcome.WorseThan(report.Warning) &&
			check.Outcome.WorseThan(report.Warning) && check.Scope == report.ScopeNode {
			fault = &NodeFault{Check: check.Name, Reason: check.Reason, Time: r.Time}
		}
	}
	switch valid := err == nil && validReasonRegexp.MatchString(parsed.Reason); {
	case terminated.ExitCode == report.ExitSignal:
		return nil, passed, fault
	case valid:
		r.Reason, r.Message, r.PeerFailed = parsed.Reason, parsed.Message, parsed.Scope == report.ScopePeer && r.Outcome != report.Pass
		if parsed.Hint != "" {
			r.Message += "; " + parsed.Hint
		}
		if r.Outcome == report.Pass && parsed.Outcome.WorseThan(report.Pass) {
			r.Outcome = report.Warning // A check failed, but training continues.
		} else if r.Outcome == report.Pass && parsed.Outcome == report.Skipped {
			r.Outcome = report.Skipped
		}
	case r.Outcome == report.Pass:
		r.Reason = report.ReasonPassed
	case pod.DeletionTimestamp != nil || getPodCondition(pod, corev1.DisruptionTarget).Status == corev1.ConditionTrue,
		terminated.Reason == "ContainerStatusUnknown":
		return nil, nil, nil // The container was killed with its pod, or never started.
	default:
		r.Reason = reasonPreflightCrashed
		r.Message = strings.TrimSpace(fmt.Sprintf("container exited without a report: exit code %d (%s) %s",
			terminated.ExitCode, terminated.Reason, terminated.Message))
	}
	r.Message = trainjob.Truncate(strings.ToValidUTF8(r.Message, "?"), maxReportMessage)
	return r, passed, fault
}

// DescribePreflight returns an event message for the pod's preflight report. The report must not be nil.
func (p *Pod) DescribePreflight() string {
	r := p.Preflight
	subject := "pod " + p.Name
	if r.Rank != "" {
		subject = "rank " + r.Rank
	}
	message := fmt.Sprintf("Preflight checks for %s on node %q: %s", subject, r.Node, r.Message)
	if r.ExitCode != report.ExitPass {
		message += fmt.Sprintf(" (exit code %d, %s)", r.ExitCode, r.Outcome.Action())
	}
	return message
}

// outcomeForExitCode maps an exit code to an outcome. The exit code takes precedence over the report, because
// Kubernetes uses the exit code to determine whether the container failed.
func outcomeForExitCode(exitCode int32) report.Outcome {
	switch exitCode {
	case report.ExitPass:
		return report.Pass
	case report.ExitReschedule:
		return report.Reschedule
	case report.ExitStop:
		return report.Fatal
	}
	return report.Retryable
}

// mostSeverePreflightStatus returns the most severe result of the latest attempt, or nil. Attempts without results are
// skipped. It reports success only after the checks have passed on all training nodes, or on minNodes nodes if the
// TrainJob is elastic.
func mostSeverePreflightStatus(pods []*Pod, current *trainer.TrainJobStatus) *trainer.PreflightStatus {
	pods = slices.DeleteFunc(slices.Clone(pods), func(pod *Pod) bool { return pod.Preflight == nil })
	if len(pods) == 0 {
		return nil
	}
	attempt := slices.MaxFunc(pods, func(a, b *Pod) int { return cmp.Compare(a.Attempt, b.Attempt) }).Attempt
	pods = slices.DeleteFunc(pods, func(pod *Pod) bool { return pod.Attempt != attempt })
	// In an elastic TrainJob, a failed pod is replaced within the same attempt and is not deleted.
	if current.Elastic != nil {
		slices.SortFunc(pods, func(a, b *Pod) int {
			return cmp.Or(cmp.Compare(a.Rank, b.Rank), b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
		})
		pods = slices.CompactFunc(pods, func(a, b *Pod) bool { return a.Rank == b.Rank })
	}

	// Break ties by choosing the earliest failure that was not propagated from a peer, so that the message is stable.
	worst := slices.MinFunc(pods, func(a, b *Pod) int {
		switch x, y := a.Preflight, b.Preflight; {
		case x.Outcome.WorseThan(y.Outcome), x.Outcome == y.Outcome && !x.PeerFailed && y.PeerFailed:
			return -1
		case y.Outcome.WorseThan(x.Outcome), x.PeerFailed && !y.PeerFailed:
			return 1
		}
		return cmp.Or(a.Preflight.Time.Compare(b.Preflight.Time), cmp.Compare(a.Name, b.Name))
	})
	r, previous := worst.Preflight, ptr.Deref(current.Preflight, trainer.PreflightStatus{})
	status := &trainer.PreflightStatus{
		Outcome:     string(r.Outcome),
		Reason:      r.Reason,
		Message:     r.Message,
		Attempt:     attempt,
		Reschedules: previous.Reschedules,
		Time:        metav1.NewTime(r.Time).Rfc3339Copy(),
	}
	// Multiple failures count as a single reschedule until the pods are replaced.
	counted := previous.Outcome == string(report.Reschedule) && previous.Attempt == attempt &&
		(current.Elastic == nil || !worst.CreationTimestamp.After(previous.Time.Time) || !status.Time.After(previous.Time.Time))
	complete := len(pods) >= int(ptr.Deref(current.Nodes, 1))
	if current.Elastic != nil {
		complete = len(pods) >= int(current.Elastic.MinNodes) // The remaining pods may never be scheduled.
	}
	switch {
	case r.Outcome == report.Reschedule && !counted:
		status.Reschedules++
	case r.Outcome.WorseThan(report.Warning):
	case complete:
		status.Reschedules = 0
	case r.Outcome != report.Warning:
		return nil
	}
	for _, pod := range pods {
		if p := pod.Preflight; p.Outcome == r.Outcome && p.Outcome.WorseThan(report.Pass) && !p.PeerFailed && p.Node != "" {
			status.Nodes = append(status.Nodes, p.Node)
		}
	}
	slices.Sort(status.Nodes)
	status.Nodes = slices.Compact(status.Nodes)
	status.Nodes = status.Nodes[:min(len(status.Nodes), MaxPreflightNodes)]
	return status
}
