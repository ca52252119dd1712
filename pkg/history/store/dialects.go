package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	sqlitedriver "modernc.org/sqlite"
	sqlitelib "modernc.org/sqlite/lib"
)

// dialect holds the differences between SQLite and PostgreSQL.
type dialect struct {
	goose goose.Dialect
	// migrationsDir is the embedded directory of schema migrations.
	migrationsDir string
	// substringPosition is the function that returns the position of its second argument in its first, or 0.
	substringPosition string
	// compact is the statement that releases free pages to the file system. It is empty if no
	// explicit step is needed.
	compact string
}

var (
	sqlite = dialect{
		goose:             goose.DialectSQLite3,
		migrationsDir:     "migrations/sqlite",
		substringPosition: "instr",
		compact:           "PRAGMA incremental_vacuum(2000)",
	}
	postgreSQL = dialect{
		goose:             goose.DialectPostgres,
		migrationsDir:     "migrations/postgres",
		substringPosition: "strpos",
	}
)

// isDataError reports whether an error was caused by invalid row data.
func isDataError(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		// The SQLSTATE classes are data exception, integrity constraint violation and program limit exceeded.
		return slices.ContainsFunc([]string{"22", "23", "54"}, func(class string) bool {
			return strings.HasPrefix(e.Code, class)
		})
	}

	e, ok := errors.AsType[*sqlitedriver.Error](err)
	// The low byte is the primary result code.
	return ok && slices.Contains([]int{sqlitelib.SQLITE_TOOBIG, sqlitelib.SQLITE_CONSTRAINT, sqlitelib.SQLITE_MISMATCH}, e.Code()&0xff)
}

// IsURL reports whether database is a PostgreSQL URL rather than a SQLite file path.
func IsURL(database string) bool {
	return strings.HasPrefix(database, "postgres://") || strings.HasPrefix(database, "postgresql://")
}

// connectionStringRegexp matches a URL, and PostgreSQL's keyword/value connection string.
var connectionStringRegexp = regexp.MustCompile(`://|(^|\s)(host|hostaddr|port|dbname|user|password|passfile|service|sslmode)\s*=`)

// ValidateDatabase returns an error unless database is a PostgreSQL URL or a plausible file path.
// The error does not quote the value, which can contain a password.
func ValidateDatabase(database string) error {
	isPath := database != "" && !connectionStringRegexp.MatchString(database)
	if !isPath && !IsURL(database) {
		return errors.New("must be a file path such as /data/history.db, or a URL such as postgres://user@host/name. " +
			"Other connection strings, such as host=NAME, are not supported")
	}

	return nil
}

// maxReaders is the maximum number of SQLite read connections. There is only one write connection.
const maxReaders = 8

// open connects to a PostgreSQL URL or a SQLite file. For SQLite, reads and writes use separate connection
// pools so that reads never wait for a write.
func open(database string) (d *dialect, writer, reader *sql.DB, err error) {
	if IsURL(database) {
		config, err := pgx.ParseConfig(database)
		if err != nil {
			return nil, nil, nil, err
		}
		// Behind a pooler such as PgBouncer, each transaction can get another session, which lacks
		// the statements that the default mode has prepared.
		if config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
			config.DefaultQueryExecMode = pgx.QueryExecModeExec
		}

		db := stdlib.OpenDB(*config)
		db.SetMaxOpenConns(2 * maxReaders)
		return &postgreSQL, db, db, nil
	}

	if err := restrictFile(database); err != nil {
		return nil, nil, nil, err
	}
	if writer, err = openFile(database, "_auto_vacuum=INCREMENTAL&_journal_mode=WAL&_txlock=immediate"); err != nil {
		return nil, nil, nil, err
	}
	writer.SetMaxOpenConns(1)

	// Index scans exceed SQLite's page cache, so use memory-mapped I/O to avoid a system call for each page.
	if reader, err = openFile(database, "_query_only=1&_pragma=mmap_size(2147418112)"); err != nil {
		return nil, nil, nil, errors.Join(err, writer.Close())
	}
	reader.SetMaxOpenConns(maxReaders)
	reader.SetMaxIdleConns(maxReaders)

	return &sqlite, writer, reader, nil
}

// openFile opens a SQLite file. In WAL mode, commits survive a process crash. With
// synchronous=NORMAL, a power failure can lose the latest commits but does not corrupt the file,
// and the collector lists all objects again after a restart.
func openFile(path, settings string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	uri := url.URL{Scheme: "file", Path: path, RawQuery: "_busy_timeout=30000&_synchronous=NORMAL&" + settings}
	return sql.Open("sqlite", uri.String())
}

// privateMode is the mode of databases and backups, which have the commands and logs of all tenants.
const privateMode = 0o600

// createPrivateFile creates an empty file, which must not exist.
func createPrivateFile(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, privateMode)
}

// restrictFile creates a SQLite file with privateMode, or gives that mode to the existing files.
// SQLite creates the other files of a database with the mode of the first.
func restrictFile(path string) error {
	created, err := createPrivateFile(path)
	if err == nil {
		return created.Close()
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}

	for _, file := range []string{path, path + "-wal", path + "-shm"} {
		// A pod can have access through fsGroup to the files of another user, whose mode it cannot change.
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			if err := os.Chmod(file, privateMode); err != nil && !errors.Is(err, fs.ErrPermission) {
				return err
			}
		}
	}

	return nil
}

// migrate applies the schema migrations. On PostgreSQL, a lock prevents replicas from migrating
// concurrently.
func (s *Store) migrate(ctx context.Context) error {
	migrations, err := fs.Sub(files, s.dialect.migrationsDir)
	if err != nil {
		return err
	}

	provider, err := goose.NewProvider(s.dialect.goose, s.writer, migrations,
		goose.WithDisableGlobalRegistry(true), goose.WithTableName("migrations"), goose.WithLogger(goose.NopLogger()))
	if err != nil {
		return err
	}

	if s.dialect == &postgreSQL {
		// A transaction of its own holds the lock, because a pooler would pass a session's lock on to other clients.
		tx, err := s.writer.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // If this fails, the connection is closed, which releases the lock too.

		if _, err := tx.ExecContext(ctx, "SELECT pg_advisory_xact_lock($1)", lock.DefaultLockID); err != nil {
			return fmt.Errorf("failed to lock the schema: %w", err)
		}
	}

	if _, err := provider.Up(ctx); err != nil {
		return fmt.Errorf("failed to migrate schema: %w", err)
	}

	stored, supported, err := provider.GetVersions(ctx)
	if err != nil {
		return fmt.Errorf("failed to read the schema version: %w", err)
	}
	if stored > supported {
		return fmt.Errorf("the database has schema version %d, and this version of the history server supports up to %d: "+
			"run the newer version again, or restore a backup from before the upgrade", stored, supported)
	}

	return s.settleMigrated(ctx)
}
