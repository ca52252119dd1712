package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
)

const (
	defaultLimit = 50
	maxLimit     = 500
	// sortThreshold is the row count threshold for choosing a query plan. Below it, sorting is
	// faster than an ordered index scan.
	sortThreshold = 1000
	// backwardPrefix starts a cursor that selects the rows before its position, instead of those after it.
	backwardPrefix = "before."
)

// sortOrders maps each history.SortKey to a column. Each column has an index named jobs_by_COLUMN
// that also covers the filters, so a selective filter requires at most one scan of that index.
var sortOrders = map[history.SortKey]struct {
	column string
	// activeStates lists the states in which this duration keeps increasing between database updates.
	activeStates string
	// paused is the condition under which it does not increase in those states.
	paused string
}{
	history.SortByCreated: {column: "created"},
	history.SortByGPUs:    {column: "gpus"},
	history.SortByQueueTime: {
		column:       "queue_seconds",
		activeStates: "('Pending', 'Suspended', 'Running')",
		paused:       "state = 'Running' AND initializing = 0",
	},
	history.SortByRunTime: {column: "run_seconds", activeStates: "('Running', 'Stalled')", paused: "initializing = 1"},
}

// List returns one page of the TrainJobs that match q. It returns history.ErrInvalidCursor if
// q.Cursor is malformed.
func (s *Store) List(ctx context.Context, q history.Query) (history.Page, error) {
	where := s.conditionsForQuery(&q)
	limit := defaultLimit
	if q.Limit > 0 {
		limit = min(q.Limit, maxLimit)
	}

	order := sortOrders[cmp.Or(q.Sort, history.SortByCreated)]
	position, backward := strings.CutPrefix(q.Cursor, backwardPrefix)
	direction := "DESC"
	after := "<"
	if q.Ascending != backward {
		direction = "ASC"
		after = ">"
	}

	// The durations of active TrainJobs grow past a cursor, so all pages sort by their values at the time of the first.
	var key, id int64
	sortTime := cmp.Or(q.StaleSince, q.Now).Unix()
	if n, _ := fmt.Sscanf(position, "%d.%d.%d", &key, &id, &sortTime); q.Cursor != "" && n < 2 {
		return history.Page{}, history.ErrInvalidCursor
	}

	index := order.column
	if q.State != "" {
		var n int
		err := s.reader.QueryRowContext(ctx, "SELECT COUNT(*) FROM (SELECT 1 FROM jobs WHERE state = $1 LIMIT $2) AS matches",
			sanitize(string(q.State)), sortThreshold).Scan(&n)
		if err != nil {
			return history.Page{}, wrapReadError(err)
		}
		if n < sortThreshold {
			index = "state"
		}
	}

	selectPage := func(value, index, condition string) string {
		all := append(slices.Clone(where.all), condition)
		if q.Cursor != "" {
			all = append(all, fmt.Sprintf("(%s, id) %s (%d, %d)", value, after, key, id))
		}
		return fmt.Sprintf("SELECT * FROM (SELECT %s, id, %s AS sort_key FROM %s WHERE %s ORDER BY sort_key %s, id %[5]s LIMIT %d) AS page",
			summaryColumns, value, s.jobsTableWithIndex(index), strings.Join(all, " AND "), direction, limit+1)
	}

	query := selectPage(order.column, index, "TRUE")
	if order.activeStates != "" {
		current := fmt.Sprintf("%s + CASE WHEN counted_until = 0 OR (%s) THEN 0 ELSE %d - counted_until / 1000000 END",
			order.column, order.paused, timeToMicros(time.Unix(sortTime, 0))/1e6)
		query = selectPage(order.column, index, "state NOT IN "+order.activeStates) + " UNION ALL " +
			selectPage(current, "state", "state IN "+order.activeStates)
	}

	rows, err := s.reader.QueryContext(ctx, fmt.Sprintf("%s ORDER BY sort_key %s, id %[2]s", query, direction), where.args...)
	if err != nil {
		return history.Page{}, wrapReadError(err)
	}
	defer rows.Close()

	jobs := []history.Summary{}
	var positions []string
	for len(jobs) < limit && rows.Next() {
		row, err := scanSummary(rows.Scan, &id, &key)
		if err != nil {
			return history.Page{}, err
		}

		row.MarkStale(q.StaleSince)
		row.AdvanceTo(q.Now)
		jobs = append(jobs, row)
		positions = append(positions, fmt.Sprintf("%d.%d.%d", key, id, sortTime))
	}

	page := newPage(jobs, positions, q.Cursor, rows.Next())
	return page, wrapReadError(errors.Join(rows.Err(), rows.Close()))
}

