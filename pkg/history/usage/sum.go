package usage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
)

const (
	// MaxRows is the highest value of Query.Limit.
	MaxRows = 10_000
	// maxGroups bounds the memory of a report, because tenants choose the values of labels.
	maxGroups = 100_000
	// maxCauses does the same for the reasons on a node, which a tenant's preflight check can choose.
	maxCauses = 100

	day = 24 * 60 * 60
)

// ErrTooManyGroups is returned if a report would have to add up more than maxGroups rows.
var ErrTooManyGroups = fmt.Errorf("the report has over %d different values: select a shorter period, or one namespace", maxGroups)

// Query selects the TrainJobs and the period of a report. Limit is the number of rows.
type Query struct {
	history.Query
	Since time.Time
	Until time.Time
	By    By
	// Node, if set, selects the TrainJobs with a failure on that node, and counts only those failures.
	Node string
}

// group is a row while it is added up.
type group struct {
	Row
	namespaces sets.Set[string]
	causes     map[string]int
}

// sum is a report while it is added up.
type sum struct {
	Query
	// since and until bound the period, and now is the time until which an active TrainJob counts.
	since, until, now int64
	gaps              []timeline.Gap

	groups map[string]*group
	others *Row
	// smallest is the last row that has been kept, once there are others.
	smallest *Row
	total    Row
	days     map[int64]*ledger.Seconds

	// These count the TrainJobs that have marked values, by cause.
	unobserved, unlimited, unaccounted int
}

// NewReport reads the ledgers that match a query. Its memory usage does not depend on their number.
func NewReport(ctx context.Context, store history.Reader, q Query) (*Report, error) {
	coverage, err := store.Coverage(ctx)
	if err != nil {
		return nil, err
	}
	if !q.StaleSince.IsZero() {
		coverage.Gaps = append(coverage.Gaps, timeline.Gap{Start: q.StaleSince, End: q.Now})
	}

	q.Limit = min(cmp.Or(q.Limit, MaxRows), MaxRows)
	s := &sum{
		Query:  q,
		since:  q.Since.Unix(),
		until:  q.Until.Unix(),
		now:    min(q.Until.Unix(), cmp.Or(q.StaleSince, q.Now).Unix()),
		gaps:   coverage.Gaps,
		groups: map[string]*group{},
		days:   map[int64]*ledger.Seconds{},
	}

	ledgers := history.LedgerQuery{Query: q.Query, Since: q.Since, Until: q.Until, GroupBy: history.GroupByLabel, Label: q.By.Label()}
	switch q.By {
	case ByNamespace, ByNode:
		ledgers.GroupBy = history.GroupByNamespace
	case ByRuntime:
		ledgers.GroupBy = history.GroupByRuntime
	case ByTrainJob:
		ledgers.GroupBy = history.GroupByTrainJob
	}
	if err := store.ForEachLedger(ctx, ledgers, s.add); err != nil {
		return nil, err
	}

	report := s.report()
	s.explain(report, coverage)

	return report, nil
}

// add adds the ledger of one TrainJob.
func (s *sum) add(key string, l *ledger.Ledger) error {
	if l == nil {
		s.unaccounted++
		return nil
	}

	failures := slices.DeleteFunc(l.Failures, func(f ledger.Failure) bool {
		isElsewhere := s.Node != "" && f.Node != s.Node
		return isElsewhere || f.Time < s.since || f.Time >= s.until
	})
	if isUnrelated := s.Node != "" && len(failures) == 0; isUnrelated || s.Since.After(s.Now) {
		return nil
	}

	hasGap := s.overlapsGap(l)
	row := Row{
		TrainJobs:               1,
		GPUSeconds:              l.Sum(s.since, s.now),
		GPUHoursUncertain:       l.UsesGPUs && (l.Uncertain || hasGap),
		FailedAttempts:          len(failures),
		FailedAttemptsUncertain: l.FailuresUncertain || hasGap,
	}
	if l.HasFailed {
		row.FailedJobGPUSeconds = row.GPUSeconds.Total()
	}

	if l.Uncertain || hasGap {
		s.unobserved++
	} else if l.FailuresUncertain {
		s.unlimited++
	}

	s.total.add(&row)
	s.addDays(l)

	switch s.By {
	case ByNode:
		s.addFailures(key, failures, row.FailedAttemptsUncertain)
	case ByTrainJob:
		row.Key = key
		s.addTrainJob(&row)
	default:
		s.group(key).add(&row)
	}

	if len(s.groups) > maxGroups {
		return ErrTooManyGroups
	}

	return nil
}

