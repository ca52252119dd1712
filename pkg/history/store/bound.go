package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/trainjob/controller/pkg/history"
)

// bound takes away what there is too much of: whoever may create a job can have it run into
// any number of pods and events.
func (w *rowWriter) bound(ctx context.Context, id int64) error {
	rows, err := w.tx.QueryContext(ctx, "SELECT kind, COUNT(*) FROM parts WHERE job = $1 GROUP BY kind HAVING COUNT(*) > $2", id, history.MostPoints)
	if err != nil {
		return err
	}
	defer rows.Close()
	counts := map[kind]int{}
	for rows.Next() {
		var k kind
		var n int
		if err := rows.Scan(&k, &n); err != nil {
			return err
		}
		counts[k] = n
	}
	if err := cmp.Or(rows.Err(), rows.Close()); err != nil {
		return err
	}
	for k, n := range counts {
		switch {
		case k == kindPoint && n > 2*history.MostPoints: // so that it is seldom done
			err = w.thin(ctx, id)
		case k != kindPoint && n > history.Most:
			_, err = w.tx.ExecContext(ctx, `DELETE FROM parts WHERE job = $1 AND kind = $2 AND name IN
			  (SELECT name FROM parts WHERE job = $1 AND kind = $2 ORDER BY time, name LIMIT $3)`, id, k, n-history.Most)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// thin leaves a selection of a job's progress that shows the whole curve.
func (w *rowWriter) thin(ctx context.Context, id int64) error {
	rows, err := w.tx.QueryContext(ctx, "SELECT name, data FROM parts WHERE job = $1 AND kind = $2 ORDER BY time, name", id, kindPoint)
	if err != nil {
		return err
	}
	defer rows.Close()
	var names []string
	var points []history.Point
	for rows.Next() {
		var name string
		var data []byte
		if err := rows.Scan(&name, &data); err != nil {
			return err
		}
		if err := appendTo[history.Point](&points, data); err != nil {
			return err
		}
		names = append(names, name)
	}
	if err := cmp.Or(rows.Err(), rows.Close()); err != nil {
		return err
	}
	kept := history.Thin(points, history.MostPoints)
	for i, name := range names {
		if _, keep := slices.BinarySearch(kept, i); keep {
			continue
		}
		if _, err := w.tx.ExecContext(ctx, "DELETE FROM parts WHERE job = $1 AND kind = $2 AND name = $3", id, kindPoint, name); err != nil {
			return err
		}
	}
	return nil
}