// newPage returns the page for the rows that were read from cursor, in the order of reading. hasMore
// is true if further rows follow in that order.
func newPage(jobs []history.Summary, positions []string, cursor string, hasMore bool) history.Page {
	page := history.Page{Jobs: jobs}
	if len(jobs) == 0 {
		return page
	}

	hasPrevious := cursor != ""
	hasNext := hasMore
	if strings.HasPrefix(cursor, backwardPrefix) {
		slices.Reverse(jobs)
		slices.Reverse(positions)
		hasPrevious, hasNext = hasNext, hasPrevious
	}

	if hasPrevious {
		page.Previous = backwardPrefix + positions[0]
	}
	if hasNext {
		page.Next = positions[len(positions)-1]
	}

	return page
}

// jobsTableWithIndex returns the FROM expression for the jobs table. For SQLite, it forces the use
// of the index on column. Otherwise, the query planner would use the index on a filter column, and
// then read and sort all matching rows.
func (s *Store) jobsTableWithIndex(column string) string {
	if s.dialect == &sqlite {
		return "jobs INDEXED BY jobs_by_" + column
	}
	return "jobs"
}

// CountByState returns the number of TrainJobs in each state that match q, ignoring q.State.
func (s *Store) CountByState(ctx context.Context, q history.Query) (map[trainer.TrainJobState]int, error) {
	q.State = ""
	where := s.conditionsForQuery(&q)

	// One range scan per state is faster than GROUP BY.
	var selects []string
	values := make([]any, len(history.States))
	for i, state := range history.States {
		all := append([]string{"state = '" + string(state) + "'"}, where.all...)
		selects = append(selects, "(SELECT COUNT(*) FROM "+s.jobsTableWithIndex("state")+" WHERE "+strings.Join(all, " AND ")+")")
		values[i] = new(int)
	}

	if err := s.reader.QueryRowContext(ctx, "SELECT "+strings.Join(selects, ", "), where.args...).Scan(values...); err != nil {
		return nil, wrapReadError(err)
	}

	counts := map[trainer.TrainJobState]int{}
	for i, state := range history.States {
		counts[state] = *values[i].(*int)
	}

	return counts, nil
}

// conditions holds the WHERE clauses of a query and their arguments.
type conditions struct {
	all  []string
	args []any
}

// add appends a condition and replaces each ? in it with the placeholder of the next argument.
func (c *conditions) add(condition string, args ...any) {
	for _, arg := range args {
		c.args = append(c.args, arg)
		condition = strings.Replace(condition, "?", fmt.Sprintf("$%d", len(c.args)), 1)
	}
	c.all = append(c.all, condition)
}

func (s *Store) conditionsForQuery(q *history.Query) *conditions {
	c := &conditions{}
	if q.State != "" {
		c.add("state = ?", sanitize(string(q.State)))
	}
	if q.Runtime != "" {
		c.add("runtime = ?", sanitize(q.Runtime))
	}

	for _, requirement := range q.Labels {
		c.addLabelRequirement(s.dialect, requirement)
	}

	if !q.After.IsZero() {
		c.add("created >= ?", timeToMicros(q.After))
	}
	if !q.Before.IsZero() {
		c.add("created < ?", timeToMicros(q.Before))
	}

	if q.Namespaces != nil {
		args := []any{""} // IN requires at least one value.
		for _, namespace := range q.Namespaces {
			args = append(args, sanitize(namespace))
		}
		c.add("namespace IN (?"+strings.Repeat(", ?", len(q.Namespaces))+")", args...)
	}

	if text := strings.ToLower(q.Text); strings.Trim(text, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
		c.add("1 = 0") // the text contains a character that is invalid in names
	} else if text != "" {
		c.add("name LIKE ?", "%"+sanitize(text)+"%")
	}

	if q.NamespaceUIDs != nil {
		var uids []any
		for _, uid := range q.NamespaceUIDs {
			uids = append(uids, string(uid))
		}
		c.add("namespace_uid IN (NULL"+strings.Repeat(", ?", len(uids))+")", uids...)
	}

	return c
}
