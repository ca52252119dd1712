package results

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
	trainjobresults "github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/util/redact"
)

// record is what the launcher has stored about a run. docs/reference/results.md specifies it. Every key
// but the attempts can be absent.
type record struct {
	Command   string            `json:"command,omitempty"`
	Commit    string            `json:"commit,omitempty"`
	Modified  bool              `json:"modified,omitempty"`
	Image     string            `json:"image,omitempty"`
	Labels    map[string]string `json:"labels,omitempty"`
	Env       map[string]string `json:"env,omitempty"`
	Nodes     int32             `json:"nodes,omitempty"`
	Elastic   bool              `json:"elastic,omitempty"`
	Processes int32             `json:"processes,omitempty"`
	GPUs      int32             `json:"gpus,omitempty"`

	Attempts       []attempt              `json:"attempts,omitempty"`
	Metrics        map[string]metricValue `json:"metrics,omitempty"`
	MetricsWarning string                 `json:"metricsWarning,omitempty"`
}

// attempt is a start of pod 0. Its times are from a node's clock.
type attempt struct {
	Attempt   int32     `json:"attempt"`
	StartTime time.Time `json:"startTime"`
	EndTime   time.Time `json:"endTime,omitzero"`
	ExitCode  *int32    `json:"exitCode,omitempty"`
	Error     string    `json:"error,omitempty"`
}

// metricValue is the text of a number, as in a TrainJob's status.
type metricValue string

// UnmarshalJSON accepts a number, or a string such as "NaN".
func (v *metricValue) UnmarshalJSON(data []byte) error {
	text := strings.Trim(string(data), `"`)
	if _, isNumber := trainjobresults.Number(text); !isNumber || len(text) > trainjobresults.MaxLength {
		return fmt.Errorf("the metric value %.20q is not a number", text)
	}

	*v = metricValue(text)

	return nil
}

// run is a run of a directory with its record, which is empty if it has none, or has a Problem.
type run struct {
	transfer.DirectoryRun
	record record
	// job is nil if the run's TrainJob is gone.
	job *liveJob
	// start and end enclose the time in which the run is known to have used the directory.
	start time.Time
	end   time.Time
}

func newRun(listed transfer.DirectoryRun, job *liveJob) run {
	r := run{DirectoryRun: listed, job: job}
	if r.Path != "" && r.Problem == "" {
		if err := json.Unmarshal([]byte(r.Record), &r.record); err != nil {
			r.Problem = err.Error()
			r.record = record{}
		}
	}

	// The worker hook does not mask the summary of a crash, which can quote a URL with a token.
	for i := range r.record.Attempts {
		r.record.Attempts[i].Error = redact.Sanitize(r.record.Attempts[i].Error)
	}

	// A copy of a directory can have other modification times, so they only stand in for what is not recorded.
	r.end = fromSeconds(max(r.Modified, r.Unpacked))
	r.start = r.end
	if attempts := r.record.Attempts; len(attempts) > 0 {
		r.start = attempts[0].StartTime
		if end := r.lastAttempt().EndTime; !end.IsZero() {
			r.end = end
		}
	}

	return r
}

// fromSeconds converts the time of a file to the resolution of a record.
func fromSeconds(seconds float64) time.Time { return time.Unix(int64(math.Floor(seconds)), 0) }

// lastAttempt returns the zero value for a run without a valid record.
func (r *run) lastAttempt() attempt {
	if len(r.record.Attempts) == 0 {
		return attempt{}
	}

	return r.record.Attempts[len(r.record.Attempts)-1]
}

// changedNothing reports whether a run has failed before it wrote any file, as after a conflict with its upload.
func (r *run) changedNothing() bool {
	code := r.lastAttempt().ExitCode

	return r.Unpacked == 0 && code != nil && *code == launch.ExitNotUnpacked
}
