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

// StreamBackup writes a consistent copy of a history database to out, as a SQLite file. It writes
// nothing if the database is damaged. It neither changes the database, nor blocks concurrent reads
// and writes. Only PostgreSQL needs space for a temporary copy.
func StreamBackup(ctx context.Context, database string, out io.Writer) error {
	db, err := openExisting(ctx, database)
	if err == nil && IsURL(database) {
		db, err = convertToSQLite(ctx, db)
	}
	if err != nil {
		return err
	}
	defer db.Close()

	// One transaction checks and reads all pages, including those in the write-ahead log.
	source, err := db.BeginTx(ctx, nil)
	if err != nil {
		return wrapReadError(err)
	}
	defer func() { _ = source.Rollback() }()

	// SQLite does not check the content of the pages that hold a large object.
	var result string
	err = source.QueryRowContext(ctx, `SELECT iif(EXISTS (SELECT 1 FROM parts WHERE NOT json_valid(CAST(data AS TEXT))),
	  'an object is not valid JSON', integrity_check) FROM pragma_integrity_check`).Scan(&result)
	if err != nil {
		return fmt.Errorf("failed to check the database, so keep your previous backup: %w", err)
	}
	if result != "ok" {
		return fmt.Errorf("the database is damaged, so restore your previous backup to a new one: %s", result)
	}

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

// convertToSQLite copies a PostgreSQL database to a temporary SQLite database, and closes the former.
func convertToSQLite(ctx context.Context, postgres *sql.DB) (*sql.DB, error) {
	defer postgres.Close()
	source, err := postgres.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return nil, wrapReadError(err)
	}
	defer func() { _ = source.Rollback() }()

	// A database without a name belongs to one connection, and leaves no file behind if the process is killed.
	db, err := sql.Open("sqlite", "file:?_auto_vacuum=INCREMENTAL")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	target := &Store{dialect: &sqlite, writer: db, reader: db}

	const versionSQL = "SELECT MAX(version_id) FROM migrations"
	var stored, supported int
	err = errors.Join(target.migrate(ctx),
		source.QueryRowContext(ctx, versionSQL).Scan(&stored), db.QueryRowContext(ctx, versionSQL).Scan(&supported))
	if err == nil && stored != supported {
		err = fmt.Errorf("it has schema version %d instead of %d: use the same version as the history server", stored, supported)
	}
	for table, columns := range tableColumns {
		if err == nil {
			insert := fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", table, columns, wordRegexp.ReplaceAllString(columns, "?"))
			err = target.copyTable(ctx, source, table, insert)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("failed to copy the database: %w", err), db.Close())
	}

	return db, nil
}

// openExisting opens the history database in --database, of any version, without creating or migrating it.
func openExisting(ctx context.Context, database string) (*sql.DB, error) {
	if err := ValidateDatabase(database); err != nil {
		return nil, fmt.Errorf("invalid --database: %w", err)
	}

	db, err := openHistory(ctx, database)
	if err != nil {
		flag := "--database" // A URL can contain a password.
		if !IsURL(database) {
			flag += fmt.Sprintf(" %q", database)
		}
		return nil, fmt.Errorf("invalid %s: %w: use the same value as the running history server", flag, err)
	}

	return db, nil
}

// openHistory opens a database for reading, and returns an error unless it has the history's tables.
func openHistory(ctx context.Context, database string) (db *sql.DB, err error) {
	if IsURL(database) {
		_, db, _, err = open(database)
	} else if _, err = os.Stat(database); err == nil {
		db, err = openFile(database, "mode=ro")
	}
	if err != nil {
		return nil, err
	}

	if _, err := db.ExecContext(ctx, "SELECT 1 FROM migrations, jobs, parts LIMIT 0"); err != nil {
		return nil, errors.Join(fmt.Errorf("it is damaged, unreachable or not a history database: %w", err), db.Close())
	}

	return db, nil
}
