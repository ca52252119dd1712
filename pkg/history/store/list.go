package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/trainjob/controller/pkg/history"
)

const (
	usualLimit = 50
	mostLimit  = 500
	// fewNames are so few jobs with a text in their names that they are looked at one by one,
	// whatever else is asked for. Of a text that more of them have, a page is soon full.
	fewNames = 1000
)

// List returns the jobs that a query chooses, the youngest first.
func (s *Store) List(ctx context.Context, q history.Query) (history.Page, error) {
	where, err := s.conditions(ctx, &q)
	if err != nil {
		return history.Page{}, err
	}
	limit := min(cmp.Or(max(q.Limit, 0), usualLimit), mostLimit)
	var jobs []listed
	if q.Namespaces == nil {
		jobs, err = s.page(ctx, where, limit+1)
	}
	// Each namespace has its own order in the index; the pages of all are put together.
	namespaces := slices.Clone(q.Namespaces)
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		var some []listed
		in := where.clone()
		in.add("namespace = ?", clean(namespace))
		if some, err = s.page(ctx, in, limit+1); err != nil {
			break
		}
		jobs = youngest(append(jobs, some...), limit+1)
	}
	if err != nil {
		return history.Page{}, fmt.Errorf("read the archive: %w", err)
	}
	page := history.Page{Jobs: make([]history.Summary, 0, len(jobs))}
	for i, job := range jobs {
		if i == limit {
			page.Next = cursorOf(&jobs[i-1])
			break
		}
		page.Jobs = append(page.Jobs, job.Summary)
	}
	return page, nil
}

func youngest(jobs []listed, most int) []listed {
	slices.SortFunc(jobs, func(a, b listed) int { return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.id, a.id)) })
	return jobs[:min(len(jobs), most)]
}

// conditions of a query, with their arguments.
type conditions struct {
	all  []string
	args []any
	// byName says that the jobs are looked up by their numbers, not along an index of time.
	byName bool
}

// add a condition, in which each ? is the next argument.
func (c *conditions) add(condition string, args ...any) {
	for _, arg := range args {
		c.args = append(c.args, arg)
		condition = strings.Replace(condition, "?", fmt.Sprintf("$%d", len(c.args)), 1)
	}
	c.all = append(c.all, condition)
}

func (c *conditions) clone() *conditions {
	return &conditions{all: slices.Clone(c.all), args: slices.Clone(c.args), byName: c.byName}
}

func (s *Store) conditions(ctx context.Context, q *history.Query) (*conditions, error) {
	c := &conditions{}
	if q.State != "" {
		c.add("state = ?", clean(string(q.State)))
	}
	if q.Runtime != "" {
		c.add("runtime = ?", clean(q.Runtime))
	}
	if !q.After.IsZero() {
		c.add("created >= ?", micros(q.After))
	}
	if !q.Before.IsZero() {
		c.add("created < ?", micros(q.Before))
	}
	if q.Cursor != "" {
		var created, id int64
		if n, err := fmt.Sscanf(q.Cursor, "%d.%d", &created, &id); n != 2 || err != nil {
			return nil, history.ErrCursor
		}
		c.add("(created, id) < (?, ?)", created, id)
	}
	if q.Text != "" {
		return c, s.named(ctx, c, strings.ToLower(q.Text))
	}
	return c, nil
}

func cursorOf(l *listed) string { return fmt.Sprintf("%d.%d", micros(l.Created), l.id) }

// named adds the condition that a word in a job's name begins with a text.
func (s *Store) named(ctx context.Context, c *conditions, text string) error {
	if strings.Trim(text, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
		c.add("1 = 0") // no name has such a character
		return nil
	}
	// ~ comes after every character of a name.
	ids, err := texts(s.reader.QueryContext(ctx, "SELECT job FROM words WHERE word >= $1 AND word < $2 LIMIT $3", text, text+"~", fewNames+1))
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	if len(ids) > fewNames {
		c.add("(name LIKE ? OR name LIKE ? OR name LIKE ?)", text+"%", "%-"+text+"%", "%."+text+"%")
	} else {
		c.byName = true
		c.add("id IN (" + strings.Join(append(ids, "0"), ", ") + ")")
	}
	return nil
}

// page reads so many of the youngest jobs for which all conditions hold.
func (s *Store) page(ctx context.Context, where *conditions, most int) ([]listed, error) {
	query, args := where.query(most)
	rows, err := s.reader.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var jobs []listed
	for rows.Next() {
		job, err := scanSummary(rows.Scan)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, job)
	}
	return jobs, cmp.Or(rows.Err(), rows.Close())
}

func (c *conditions) query(most int) (text string, args []any) {
	query := "SELECT " + columns + " FROM jobs"
	if len(c.all) > 0 {
		query += " WHERE " + strings.Join(c.all, " AND ")
	}
	// An expression is in no index: + keeps the database from walking one in vain.
	order := " ORDER BY created DESC, id DESC"
	if c.byName {
		order = " ORDER BY +created DESC, id DESC"
	}
	return fmt.Sprintf("%s%s LIMIT %d", query, order, most), c.args
}
