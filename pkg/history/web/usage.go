package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/pkg/util/textutil"
	"github.com/trainjob/controller/pkg/util/timeutil"
)

// defaultSince is the start of a report without the parameter since.
const defaultSince = "30d"

// groupings lists the choices of the usage page.
var groupings = []struct {
	By    usage.By
	Label string
}{
	{By: usage.ByNamespace, Label: "Namespace"},
	{By: usage.ByRuntime, Label: "Runtime"},
	{By: usage.ByNode, Label: "Node"},
	{By: usage.ByTrainJob, Label: "TrainJob"},
	{By: usage.LabelPrefix + trainer.LabelKueueQueueName, Label: "Queue"},
	{By: usage.LabelPrefix + trainer.LabelSubmitter, Label: "Submitter"},
}

// usageView is the template data for the usage page.
type usageView struct {
	// Report is nil if Error explains which parameter is invalid.
	*usage.Report
	Error string
	Chart *dayChart

	Params     url.Values
	Groupings  any
	Namespaces []string
	States     []trainer.TrainJobState
}

func (s *Server) usageJSON(w http.ResponseWriter, r *http.Request, user *auth.User) error {
	report, err := s.newReport(r, user, usage.MaxRows)
	if err != nil {
		return err
	}

	body, err := json.Marshal(report)
	if err != nil {
		return err
	}

	respond(w, r, http.StatusOK, body)
	return nil
}

func (s *Server) usagePage(w http.ResponseWriter, r *http.Request, user *auth.User) (err error) {
	v := &usageView{Params: r.URL.Query(), Groupings: groupings, States: history.States}
	code := http.StatusOK
	if v.Report, err = s.newReport(r, user, maxTableRows); err == nil {
		v.Chart = newDayChart(v.Report)
	} else if invalid, ok := errors.AsType[*httpError](err); ok { // Keep the form, so that the user can correct it.
		code = invalid.code
		v.Error = textutil.Capitalize(invalid.message) + "."
	} else {
		return err
	}

	if v.Namespaces, _, err = s.getFilterOptions(r.Context(), user); err != nil {
		return err
	}
	if selected := v.Params.Get("namespace"); selected != "" && !slices.Contains(v.Namespaces, selected) {
		v.Namespaces = append(v.Namespaces, selected)
	}

	body, err := renderPage("usage.html", "GPU usage", v)
	if err != nil {
		return err
	}

	respond(w, r, code, body)
	return nil
}

// newReport returns the report that a request selects, for the namespaces that user can read.
func (s *Server) newReport(r *http.Request, user *auth.User, maxRows int) (report *usage.Report, err error) {
	filters, err := s.parseQuery(r, user)
	if err != nil {
		return nil, err
	}

	params := r.URL.Query()
	q := usage.Query{Query: *filters, By: parseBy(params), Node: params.Get("node")}
	q.Limit = min(cmp.Or(q.Limit, maxRows), maxRows)
	if err := q.By.Validate(); err != nil {
		return nil, badRequest("%v", err)
	}

	if q.Since, err = parseBound(params, "since", defaultSince, q.Now); err != nil {
		return nil, err
	}
	if q.Until, err = parseBound(params, "until", "0s", q.Now); err != nil {
		return nil, err
	}
	if !q.Since.Before(q.Until) {
		return nil, badRequest("invalid period from %s until %s: since must be earlier than until, and defaults to %s",
			q.Since.UTC().Format(time.RFC3339), q.Until.UTC().Format(time.RFC3339), defaultSince)
	}

	err = withLimit(r.Context(), s.lists, user, func() (err error) {
		report, err = usage.NewReport(r.Context(), s.Store, q)
		return err
	})
	if errors.Is(err, usage.ErrTooManyGroups) {
		return nil, badRequest("%v", err)
	}

	return report, err
}

// parseBy returns the grouping. The page has a field of its own for the key of a label.
func parseBy(params url.Values) usage.By {
	if key := strings.TrimSpace(params.Get("label")); key != "" {
		return usage.By(usage.LabelPrefix + key)
	}
	return cmp.Or(usage.By(params.Get("by")), usage.ByNamespace)
}

// parseBound parses a date, a timestamp, or a duration before now, as a whole second.
func parseBound(params url.Values, name, fallback string, now time.Time) (time.Time, error) {
	text := cmp.Or(strings.TrimSpace(params.Get(name)), fallback)
	if ago, err := timeutil.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago).Truncate(time.Second), nil
	}

	at, err := parseTime(url.Values{name: {text}}, name, 0)
	if err != nil || at.Year() > 9000 || at.Year() < 1970 { // JSON cannot encode every year.
		return at, badRequest("invalid %s %.100q: must be a duration such as 30d or 12h, a date such as 2026-03-01, "+
			"or a timestamp such as 2026-03-01T12:00:00Z", name, text)
	}

	return at.Truncate(time.Second), nil
}

// Selected returns the grouping that the form shows.
func (v *usageView) Selected() usage.By { return parseBy(v.Params) }

// CustomLabel returns the key of the selected label, unless it is one of the groupings.
func (v *usageView) CustomLabel() string {
	for _, grouping := range groupings {
		if grouping.By == v.Selected() {
			return ""
		}
	}
	return v.Selected().Label()
}

// Link returns the URL of the TrainJobs in a row of the table, or "".
func (v *usageView) Link(index int) string {
	if index >= len(v.Rows) {
		return ""
	}

	row := v.Rows[index]
	params := maps.Clone(v.Params)
	switch key := v.By.Label(); {
	case v.By == usage.ByTrainJob:
		return "/jobs/" + url.PathEscape(string(row.UID))
	case key != "":
		selector := fmt.Sprintf("%s=%s", key, row.Key)
		if row.Key == "" {
			selector = "!" + key
		}
		params.Set("labelSelector", strings.TrimPrefix(strings.TrimSpace(params.Get("labelSelector"))+","+selector, ","))
	case row.Key == "":
		return ""
	default:
		params.Set(string(v.By), row.Key)
	}

	params.Set("by", string(usage.ByTrainJob))
	maps.DeleteFunc(params, func(name string, values []string) bool { return name == "label" || values[0] == "" })

	return "/usage?" + params.Encode()
}
