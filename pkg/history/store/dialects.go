package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // registers the "pgx" driver
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	sqlitedriver "modernc.org/sqlite"
	sqlitelib "modernc.org/sqlite/lib"
)

// dialect holds the differences between SQLite and PostgreSQL.
type dialect struct {
	driver string
	goose  goose.Dialect
	// migrationsDir is the embedded directory of schema migrations.
	migrationsDir string
	// substringPosition is the function that returns the position of its second argument in its first, or 0.
	substringPosition string
	// compact is the statement that releases free pages to the file system. It is empty if no
	// explicit step is needed.
	compact string
	// backup is the statement that writes a consistent copy of the database to the file $1. It is
	// empty if backups are not supported.
	backup string
}

var (
	sqlite = dialect{
		driver:            "sqlite",
		goose:             goose.DialectSQLite3,
		migrationsDir:     "migrations/sqlite",
		substringPosition: "instr",
		compact:           "PRAGMA incremental_vacuum(2000)",
		backup:            "VACUUM INTO $1",
	}
	postgreSQL = dialect{
		driver:            "pgx",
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

// maxReaders is the maximum number of SQLite read connections. There is only one write connection.
const maxReaders = 8

// open connects to a PostgreSQL URL or a SQLite file. For SQLite, reads and writes use separate connection
// pools so that reads never wait for a write.
func open(database string) (d *dialect, writer, reader *sql.DB, err error) {
	if IsURL(database) {
		db, err := sql.Open(postgreSQL.driver, database)
		if err != nil {
			return nil, nil, nil, err
		}
		db.SetMaxOpenConns(2 * maxReaders)
		return &postgreSQL, db, db, nil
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
	file := url.URL{Scheme: "file", Path: path, RawQuery: "_busy_timeout=30000&_synchronous=NORMAL&" + settings}
	return sql.Open(sqlite.driver, file.String())
}

// migrate applies the schema migrations. On PostgreSQL, a session lock prevents replicas from
// migrating concurrently.
func (s *Store) migrate(ctx context.Context) error {
	migrations, err := fs.Sub(files, s.dialect.migrationsDir)
	if err != nil {
		return err
	}

	options := []goose.ProviderOption{
		goose.WithDisableGlobalRegistry(true),
		goose.WithTableName("migrations"),
		goose.WithLogger(goose.NopLogger()),
	}
	if s.dialect == &postgreSQL {
		locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 300))
		if err != nil {
			return err
		}
		options = append(options, goose.WithSessionLocker(locker))
	}

	provider, err := goose.NewProvider(s.dialect.goose, s.writer, migrations, options...)
	if err != nil {
		return err
	}
	if _, err := provider.Up(ctx); err != nil {
		return fmt.Errorf("failed to migrate schema: %w", err)
	}

	return nil
}
