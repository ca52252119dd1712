package web

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

//go:embed templates
var templateFiles embed.FS

// templates maps each file name to its parsed template, which includes the shared page layout.
var templates = func() map[string]*template.Template {
	layout := template.Must(template.New("layout.html").Funcs(templateFuncs).ParseFS(templateFiles, "templates/layout.html", "templates/charts.html"))
	all := map[string]*template.Template{}
	for _, name := range []string{"list.html", "job.html", "diff.html", "usage.html", "error.html"} {
		all[name] = template.Must(template.Must(layout.Clone()).ParseFS(templateFiles, "templates/"+name))
	}
	return all
}()

var templateFuncs = template.FuncMap{
	"lower": func(v any) string { return strings.ToLower(fmt.Sprint(v)) },
	"deletionStatus": func(reason history.DeletionReason) string {
		switch reason {
		case history.DeletionReasonTTLExpired:
			return "Deleted after its TTL expired"
		case history.DeletionReasonRequested:
			return "Deleted on request"
		case history.DeletionReasonUnknown:
			return "Deletion not observed"
		}
		return "Not deleted"
	},
	"markExplanation": func() string { return history.MarkExplanation },
	"gpuPhases": func(s ledger.Seconds, mark string) any {
		return map[string]any{"Phases": splitByPhase(s), "Mark": mark}
	},
	"hours":           usage.FormatHours,
	"join":            strings.Join,
	"timestamp":       formatTimestamp,
	"duration":        timeline.FormatDuration,
	"seconds":         formatSeconds,
	"jobURL":          func(s history.Summary) string { return "/jobs/" + url.PathEscape(string(s.UID)) },
	"describeFailure": trainjob.DescribeFailure,
	"failureDetails":  inspect.FailureDetails,
	"isRelayed":       trainjob.IsRelayed,
	"wordBreaks":      insertWordBreaks,
	"wholeFlags":      keepFlagsWhole,
}

func formatSeconds(n int64) string { return timeline.FormatDuration(time.Duration(n) * time.Second) }

// wordBoundary matches the word boundaries in an identifier, excluding hyphens.
var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])|([_./])`)

// insertWordBreaks escapes an identifier such as ProgressDeadlineExceeded or eval/train_loss, and
// allows line breaks at word boundaries.
func insertWordBreaks(text string) template.HTML {
	return template.HTML(wordBoundary.ReplaceAllString(template.HTMLEscapeString(text), "$1$3<wbr>$2"))
}

// flagWord matches a command-line flag with its value, and the white space before it.
var flagWord = regexp.MustCompile(`(^|\s)(-\S+)`)

// keepFlagsWhole escapes a command, and prevents line breaks at the hyphens of its flags.
func keepFlagsWhole(command string) template.HTML {
	return template.HTML(flagWord.ReplaceAllString(template.HTMLEscapeString(command), `$1<span>$2</span>`))
}

// formatTimestamp renders t as a <time> element in UTC. page.js converts it to the browser's time zone.
func formatTimestamp(t time.Time) template.HTML {
	if t.IsZero() {
		return "-"
	}
	t = t.UTC()
	return template.HTML(`<time datetime="` + t.Format(time.RFC3339) + `">` + t.Format("2006-01-02 15:04:05") + " UTC</time>")
}

// renderPage executes the template with the given file name.
func renderPage(name, title string, data any) ([]byte, error) {
	var b bytes.Buffer
	err := templates[name].ExecuteTemplate(&b, "layout.html", map[string]any{"Title": title, "Data": data})
	return b.Bytes(), err
}
