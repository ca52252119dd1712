package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/trainjob/controller/pkg/util/textutil"
)

// New builds a report from the given checks. The outcome and exit code are determined by the first
// check with the most severe outcome. If no check failed, the message includes the metrics and the
// skipped checks.
func New(checks []Check) Report {
	worst := Check{Result: Result{Outcome: Skipped, Reason: ReasonAllSkipped}}
	names := map[Status][]string{}
	for _, check := range checks {
		names[check.Status] = append(names[check.Status], check.Name)
		if check.Outcome.WorseThan(worst.Outcome) {
			worst = check
		}
	}

	var message []string
	if worst.Outcome.WorseThan(Pass) {
		message = append(message, worst.Name+": "+worst.Message)
	} else if passed := names[StatusPass]; len(passed) > 0 {
		message = append(message, "passed: "+strings.Join(passed, ", "))
	}

	for _, check := range checks {
		if metrics := check.Metrics.String(); metrics != "" && !worst.Outcome.WorseThan(Warning) {
			message = append(message, metrics)
		}
	}

	if skipped := names[StatusSkipped]; len(skipped) > 0 && !worst.Outcome.WorseThan(Warning) {
		message = append(message, "skipped: "+strings.Join(skipped, ", "))
	}

	return Report{
		APIVersion:    APIVersion,
		Kind:          Kind,
		ExitCode:      map[Outcome]int{Reschedule: ExitReschedule, Fatal: ExitStop}[worst.Outcome],
		Outcome:       worst.Outcome,
		Scope:         worst.Scope,
		Reason:        worst.Reason,
		Message:       strings.Join(message, "; "),
		Hint:          worst.Hint,
		FaultyIndexes: worst.FaultyIndexes,
		Checks:        checks,
	}
}

// MessageAfterReason returns a report's message for display after its reason. It omits the name of
// the check if the reason starts with it, as StorageMissing does.
func MessageAfterReason(reason, message string) string {
	check, rest, found := strings.Cut(message, ": ")
	if found && strings.HasPrefix(strings.ToLower(reason), check) {
		return rest
	}

	return message
}

// Compact encodes the report as JSON of at most limit bytes, for use as a termination message. It
// omits the message, hint, faulty pods and duration of each check, and truncates the top-level
// message as needed. It returns an error if the result still exceeds the limit.
func (r Report) Compact(limit int) ([]byte, error) {
	r.Checks = slices.Clone(r.Checks)
	for i := range r.Checks {
		check := &r.Checks[i]
		check.Message = ""
		check.Hint = ""
		check.DurationMS = 0
		check.FaultyIndexes = nil
	}

	for size := limit; size > len("..."); size = size * 3 / 4 {
		r.Message = textutil.Truncate(r.Message, size)
		if data, err := json.Marshal(r); err != nil || len(data) <= limit {
			return data, err
		}
	}

	return nil, fmt.Errorf("report exceeds the limit of %d bytes", limit)
}

// Parse decodes a full or compact report. It returns an error if the apiVersion, kind or outcome is invalid.
// It ignores unknown fields, because the binary in the pod may be newer than the controller.
func Parse(data []byte) (Report, error) {
	var r Report
	if err := json.Unmarshal(data, &r); err != nil {
		return Report{}, err
	}
	if r.APIVersion != APIVersion || r.Kind != Kind {
		return Report{}, fmt.Errorf("unexpected apiVersion and kind %s %s, want %s %s", r.APIVersion, r.Kind, APIVersion, Kind)
	}
	if r.Outcome.severity() < 0 {
		return Report{}, fmt.Errorf("invalid outcome %q: must be one of %v", r.Outcome, Outcomes)
	}
	return r, nil
}

// Text returns the report in human-readable form.
func (r Report) Text() string {
	var out strings.Builder
	out.WriteString("preflight " + r.Version)
	if r.Node != "" {
		out.WriteString(" on node " + r.Node)
	}
	if r.Index != nil {
		fmt.Fprintf(&out, ", pod %d of %d", *r.Index, r.NumNodes)
	}

	out.WriteString("\n")
	for _, check := range r.Checks {
		message := check.Message
		if check.Status != StatusPass {
			message = check.Reason + ": " + message
		}
		fmt.Fprintf(&out, "  %-7s  %-8s  %5.1fs  %s\n",
			strings.ToUpper(string(check.Status)), check.Name, float64(check.DurationMS)/1000, message)
		if check.Hint != "" {
			fmt.Fprintf(&out, "%29shint: %s\n", "", check.Hint)
		}
	}

	fmt.Fprintf(&out, "%s after %.1fs (exit code %d): %s\n", r.Outcome, float64(r.DurationMS)/1000, r.ExitCode, r.Message)
	return out.String()
}
