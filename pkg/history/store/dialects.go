package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	_ "modernc.org/sqlite" // the driver "sqlite"
)

// dialect is what the two databases have not in common.
type dialect struct {
	driver string
	goose  goose.Dialect
	// folder of the migrations.
	folder string
	// used is how many bytes are taken by what is kept.
	used string
	// compact gives room back to the file system, where that does not happen by itself.
	compact string
	// backup copies everything, as it is at one moment, into the file $1.
	backup string
}

var (
	sqlite = dialect{
		driver: "sqlite", goose: goose.DialectSQLite3, folder: "migrations/sqlite",
		used:    "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
		compact: "PRAGMA incremental_vacuum(2000)",
		backup:  "VACUUM INTO $1",
	}
	// What pg_total_relation_size says includes rows that are deleted already, so that a limit
	// by it would delete more and more.
	postgreSQL = dialect{
		driver: "pgx", goose: goose.DialectPostgres, folder: "migrations/postgres",
		used: "SELECT (SELECT COUNT(*) * 1000 FROM jobs) + (SELECT COALESCE(SUM(octet_length(data) + 100), 0) FROM parts)::bigint",
	}
)

// IsURL says whether a database is one of PostgreSQL, and not a file.
func IsURL(database string) bool {
	return strings.HasPrefix(database, "postgres://") || strings.HasPrefix(database, "postgresql://")
}

// readers of SQLite at a time. There is one writer.
const readers = 8

// open connects to the database: a URL of PostgreSQL, or the path of a file. Writes and reads
// go through connections of their own, so that a page never waits for a write.
func open(database string) (d *dialect, writer, reader *sql.DB, err error) {
	if IsURL(database) {
		db, err := sql.Open(postgreSQL.driver, database)
		if err != nil {
			return nil, nil, nil, err
		}
		db.SetMaxOpenConns(2 * readers)
		return &postgreSQL, db, db, nil
	}
	if writer, err = openFile(database, "_auto_vacuum=INCREMENTAL&_journal_mode=WAL&_txlock=immediate"); err != nil {
		return nil, nil, nil, err
	}
	writer.SetMaxOpenConns(1)
	if reader, err = openFile(database, "_query_only=1"); err != nil {
		return nil, nil, nil, errors.Join(err, writer.Close())
	}
	reader.SetMaxOpenConns(readers)
	reader.SetMaxIdleConns(readers)
	return &sqlite, writer, reader, nil
}

// openFile opens a file of SQLite. With a write-ahead log a commit outlives the death of the
// process, and with synchronous=NORMAL the machine's death leaves the file whole, without the
// last commits perhaps: they are seen anew.
func openFile(path, settings string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	file := url.URL{Scheme: "file", Path: path, RawQuery: "_busy_timeout=30000&_synchronous=NORMAL&" + settings}
	return sql.Open(sqlite.driver, file.String())
}

// migrate brings the tables up to date. Of several replicas that start together one does it,
// and the others wait.
func (s *Store) migrate(ctx context.Context) error {
	files, err := migrations(s.dialect)
	if err != nil {
		return err
	}
	options := []goose.ProviderOption{goose.WithDisableGlobalRegistry(true), goose.WithTableName("migrations"), goose.WithLogger(goose.NopLogger())}
	if s.dialect == &postgreSQL {
		locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 300))
		if err != nil {
			return err
		}
		options = append(options, goose.WithSessionLocker(locker))
	}
	provider, err := goose.NewProvider(s.dialect.goose, s.writer, files, options...)
	if err != nil {
		return err
	}
	if _, err := provider.Up(ctx); err != nil {
		return fmt.Errorf("bring the tables up to date: %w", err)
	}
	return nil
}
