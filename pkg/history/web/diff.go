package web

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	textdiff "github.com/rogpeppe/go-internal/diff"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxDiffLines limits the number of diff lines per document.
const maxDiffLines = 3000

// runLetters name the compared TrainJobs, whose own names can be equal.
var runLetters = [2]string{"A", "B"}

// diffView is the template data for the page that compares two TrainJobs. The older TrainJob comes first.
type diffView struct {
	Runs   [2]comparedRun
	Fields []fieldDiff
	Charts chartSet
	// Metrics compares the last value of each metric.
	Metrics   []fieldDiff
	Documents []documentDiff
	// MarksMetrics is true if a chart or a last value can have a mark.
	MarksMetrics bool
}

type comparedRun struct {
	history.Summary
	Letter     string
	Divergence *divergence
}

// fieldDiff compares one value between two TrainJobs.
type fieldDiff struct {
	Name   string
	Values [2]string
	// IsCode is true if the values are preformatted text.
	IsCode bool
}

// Equal reports whether both TrainJobs have the same stored value.
func (f fieldDiff) Equal() bool { return f.Values[0] == f.Values[1] }

// Masked reports whether masking can hide a difference between equal values.
func (f fieldDiff) Masked() bool { return strings.Contains(f.Values[0], redact.MaskedValue) }

// documentDiff is a unified diff of two YAML documents, with three lines of context.
type documentDiff struct {
	Name string
	// Error explains why the documents cannot be compared.
	Error     string
	Lines     []diffLine
	Truncated bool
	// Masked quotes the masked lines that both documents have.
	Masked string
}

// diffLine is one line of a unified diff. Sign is "-", "+", " " for context, or "@" for a hunk separator.
type diffLine struct {
	Sign string
	Text string
}

func (s *Server) diffPage(w http.ResponseWriter, r *http.Request, user *auth.User) error {
	uids := r.URL.Query()["job"]
	if len(uids) != 2 {
		return badRequest("select exactly two TrainJobs to compare, got %d", len(uids))
	}
	return s.serveRecords(w, r, user, func(records []*history.Record) ([]byte, error) {
		v := newDiffView([2]*history.Record(records), s.Clock.Now())
		return renderPage("diff.html", v.Runs[0].Name+" and "+v.Runs[1].Name, v)
	}, uids...)
}

func newDiffView(records [2]*history.Record, now time.Time) *diffView {
	if records[1].Created.Before(records[0].Created) {
		slices.Reverse(records[:])
	}

	runs := alignRuns(records, now)
	v := &diffView{Fields: compareFields(records), Charts: buildCharts(runs[:]...)}
	for i, record := range records {
		v.Runs[i] = comparedRun{Summary: record.Summary, Letter: runLetters[i], Divergence: findDivergence(runs[i])}
		v.MarksMetrics = v.MarksMetrics || record.ObservedMark() != ""
	}

	for _, name := range metricNames(runs[:]...) {
		isPruned := func(i int) bool {
			return runs[i].last[name].Value == "" && slices.Contains(records[i].Pruned, "metrics")
		}
		if !isPruned(0) && !isPruned(1) {
			v.Metrics = append(v.Metrics, fieldDiff{Name: name, Values: [2]string{describeLast(runs[0], name), describeLast(runs[1], name)}})
		}
	}

	v.Documents = []documentDiff{
		compareDocuments("TrainJob", records, comparableSpecYAML),
		compareDocuments("Runtime", records, snapshotYAML),
		compareDocuments("JobSet", records, renderJobSet),
	}

	return v
}

// describeLast returns the last value of a metric, or "" if the run has not reported it.
func describeLast(run plottedRun, name string) string {
	last, found := run.last[name]
	if !found && run.record.Mark() != "" {
		return "not observed"
	}
	return last.String()
}

// alignRuns puts the runs on one time axis, which starts at each run's first report. Otherwise, a
// wait in the queue would shift a curve.
func alignRuns(records [2]*history.Record, now time.Time) [2]plottedRun {
	var length time.Duration
	for _, record := range records {
		if points := record.ProgressHistory; len(points) > 0 {
			length = max(length, points[len(points)-1].Time.Sub(points[0].Time))
		}
	}

	var runs [2]plottedRun
	for i, record := range records {
		tl := record.Timeline(now)
		if len(record.ProgressHistory) > 0 {
			tl.Start = metav1.NewTime(record.ProgressHistory[0].Time)
		}
		tl.End = metav1.NewTime(tl.Start.Add(length))
		runs[i] = newPlottedRun(runLetters[i], record, tl)
	}

	return runs
}