// addTrainJob adds a row that is complete, so that the smaller ones can be combined already.
func (s *sum) addTrainJob(row *Row) {
	if s.smallest != nil && s.compare(row, s.smallest) > 0 {
		s.others.add(row)
		return
	}

	s.group(row.Key).add(row)
	if len(s.groups) > 2*s.Limit {
		s.smallest = &s.keepLargest()[s.Limit-1].Row
	}
}

func (s *sum) overlapsGap(l *ledger.Ledger) bool {
	i := sort.Search(len(s.gaps), func(i int) bool { return s.gaps[i].End.Unix() > l.Start })
	return i < len(s.gaps) && s.gaps[i].Start.Unix() < l.End
}

func (s *sum) group(key string) *group {
	g := s.groups[key]
	if g == nil {
		key = strings.Clone(key) // It can be a part of all labels.
		g = &group{Row: Row{Key: key}}
		s.groups[key] = g
	}
	return g
}

func (s *sum) addDays(l *ledger.Ledger) {
	for _, i := range l.Intervals {
		end := min(i.End, s.now)
		for start := max(i.Start, s.since); start < end; {
			midnight := start - start%day
			if s.days[midnight] == nil {
				s.days[midnight] = &ledger.Seconds{}
			}

			next := min(midnight+day, end)
			*s.days[midnight].In(i.Phase) += i.GPUs * (next - start)
			start = next
		}
	}
}

func (s *sum) addFailures(namespace string, failures []ledger.Failure, isUncertain bool) {
	for _, f := range failures {
		g := s.group(f.Node)
		if g.namespaces == nil {
			g.namespaces = sets.New[string]()
			g.causes = map[string]int{}
		}

		g.add(&Row{FailedAttempts: 1, FailedAttemptsUncertain: isUncertain})
		g.Namespaces = g.namespaces.Insert(namespace).Len()
		if len(g.causes) < maxCauses || g.causes[f.Reason] > 0 {
			g.causes[f.Reason]++
		}
		if cmp.Or(cmp.Compare(g.causes[f.Reason], g.causes[g.Cause]), cmp.Compare(g.Cause, f.Reason)) > 0 {
			g.Cause = f.Reason
		}
	}
}

// compare orders the rows of the report.
func (s *sum) compare(a, b *Row) int {
	// The failures without a node accuse no node, so they come last.
	if s.By == ByNode && (a.Key == "" || b.Key == "") {
		return strings.Compare(b.Key, a.Key)
	}

	bySize := cmp.Or(b.Namespaces-a.Namespaces, cmp.Compare(b.GPUSeconds.Total(), a.GPUSeconds.Total()), b.FailedAttempts-a.FailedAttempts)
	if bySize != 0 {
		return bySize
	}

	return strings.Compare(a.Key, b.Key)
}

// keepLargest moves the groups beyond the limit to others, and returns the rest in order.
func (s *sum) keepLargest() []*group {
	groups := slices.SortedFunc(maps.Values(s.groups), func(a, b *group) int { return s.compare(&a.Row, &b.Row) })
	kept := min(len(groups), s.Limit)
	for _, g := range groups[kept:] {
		if s.others == nil {
			s.others = &Row{}
		}
		s.others.add(&g.Row)
		delete(s.groups, g.Key)
	}

	return groups[:kept]
}

func (s *sum) report() *Report {
	r := &Report{Since: s.Since.UTC(), Until: s.Until.UTC(), By: s.By, Rows: []Row{}, Total: s.total, Days: []Day{}}
	for _, g := range s.keepLargest() {
		if parts := strings.SplitN(g.Key, "/", 3); s.By == ByTrainJob {
			g.Key = parts[0] + "/" + parts[1]
			g.UID = types.UID(parts[2])
		}
		r.Rows = append(r.Rows, g.Row)
	}
	r.Others = s.others

	for _, start := range slices.Sorted(maps.Keys(s.days)) {
		r.Days = append(r.Days, Day{Start: time.Unix(start, 0).UTC(), GPUSeconds: *s.days[start]})
	}

	return r
}
