package store

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrBackupUnsupported is returned for the backup of a PostgreSQL database.
var ErrBackupUnsupported = errors.New("backup is only supported for SQLite: use pg_dump to back up PostgreSQL")

// Backup is like StreamBackup, but writes the copy to file, which must not exist.
func Backup(ctx context.Context, database, file string) error {
	out, err := createPrivateFile(file)
	if err != nil {
		return fmt.Errorf("failed to create the backup: %w", err)
	}

	if err := errors.Join(StreamBackup(ctx, database, out), out.Sync(), out.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}

	return nil
}

// StreamBackup writes a consistent copy of a SQLite history database to out. It neither changes the
// database, nor blocks concurrent reads and writes, and needs no space for a temporary copy.
func StreamBackup(ctx context.Context, database string, out io.Writer) error {
	source, err := openForBackup(ctx, database)
	if err != nil {
		return err
	}
	defer source.Close()

	// One statement reads all pages in one transaction, including those in the write-ahead log.
	// See https://sqlite.org/dbpage.html.
	rows, err := source.QueryContext(ctx, "SELECT data FROM sqlite_dbpage ORDER BY pgno")
	if err != nil {
		return wrapReadError(err)
	}
	defer rows.Close()

	buffered := bufio.NewWriterSize(out, 1<<20)
	for rows.Next() {
		var page sql.RawBytes
		if err := rows.Scan(&page); err != nil {
			return wrapReadError(err)
		}
		if _, err := buffered.Write(page); err != nil {
			return fmt.Errorf("failed to write the backup: %w", err)
		}
	}

	return errors.Join(wrapReadError(rows.Err()), buffered.Flush())
}

// openForBackup opens a history database of any version read-only.
func openForBackup(ctx context.Context, database string) (*sql.DB, error) {
	if IsURL(database) {
		return nil, ErrBackupUnsupported
	}
	if err := ValidateDatabase(database); err != nil {
		return nil, fmt.Errorf("invalid --database: %w", err)
	}
	if _, err := os.Stat(database); err != nil {
		return nil, fmt.Errorf("invalid --database %q: %w", database, err)
	}

	db, err := openHistoryFile(ctx, database)
	if err != nil {
		return nil, fmt.Errorf("invalid --database %q: %w: use the same value as the history server", database, err)
	}

	return db, nil
}

// openHistoryFile opens a SQLite file read-only, and returns an error unless it has the history's tables.
func openHistoryFile(ctx context.Context, file string) (*sql.DB, error) {
	db, err := openFile(file, "mode=ro")
	if err != nil {
		return nil, err
	}

	var tables int
	err = db.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name IN ('migrations', 'jobs', 'parts')").Scan(&tables)
	if err == nil && tables < 3 {
		err = errors.New("not a history database")
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	return db, nil
}
