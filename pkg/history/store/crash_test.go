package store

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/builders"
)

// writerEnv has the test binary write jobs into the database that it names until it is killed.
const writerEnv = "TRAINJOB_TEST_WRITE_TO"

// writeForEver says of each job that it was written, once it was.
func writeForEver(database string) {
	s, err := Open(context.Background(), database)
	for i := 0; err == nil; i++ {
		c := seen(fmt.Sprintf("job-%d", i), 1, func(c *history.Change) { c.Logs = []history.Log{{Text: strings.Repeat("x", 10_000)}} })
		if err = s.Write(context.Background(), []history.Change{c}); err == nil {
			_, err = fmt.Println(c.UID)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func TestNothingThatWasWrittenIsLostWhenTheProcessIsKilled(t *testing.T) {
	onBoth(t, func(t *testing.T, database string) {
		var reported []string
		for range 3 {
			writer := exec.Command(os.Args[0])
			writer.Env = append(os.Environ(), writerEnv+"="+database)
			out, err := writer.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := writer.Start(); err != nil {
				t.Fatal(err)
			}
			lines := bufio.NewScanner(out)
			for range 30 {
				if !lines.Scan() {
					t.Fatal("the writer has ended by itself")
				}
				reported = append(reported, lines.Text())
			}
			if err := writer.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			for lines.Scan() {
				reported = append(reported, lines.Text())
			}
			_ = writer.Wait() // killed
		}
		s := opened(t, database)
		for _, uid := range reported {
			if life := read(t, s, types.UID(uid)); len(life.Logs) != 1 || len(life.Logs[0].Text) != 10_000 {
				t.Errorf("job %s is there in part", uid)
			}
		}
		write(t, s, seen("later", 1))
		if s.dialect == &sqlite {
			whole(t, s)
		}
	})
}

// whole fails the test unless SQLite finds its file in order.
func whole(t *testing.T, s *Store) {
	t.Helper()
	var verdict string
	if err := s.reader.QueryRowContext(t.Context(), "PRAGMA integrity_check").Scan(&verdict); err != nil || verdict != "ok" {
		t.Errorf("the file is damaged: %s (%v)", verdict, err)
	}
}

func TestAFullDiskLosesNothingAndEndsWithAPurge(t *testing.T) {
	s := opened(t, filepath.Join(t.TempDir(), "archive.db"))
	if _, err := s.writer.ExecContext(t.Context(), "PRAGMA max_page_count = 300"); err != nil {
		t.Fatal(err)
	}
	var full error
	written := 0
	for ; full == nil; written++ {
		full = s.Write(t.Context(), []history.Change{seen(fmt.Sprintf("job-%d", written), 1, gone(history.EndDeleted, written))})
	}
	if !strings.Contains(full.Error(), "full") {
		t.Fatal(full)
	}
	read(t, s, types.UID(fmt.Sprintf("job-%d-uid", written-2)))
	whole(t, s)
	if n, err := s.Purge(t.Context(), Retention{Bytes: 100 * 4096}, builders.At(1_000_000)); n == 0 || err != nil {
		t.Fatalf("%d jobs deleted: %v", n, err)
	}
	write(t, s, seen("later", 1))
	whole(t, s)
}

func TestAWriteWaitsForWhoeverHoldsTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "archive.db")
	s, other := opened(t, file), opened(t, file)
	tx, err := other.writer.BeginTx(t.Context(), nil) // takes the lock at once
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Write(t.Context(), []history.Change{seen("a", 1)}) }()
	// Reading goes on, and shows the state before.
	if _, err := s.Summary(t.Context(), "a-uid"); !errors.Is(err, history.ErrNotFound) {
		t.Error(err)
	}
	select {
	case err := <-done:
		t.Errorf("written while another held the lock (%v)", err)
	default:
	}
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestABackupIsWholeWhileOthersWrite(t *testing.T) {
	s := opened(t, filepath.Join(t.TempDir(), "archive.db"))
	write(t, s, seen("first", 1))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; ctx.Err() == nil && err == nil; i++ {
			err = s.Write(context.WithoutCancel(ctx), []history.Change{seen(fmt.Sprintf("job-%d", i), 1)})
		}
		done <- err
	}()
	copied := filepath.Join(t.TempDir(), "backup.db")
	err := s.Backup(t.Context(), copied)
	stop()
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	backup := opened(t, copied)
	whole(t, backup)
	read(t, backup, "first-uid")
	if err := s.Backup(t.Context(), copied); err == nil {
		t.Error("a backup has replaced another")
	}
}

func TestABackupOfPostgreSQLNamesTheToolForIt(t *testing.T) {
	if missing != nil {
		t.Skip(missing)
	}
	database, err := server.Database(t.Context(), "backup")
	if err != nil {
		t.Fatal(err)
	}
	if err := opened(t, database).Backup(t.Context(), "archive.db"); !errors.Is(err, ErrNoBackup) {
		t.Error(err)
	}
}
