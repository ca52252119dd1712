package web

import (
	"fmt"
	"net/http"
	"strings"

	textdiff "github.com/rogpeppe/go-internal/diff"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/inspect"
)

// maxDiffLines limits the number of diff lines per document.
const maxDiffLines = 3000

// diffView is the template data for the page that compares two TrainJobs. The older TrainJob comes first.
type diffView struct {
	Jobs      [2]history.Summary
	Fields    []fieldDiff
	Documents []documentDiff
}

// fieldDiff compares a summary field, or the last reported value of a metric, between two TrainJobs.
type fieldDiff struct {
	Name   string
	Values [2]string
}

// Equal reports whether both TrainJobs have the same value.
func (f fieldDiff) Equal() bool { return f.Values[0] == f.Values[1] }

// documentDiff is a unified diff of two YAML documents, with three lines of context.
type documentDiff struct {
	Name      string
	Lines     []diffLine
	Truncated bool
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
	return s.serveRecords(w, r, user, renderDiff, uids...)
}

func renderDiff(records []*history.Record) ([]byte, error) {
	a := records[0]
	b := records[1]
	if b.Created.Before(a.Created) {
		a, b = b, a
	}

	v := &diffView{Jobs: [2]history.Summary{a.Summary, b.Summary}}
	add := func(name string, a, b any) {
		v.Fields = append(v.Fields, fieldDiff{Name: name, Values: [2]string{fmt.Sprint(a), fmt.Sprint(b)}})
	}
	add("State", a.State, b.State)
	add("Reason", a.Reason, b.Reason)
	add("Runtime", a.Runtime, b.Runtime)
	add("Training pods", a.Nodes, b.Nodes)
	add("GPUs", a.GPUs, b.GPUs)
	add("Restarts", a.Restarts, b.Restarts)
	add("Queue time", formatSeconds(a.QueueSeconds), formatSeconds(b.QueueSeconds))
	add("Run time", formatSeconds(a.RunSeconds), formatSeconds(b.RunSeconds))

	if sourceA, sourceB := inspect.GetSource(a.TrainJob), inspect.GetSource(b.TrainJob); sourceA.Command != "" || sourceB.Command != "" {
		add("Command", sourceA.Command, sourceB.Command)
		add("Commit", sourceA.Revision(), sourceB.Revision())
	}

	metricsA := lastMetrics(a)
	metricsB := lastMetrics(b)
	for _, name := range sets.List(sets.KeySet(metricsA).Union(sets.KeySet(metricsB))) {
		add(name, metricsA[name], metricsB[name])
	}

	yamlOrError := func(yaml string, err error) string {
		if err != nil {
			return "# " + err.Error()
		}
		return yaml
	}

	v.Documents = []documentDiff{
		diffDocuments("TrainJob", yamlOrError(specYAML(a)), yamlOrError(specYAML(b))),
		diffDocuments("Runtime", a.Snapshot, b.Snapshot),
		diffDocuments("JobSet", yamlOrError(renderJobSet(a)), yamlOrError(renderJobSet(b))),
	}

	return renderPage("diff.html", a.Name+" and "+b.Name, v)
}

func lastMetrics(record *history.Record) map[string]string {
	if n := len(record.ProgressHistory); n > 0 {
		return record.ProgressHistory[n-1].Metrics
	}
	return nil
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
