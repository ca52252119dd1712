package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// MarkVanished marks a stored TrainJob as vanished if its UID is not in the existing set and it is not
// already deleted, and settles its outcome from the stored events. It returns the number of
// TrainJobs marked. A later write of the TrainJob clears the mark.
func (s *Store) MarkVanished(ctx context.Context, existing sets.Set[types.UID], now time.Time) (int, error) {
	lastSeen, err := s.WatchedUntil(ctx)
	if err != nil {
		return 0, err
	}

	known, err := scanStrings(s.reader.QueryContext(ctx, "SELECT uid FROM jobs WHERE deletion_reason = '' ORDER BY uid"))
	if err != nil {
		return 0, wrapReadError(err)
	}

	vanished := slices.DeleteFunc(known, func(uid string) bool { return existing.Has(types.UID(uid)) })
	mark := func(summary *history.Summary) {
		if summary.DeletionReason == history.DeletionReasonNone {
			// The local clock may be skewed.
			summary.MarkVanished(timeline.Gap{Start: lastSeen, End: trainjob.LatestTime(now, summary.Created, summary.Finished)})
		}
	}

	for batch := range slices.Chunk(vanished, batchSize) {
		err := s.inTx(ctx, func(tx *sql.Tx) error {
			for _, uid := range batch {
				if err := settle(ctx, tx, uid, mark); err != nil {
					return fmt.Errorf("failed to mark TrainJob %s as deleted: %w", uid, err)
				}
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}

	return len(vanished), nil
}

// settleMigrated settles the records that a migration has listed. That needs the latest schema, so
// it follows the last migration.
func (s *Store) settleMigrated(ctx context.Context) error {
	uids, err := scanStrings(s.writer.QueryContext(ctx, "SELECT uid FROM unsettled ORDER BY uid"))
	if err != nil || len(uids) == 0 {
		return err
	}

	return s.inTx(ctx, func(tx *sql.Tx) error {
		for _, uid := range uids {
			if err := settle(ctx, tx, uid, nil); err != nil {
				return fmt.Errorf("failed to migrate the record of TrainJob %s: %w", uid, err)
			}
		}

		_, err := tx.ExecContext(ctx, "DELETE FROM unsettled")
		return err
	})
}

// settle applies edit, which may be nil, to a stored summary, and then updates the summary from the
// record's events and transitions.
func settle(ctx context.Context, tx *sql.Tx, uid string, edit func(*history.Summary)) error {
	var id int64
	summary, err := scanSummary(tx.QueryRowContext(ctx, "SELECT "+summaryColumns+", id FROM jobs WHERE uid = $1", uid).Scan, &id)
	if errors.Is(err, history.ErrNotFound) {
		return nil // purged
	}
	if err != nil {
		return err
	}

	r := &history.Record{Summary: summary}
	if edit != nil {
		edit(&r.Summary)
	}

	// One damaged record must not block the writes of all others. Record reports the error.
	if readParts(ctx, tx, r, fmt.Sprintf("kind IN (%d, %d, %d)", kindTrainJob, kindEvent, kindTransition)) == nil {
		r.Settle()
	}

	_, err = tx.ExecContext(ctx, `UPDATE jobs SET state = $2, reason = $3, message = $4, restarts = $5, finished = $6, deleted = $7,
	  deletion_reason = $8, queue_seconds = $9, run_seconds = $10, uncertain = $11, counted_until = $12 WHERE id = $1`,
		id, sanitize(string(r.State)), sanitize(r.Reason), sanitizeMessage(r.Message), r.Restarts, timeToMicros(r.Finished), timeToMicros(r.Deleted),
		string(r.DeletionReason), r.QueueSeconds, r.RunSeconds, boolToInt(r.Uncertain), timeToMicros(r.LastUpdateTime))
	if err != nil {
		return err
	}

	return account(ctx, tx, id, nil)
}

// ForEachPod calls visit with each stored pod of the TrainJobs that are not deleted, and the UID of its TrainJob.
func (s *Store) ForEachPod(ctx context.Context, visit func(job types.UID, pod *corev1.Pod)) error {
	rows, err := s.reader.QueryContext(ctx,
		"SELECT uid, data FROM jobs CROSS JOIN parts WHERE deletion_reason = '' AND job = id AND kind = $1", kindPod)
	if err != nil {
		return wrapReadError(err)
	}

	var job types.UID
	var data []byte
	return wrapReadError(forEachRow(rows, []any{&job, &data}, func() {
		// One damaged pod must not keep the server from becoming ready. Record reports the error.
		if pod := new(corev1.Pod); history.Unmarshal(data, pod) == nil {
			visit(job, pod)
		}
	}))
}
