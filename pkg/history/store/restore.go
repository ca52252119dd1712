package store

import (
	"bufio"
	"compress/gzip"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
)

// Restore adds the records of a backup to an existing database, and returns their number. The backup can be
// from any earlier version, and a history server can use the database meanwhile. Restore removes
// nothing and never replaces an object with an older version, so it is safe to repeat.
//
// adopt maps the names of namespaces to their current UIDs, and gives each of them the records of
// the last namespace with that name in the backup. Restore needs space for a copy of the backup in tempDir.
func Restore(ctx context.Context, database, tempDir string, backup io.Reader, adopt map[string]types.UID) (restored int, err error) {
	existing, err := openExisting(ctx, database)
	if err != nil {
		return 0, err
	}
	_ = existing.Close() // It was only read.

	// The name is constant, so that a restore removes the copy of one that was killed.
	dir := filepath.Join(tempDir, "trainjob-history-restore")
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return 0, fmt.Errorf("failed to create a temporary copy: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	source, err := openCopy(ctx, filepath.Join(dir, "backup.db"), backup)
	if err != nil {
		return 0, err
	}
	defer source.Close()

	previousUIDs := map[string]string{}
	for name := range adopt {
		if previousUIDs[name], err = source.lastNamespaceUID(ctx, name); err != nil {
			return 0, err
		}
	}

	target, err := Open(ctx, database)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, target.Close()) }()

	// The restarted server would assume that it had seen the backup's active TrainJobs and pods for as
	// long as it has watched. The marks do not replace what it has recorded of those that still exist.
	if err := markVanished(ctx, source, target); err != nil {
		return 0, fmt.Errorf("failed to prepare the backup: %w", err)
	}

	restored, err = target.moveFrom(ctx, source)
	if err != nil {
		return restored, fmt.Errorf("failed after %d records, so repeat the restore: %w", restored, err)
	}

	for name, uid := range adopt {
		_, err := target.writer.ExecContext(ctx,
			"UPDATE jobs SET namespace_uid = $1 WHERE namespace = $2 AND namespace_uid = $3", string(uid), name, previousUIDs[name])
		if err != nil {
			return restored, fmt.Errorf("failed to give the records to namespace %q: %w", name, err)
		}
	}

	return restored, nil
}

// openCopy writes a backup to file, verifies that it is complete, and migrates it to the current schema.
func openCopy(ctx context.Context, file string, backup io.Reader) (*Store, error) {
	backup, err := decompress(backup)
	if err != nil {
		return nil, fmt.Errorf("invalid backup: %w", err)
	}

	out, err := createPrivateFile(file)
	if err != nil {
		return nil, fmt.Errorf("failed to create a temporary copy: %w", err)
	}
	size, err := io.Copy(out, backup)
	if err = errors.Join(err, out.Close()); err != nil {
		return nil, fmt.Errorf("failed to copy the backup: %w", err)
	}

	if size == 0 {
		return nil, errors.New("invalid backup: it is empty. To pass a backup to kubectl exec, use its flag -i")
	}
	if err := verifyFile(ctx, file, size); err != nil {
		return nil, fmt.Errorf("invalid backup of %d bytes: %w: use the complete output of the backup command", size, err)
	}

	source, err := Open(ctx, file)
	if err != nil {
		return nil, fmt.Errorf("invalid backup: %w", err)
	}

	return source, nil
}

// decompress returns the database in a backup, which the backup command can have compressed.
func decompress(backup io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(backup)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}

// verifyFile returns an error unless file is a complete and undamaged history database.
func verifyFile(ctx context.Context, file string, size int64) error {
	db, err := openHistory(ctx, file)
	if err != nil {
		return err
	}
	defer db.Close()

	// SQLite reads the missing end of the last page as zeros, which its check does not always notice.
	var wantSize int64
	var result string
	err = db.QueryRowContext(ctx, "SELECT page_count * page_size, quick_check FROM pragma_page_count, pragma_page_size, pragma_quick_check").
		Scan(&wantSize, &result)
	switch {
	case err != nil:
		return err
	case size < wantSize:
		return fmt.Errorf("it is truncated from %d bytes", wantSize)
	case result != "ok":
		return fmt.Errorf("it is damaged: %s", result)
	}

	return nil
}

// SetNamespace records that a name belongs to the namespace with the given UID, for lastNamespaceUID.
func (s *Store) SetNamespace(ctx context.Context, name string, uid types.UID) error {
	_, err := s.writer.ExecContext(ctx, `INSERT INTO namespaces (name, uid) VALUES ($1, $2)
	  ON CONFLICT (name) DO UPDATE SET uid = $2 WHERE namespaces.uid <> $2`, name, string(uid))
	return err
}

// lastNamespaceUID returns the UID of the last namespace with the given name, which must have records.
// Earlier namespaces with that name can have belonged to other teams. If SetNamespace has never
// been called for the name, as in the backup of an earlier version, the newest record decides.
func (s *Store) lastNamespaceUID(ctx context.Context, name string) (uid string, err error) {
	err = s.reader.QueryRowContext(ctx, `SELECT namespace_uid FROM jobs LEFT JOIN namespaces ON namespaces.name = namespace
	  WHERE namespace = $1 AND namespace_uid <> '' AND COALESCE(namespaces.uid, '') IN ('', namespace_uid)
	  ORDER BY created DESC, id DESC LIMIT 1`, name).Scan(&uid)
	if errors.Is(err, sql.ErrNoRows) {
		return "", fmt.Errorf("cannot adopt namespace %q: the backup has no records of the last namespace with that name. "+
			"Correct the name, or omit it", name)
	}
	return uid, wrapReadError(err)
}

// markVanished ends the active TrainJobs and pods of a backup, if a server has watched the cluster
// for target since then.
func markVanished(ctx context.Context, backup, target *Store) error {
	start, backupErr := backup.WatchedUntil(ctx)
	end, err := target.WatchedUntil(ctx)
	if err := errors.Join(backupErr, err); err != nil || !end.After(start) {
		return err
	}

	var changes []history.Change
	err = backup.ForEachPod(ctx, func(job types.UID, pod *corev1.Pod) {
		if history.MayBeRunning(pod) {
			vanished := timeline.MarkVanished(pod, timeline.Gap{Start: start, End: end})
			changes = append(changes, history.Change{UID: job, Pods: []corev1.Pod{*vanished}})
		}
	})
	if err := errors.Join(err, backup.Write(ctx, changes)); err != nil {
		return err
	}

	_, err = backup.MarkVanished(ctx, nil, end)
	return err
}
