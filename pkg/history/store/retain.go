package store

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
)

// Retention says how much is kept. What it does not limit, is 0.
type Retention struct {
	// Age since a job is gone.
	Age time.Duration
	// Bytes that the archive takes.
	Bytes int64
}

// batch is how many jobs are deleted at a time: others write in between.
const batch = 200

// Purge deletes what is older, or more, than is to be kept, the jobs that are gone for longest
// first, and returns how many. Jobs that are still in the cluster stay, whatever they take.
//
// Age counts from the creation of the youngest job, if that is before now: a clock that is
// ahead deletes nothing that would not have been deleted anyway.
func (s *Store) Purge(ctx context.Context, keep Retention, now time.Time) (deleted int, err error) {
	if keep.Age > 0 {
		youngest, err := s.number(ctx, "SELECT COALESCE(MAX(created), 0) FROM jobs")
		if err != nil {
			return 0, err
		}
		before := min(youngest, micros(now)) - keep.Age.Microseconds()
		for n := batch; n == batch; deleted += n {
			if n, err = s.delete(ctx, before); err != nil {
				return deleted, err
			}
		}
	}
	if keep.Bytes > 0 {
		n, err := s.shrink(ctx, keep.Bytes, micros(now)+1)
		deleted += n
		if err != nil {
			return deleted, err
		}
	}
	return deleted, s.compact(ctx, deleted)
}

// shrink deletes until the archive takes no more than it may, or all jobs that are gone.
func (s *Store) shrink(ctx context.Context, most, before int64) (deleted int, err error) {
	for {
		used, err := s.Used(ctx)
		if err != nil || used <= most {
			return deleted, err
		}
		jobs, err := s.number(ctx, "SELECT COUNT(*) FROM jobs")
		if err != nil {
			return deleted, err
		}
		// To look how much is used takes PostgreSQL long. Half of what the average job says has
		// to go is certainly not too much; then it is looked again.
		goal := int(float64(jobs) * float64(used-most) / float64(used) / 2)
		for some := 0; some <= goal; {
			n, err := s.delete(ctx, before)
			some, deleted = some+n, deleted+n
			if err != nil || n == 0 {
				return deleted, err
			}
		}
	}
}

// Used is how many bytes the archive takes.
func (s *Store) Used(ctx context.Context) (int64, error) { return s.number(ctx, s.dialect.used) }

func (s *Store) number(ctx context.Context, query string) (n int64, err error) {
	if err := s.reader.QueryRowContext(ctx, query).Scan(&n); err != nil {
		return 0, fmt.Errorf("read the archive: %w", err)
	}
	return n, nil
}

// delete up to a batch of jobs that have been gone since before a time.
func (s *Store) delete(ctx context.Context, before int64) (deleted int, err error) {
	err = s.within(ctx, func(tx *sql.Tx) error {
		// Another replica may do the same at the same time: the parts go that belong to the rows
		// which have gone here.
		ids, err := texts(tx.QueryContext(ctx, `DELETE FROM jobs WHERE id IN (SELECT id FROM jobs WHERE ended <> '' AND gone < $1 ORDER BY gone, id LIMIT $2)
		  RETURNING id`, before, batch))
		if err != nil || len(ids) == 0 {
			return err
		}
		deleted = len(ids)
		for _, table := range []string{"parts", "words"} {
			if _, err := tx.ExecContext(ctx, "DELETE FROM "+table+" WHERE job IN ("+strings.Join(ids, ", ")+")"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("delete from the archive: %w", err)
	}
	return deleted, nil
}

// texts are the values of the only column of an answer.
func texts(rows *sql.Rows, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		all = append(all, text)
	}
	return all, cmp.Or(rows.Err(), rows.Close())
}

// compact deletes the snapshots that no job has any more, and gives room back.
func (s *Store) compact(ctx context.Context, deleted int) error {
	if deleted == 0 {
		return nil
	}
	_, err := s.writer.ExecContext(ctx, "DELETE FROM snapshots WHERE NOT EXISTS (SELECT 1 FROM jobs WHERE jobs.digest = snapshots.digest)")
	if err == nil && s.dialect.compact != "" {
		_, err = s.writer.ExecContext(ctx, s.dialect.compact)
	}
	if err != nil {
		return fmt.Errorf("tidy up the archive: %w", err)
	}
	return nil
}

// Vanished marks the jobs that should still be there and are not: they have gone unseen. It
// returns how many. A job that is written again later is there after all.
func (s *Store) Vanished(ctx context.Context, there sets.Set[types.UID], now time.Time) (int, error) {
	known, err := texts(s.reader.QueryContext(ctx, "SELECT uid FROM jobs WHERE ended = ''"))
	if err != nil {
		return 0, fmt.Errorf("read the archive: %w", err)
	}
	gone := slices.DeleteFunc(known, func(uid string) bool { return there.Has(types.UID(uid)) })
	if len(gone) == 0 {
		return 0, nil
	}
	return len(gone), s.within(ctx, func(tx *sql.Tx) error {
		for _, uid := range gone {
			_, err := tx.ExecContext(ctx, `UPDATE jobs SET ended = $1, gone = CASE WHEN $2 > created AND $2 > finished THEN $2 WHEN finished > created THEN finished ELSE created END
			  WHERE uid = $3 AND ended = ''`, string(history.EndUnseen), micros(now), uid)
			if err != nil {
				return fmt.Errorf("mark job %s as gone: %w", uid, err)
			}
		}
		return nil
	})
}