// compareFields returns the rows of the summary table. It omits those that are empty for both TrainJobs.
func compareFields(records [2]*history.Record) []fieldDiff {
	var all []fieldDiff
	add := func(name string, a, b any) {
		all = append(all, fieldDiff{Name: name, Values: [2]string{fmt.Sprint(a), fmt.Sprint(b)}})
	}

	a := records[0]
	b := records[1]
	add("State", a.State, b.State)
	add("Reason", a.Reason, b.Reason)
	add("Cause", a.Message, b.Message)
	if failureA, failureB := lastFailure(a), lastFailure(b); failureA != a.Message || failureB != b.Message {
		add("Last failure", failureA, failureB)
	}
	add("Runtime", a.Runtime, b.Runtime)
	add("Training pods", a.Mark()+fmt.Sprint(a.Nodes), b.Mark()+fmt.Sprint(b.Nodes))
	add("GPUs", a.Mark()+fmt.Sprint(a.GPUs), b.Mark()+fmt.Sprint(b.GPUs))
	add("Restarts", a.Mark()+fmt.Sprint(a.Restarts), b.Mark()+fmt.Sprint(b.Restarts))
	add("Queue time", a.Mark()+formatSeconds(a.QueueSeconds), b.Mark()+formatSeconds(b.QueueSeconds))
	add("Run time", a.Mark()+formatSeconds(a.RunSeconds), b.Mark()+formatSeconds(b.RunSeconds))
	add("Removed by the size limit", strings.Join(a.Pruned, ", "), strings.Join(b.Pruned, ", "))

	programA := getProgram(a)
	programB := getProgram(b)
	add("Image", programA.Image, programB.Image)
	add("Commit", inspect.GetSource(a.TrainJob).Revision(), inspect.GetSource(b.TrainJob).Revision())
	all = append(all,
		fieldDiff{Name: "Command", Values: [2]string{programA.Command, programB.Command}, IsCode: true},
		fieldDiff{Name: "Labels", Values: [2]string{formatLabels(a), formatLabels(b)}, IsCode: true})

	return slices.DeleteFunc(all, func(f fieldDiff) bool { return f.Values == [2]string{} })
}

// lastFailure describes the last failure of a TrainJob in the format of Summary.Message, or returns "".
func lastFailure(record *history.Record) string {
	if record.EndedUnobserved() {
		return record.Message // The status is from before the gap, in which other attempts can have failed.
	}

	failure := record.TrainJob.Status.LastFailure
	if failure == nil {
		return ""
	}
	return textutil.TruncateMiddle(redact.Sanitize(trainjob.DescribeFailure(failure)))
}

// formatLabels returns the labels of a TrainJob, one per line.
func formatLabels(record *history.Record) string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(record.TrainJob.Labels)) {
		lines = append(lines, key+"="+record.TrainJob.Labels[key])
	}
	return strings.Join(lines, "\n")
}

func comparableSpecYAML(record *history.Record) (string, error) {
	if !hasSpec(record) {
		return "", errNoSpec
	}
	return specYAML(record)
}

func snapshotYAML(record *history.Record) (string, error) {
	if record.Snapshot == "" {
		return "", errNoSnapshot
	}
	return record.Snapshot, nil
}

// compareDocuments compares the documents that getYAML returns for the two records.
func compareDocuments(name string, records [2]*history.Record, getYAML func(*history.Record) (string, error)) documentDiff {
	var texts [2]string
	for i, record := range records {
		var err error
		if texts[i], err = getYAML(record); err != nil {
			return documentDiff{Name: name, Error: fmt.Sprintf("for %s, %v", runLetters[i], err)}
		}
	}

	d := diffDocuments(name, texts[0], texts[1])
	d.Masked = commonMaskedLines(texts[0], texts[1])
	return d
}

// commonMaskedLines returns each masked line that is in both documents. If a line has only the
// value, it includes the line before, which names the flag or the environment variable.
func commonMaskedLines(a, b string) string {
	inB := sets.New(strings.Split(b, "\n")...)
	lines := strings.Split(a, "\n")
	var quoted []string
	for i, line := range lines {
		if !strings.Contains(line, redact.MaskedValue) || !inB.Has(line) || len(quoted) >= maxDiffLines {
			continue
		}
		trimmed := strings.TrimSpace(line)
		isOnlyValue := trimmed == "- "+redact.MaskedValue || trimmed == "value: "+redact.MaskedValue
		if isOnlyValue && i > 0 && !strings.Contains(lines[i-1], redact.MaskedValue) {
			quoted = append(quoted, lines[i-1])
		}
		quoted = append(quoted, line)
	}
	return strings.Join(quoted, "\n")
}

func diffDocuments(name, a, b string) documentDiff {
	d := documentDiff{Name: name}
	inHunk := false
	for line := range strings.Lines(string(textdiff.Diff("a", []byte(a), "b", []byte(b)))) {
		sign := line[:1]
		text := strings.TrimSuffix(line[1:], "\n")
		switch {
		case len(d.Lines) == maxDiffLines:
			d.Truncated = true
		case sign == "@" && inHunk:
			d.Lines = append(d.Lines, diffLine{Sign: sign})
		case sign == "@":
			inHunk = true
		case inHunk && sign != `\`: // A backslash marks a missing final newline.
			d.Lines = append(d.Lines, diffLine{Sign: sign, Text: text})
		}
	}

	return d
}
