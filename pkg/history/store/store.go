package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"

	"github.com/trainjob/controller/pkg/history"
)

//go:embed migrations
var files embed.FS

func migrations(d *dialect) (fs.FS, error) { return fs.Sub(files, d.folder) }

// Store is an archive in a database. It is for several goroutines.
type Store struct {
	database       string
	dialect        *dialect
	writer, reader *sql.DB
}

var _ history.Reader = (*Store)(nil)

// Open opens an archive, and makes or migrates its tables. The database is the path of a file,
// which SQLite keeps, or the URL of a database of PostgreSQL.
func Open(ctx context.Context, database string) (*Store, error) {
	d, writer, reader, err := open(database)
	if err != nil {
		return nil, fmt.Errorf("open the archive: %w", err)
	}
	s := &Store{database: database, dialect: d, writer: writer, reader: reader}
	if err := s.migrate(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open the archive: %w", err), s.Close())
	}
	return s, nil
}

// Close ends all connections.
func (s *Store) Close() error {
	if s.reader == s.writer {
		return s.writer.Close()
	}
	return errors.Join(s.reader.Close(), s.writer.Close())
}

// Ping says whether the database answers.
func (s *Store) Ping(ctx context.Context) error { return s.reader.PingContext(ctx) }

// ErrNoBackup is what an archive in PostgreSQL says to a backup.
var ErrNoBackup = errors.New("an archive in PostgreSQL is backed up as that is: with pg_dump")

// Backup copies the archive into a new file, as it is at one moment, while others read and
// write it.
func (s *Store) Backup(ctx context.Context, file string) error {
	if s.dialect.backup == "" {
		return ErrNoBackup
	}
	// Through a connection of its own: the reader's may not write, and others wait for the
	// writer's.
	db, err := openFile(s.database, "")
	if err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, s.dialect.backup, file); err != nil {
		return errors.Join(fmt.Errorf("back up into %s: %w", file, err), db.Close())
	}
	return db.Close()
}

// within carries out a transaction.
func (s *Store) within(ctx context.Context, do func(*sql.Tx) error) error {
	tx, err := s.writer.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := do(tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}
