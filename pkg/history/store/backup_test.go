package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readDir returns the content of each file in a directory.
func readDir(t *testing.T, dir string) map[string]string {
	t.Helper()

	entries, err := os.ReadDir(dir)
	must(t, err)
	files := map[string]string{}
	for _, entry := range entries {
		data, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		must(t, err)
		files[entry.Name()] = string(data)
	}

	return files
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(data []byte) (int, error) { return f(data) }

func TestStreamBackup(t *testing.T) {
	dir := t.TempDir()
	database := filepath.Join(dir, "history.db")
	live := openStore(t, database)
	withLargeLog := func(c *history.Change) { c.Logs = []history.Log{{Text: strings.Repeat("x", 3<<20)}} }
	mustWrite(t, live, newChange("a", 1, withLargeLog))
	files := len(readDir(t, dir))

	var streamed bytes.Buffer
	must(t, StreamBackup(t.Context(), database, writerFunc(func(data []byte) (int, error) {
		// SIGPIPE and SIGKILL run no cleanup, so there must never be a copy on the volume.
		if got := len(readDir(t, dir)); got != files {
			t.Errorf("got %d files during the backup, want %d", got, files)
		}
		mustWrite(t, live, newChange(fmt.Sprint("during-", streamed.Len()), 1, withLargeLog))
		return streamed.Write(data)
	})))

	restored := filepath.Join(t.TempDir(), "history.db")
	must(t, os.WriteFile(restored, streamed.Bytes(), 0o600))
	s := openStore(t, restored)
	checkIntegrity(t, s)
	if page, err := s.List(t.Context(), history.Query{}); err != nil || len(page.Jobs) != 1 || len(mustGetRecord(t, s, "a-uid").Logs) != 1 {
		t.Errorf("got %d records (error: %v), want the one from before the backup, with its log", len(page.Jobs), err)
	}

	err := StreamBackup(t.Context(), database, writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe }))
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got error %v after an interruption, want ErrClosedPipe", err)
	}
}

func TestBackupRejectsOtherFiles(t *testing.T) {
	for name, create := range map[string]func(path string){
		"an empty file": func(path string) { must(t, os.WriteFile(path, nil, 0o644)) },
		"a text file":   func(path string) { must(t, os.WriteFile(path, []byte(strings.Repeat("text\n", 100)), 0o644)) },
		"another database": func(path string) {
			db, err := openFile(path, "")
			must(t, err)
			_, err = db.Exec("CREATE TABLE jobs (id INTEGER)")
			must(t, errors.Join(err, db.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "file")
			create(path)
			before := readDir(t, dir)

			for _, err := range []error{Backup(t.Context(), path, path+".backup"), StreamBackup(t.Context(), path, io.Discard)} {
				if err == nil || !strings.Contains(err.Error(), "invalid --database") {
					t.Errorf("got error %v, want one about --database", err)
				}
			}
			if after := readDir(t, dir); len(after) != 1 || after["file"] != before["file"] {
				t.Errorf("the file has changed, or the directory has %d files instead of 1", len(after))
			}
		})
	}
}

// Whichever page is damaged, a backup either fails without output, or has every record.
func TestBackupOfDamagedDatabase(t *testing.T) {
	const pageSize = 4096
	whole, original := backupOf(t, newChange("a", 1, withEvents(2, 3*pageSize)))

	for page := range len(whole) / pageSize {
		damaged := bytes.Clone(whole)
		clear(damaged[page*pageSize:][:pageSize])
		database := filepath.Join(t.TempDir(), "history.db")
		must(t, os.WriteFile(database, damaged, 0o600))

		var backup bytes.Buffer
		if err := StreamBackup(t.Context(), database, &backup); err != nil {
			if backup.Len() > 0 {
				t.Errorf("page %d: got %d bytes and the error %v, want no output", page+1, backup.Len(), err)
			}
			continue
		}

		target := filepath.Join(t.TempDir(), "history.db")
		s := openStore(t, target)
		_, err := restore(t, target, backup.Bytes(), nil)
		must(t, err)
		if diff := cmp.Diff(mustGetRecord(t, original, "a-uid"), mustGetRecord(t, s, "a-uid")); diff != "" {
			t.Errorf("page %d: unexpected record (-want +got):\n%s", page+1, diff)
		}
	}
}

