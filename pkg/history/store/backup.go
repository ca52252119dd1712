package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"

	sqlitedriver "modernc.org/sqlite"
)

// ErrBackupUnsupported is returned for the backup of a PostgreSQL database.
var ErrBackupUnsupported = errors.New("backup is only supported for SQLite: use pg_dump to back up PostgreSQL")

// Backup writes a consistent copy of a SQLite history database to file, which must not exist. It
// neither changes the database, nor blocks concurrent reads and writes.
func Backup(ctx context.Context, database, file string) error {
	source, err := openForBackup(ctx, database)
	if err != nil {
		return err
	}
	defer source.Close()

	if err := createPrivateFile(file); err != nil {
		return fmt.Errorf("failed to create the backup: %w", err)
	}
	if err := copyPages(ctx, source, file, func() error { return nil }); err != nil {
		return errors.Join(err, os.Remove(file))
	}

	return nil
}

// StreamBackup is like Backup, but writes the copy to out. It needs space for a temporary copy in
// tempDir, which does not remain even if the process is killed.
func StreamBackup(ctx context.Context, database, tempDir string, out io.Writer) error {
	source, err := openForBackup(ctx, database)
	if err != nil {
		return err
	}
	defer source.Close()

	temp, err := os.CreateTemp(tempDir, "backup-")
	if err != nil {
		return fmt.Errorf("failed to create a temporary copy: %w", err)
	}
	defer temp.Close()

	// The file loses its name while it is empty, so the kernel frees it when this process exits.
	if err := copyPages(ctx, source, temp.Name(), func() error { return os.Remove(temp.Name()) }); err != nil {
		_ = os.Remove(temp.Name()) // It usually has no name by now.
		return err
	}

	_, err = io.Copy(out, temp)
	return err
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

// copyPages copies source to an empty file with https://sqlite.org/backup.html. It calls opened
// after it has opened the file, and before it writes to it.
func copyPages(ctx context.Context, source *sql.DB, file string, opened func() error) error {
	// A journal would be a second file, and SQLite refuses to create one for a file without a name.
	uri, err := fileURI(file, "_pragma=journal_mode(OFF)")
	if err != nil {
		return err
	}

	conn, err := source.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	type backuper interface {
		NewBackup(uri string) (*sqlitedriver.Backup, error)
	}
	err = conn.Raw(func(driverConn any) error {
		backup, err := driverConn.(backuper).NewBackup(uri)
		if err != nil {
			return err
		}
		if err = opened(); err == nil {
			_, err = backup.Step(-1) // One step reads all pages in one transaction.
		}

		return errors.Join(err, backup.Finish())
	})
	if err != nil {
		return fmt.Errorf("failed to write the backup: %w", err)
	}

	return nil
}