func TestBackupOfOtherPostgreSQLSchema(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		_, err := openStore(t, database).writer.ExecContext(t.Context(), "INSERT INTO migrations (version_id, is_applied) VALUES (1000, true)")
		must(t, err)
		// A copy of SQLite's pages has every table, but a conversion would miss the unknown ones.
		if err := StreamBackup(t.Context(), database, io.Discard); strings.Contains(fmt.Sprint(err), "version 1000") != IsURL(database) {
			t.Errorf("got error %v, want one about the version only for PostgreSQL", err)
		}
	})
}

func TestBackupOfStoppedServer(t *testing.T) {
	database, backup := filepath.Join(t.TempDir(), "history.db"), filepath.Join(t.TempDir(), "backup.db")
	s := openStore(t, database)
	mustWrite(t, s, newChange("a", 1))
	must(t, s.Close())

	must(t, Backup(t.Context(), database, backup))
	if files := readDir(t, filepath.Dir(backup)); len(files) != 1 {
		t.Errorf("the backup has %d files, want 1", len(files))
	}
	mustGetRecord(t, openStore(t, backup), "a-uid")
}

func TestFilesArePrivate(t *testing.T) {
	dir := t.TempDir()
	database := filepath.Join(dir, "history.db")
	mustWrite(t, openStore(t, database), newChange("a", 1))
	must(t, Backup(t.Context(), database, filepath.Join(dir, "backup.db")))

	expectPrivate := func(names ...string) {
		t.Helper()
		for _, name := range names {
			info, err := os.Stat(filepath.Join(dir, name))
			must(t, err)
			if info.Mode() != 0o600 {
				t.Errorf("%s has the mode %v, want 0600", name, info.Mode())
			}
		}
	}
	expectPrivate("history.db", "history.db-wal", "history.db-shm", "backup.db")

	for _, suffix := range []string{"", "-wal", "-shm"} {
		must(t, os.Chmod(database+suffix, 0o644))
	}
	openStore(t, database)
	expectPrivate("history.db", "history.db-wal", "history.db-shm")
}

// The guide says to run pg_restore on an empty database before the server starts.
func TestPgRestoreBeforeTheServerStarts(t *testing.T) {
	if postgresErr != nil {
		t.Skip(postgresErr)
	}

	createDatabase := func() string {
		database, err := server.CreateDatabase(t.Context(), fmt.Sprintf("test%d", databases.Add(1)))
		must(t, err)
		return database
	}

	database := createDatabase()
	original := openStore(t, database)
	mustWrite(t, original, newChange("a", 1, withPod("p"), withEvents(2, 10)))
	must(t, original.RecordWatched(t.Context(), builders.Time(10), builders.Time(20)))
	archive := filepath.Join(t.TempDir(), "history.dump")
	must(t, server.Run(t.Context(), "pg_dump", "--format=custom", "--file", archive, "--dbname", database))

	empty := createDatabase()
	must(t, server.Run(t.Context(), "pg_restore", "--dbname", empty, archive))
	restored := openStore(t, empty)
	mustWrite(t, restored, newChange("b", 2)) // Its ID must follow the restored ones.
	mustGetRecord(t, restored, "b-uid")
	if diff := cmp.Diff(mustGetRecord(t, original, "a-uid"), mustGetRecord(t, restored, "a-uid")); diff != "" {
		t.Errorf("unexpected record (-want +got):\n%s", diff)
	}

	started := createDatabase()
	openStore(t, started)
	if err := server.Run(t.Context(), "pg_restore", "--dbname", started, archive); !strings.Contains(fmt.Sprint(err), "already exists") {
		t.Errorf("got error %v after the server has started, want pg_restore to fail", err)
	}
}
