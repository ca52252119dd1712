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
	"github.com/trainjob/controller/test/util/builders"
)

// writerEnv is an environment variable that makes the test binary write to the specified database
// until it is killed.
const writerEnv = "TRAINJOB_TEST_WRITE_TO"

// writeUntilKilled writes TrainJobs in a loop and prints each UID after the commit.
func writeUntilKilled(database string) {
	s, err := Open(context.Background(), database)
	for i := 0; err == nil; i++ {
		c := newChange(fmt.Sprintf("job-%d", i), 1, func(c *history.Change) { c.Logs = []history.Log{{Text: strings.Repeat("x", 10_000)}} })
		if err = s.Write(context.Background(), []history.Change{c}); err == nil {
			_, err = fmt.Println(c.UID)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func TestCommitDurability(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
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
					t.Fatal("the writer process exited unexpectedly")
				}
				reported = append(reported, lines.Text())
			}
			if err := writer.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			for lines.Scan() {
				reported = append(reported, lines.Text())
			}
			_ = writer.Wait() // The error is expected because the process was killed.
		}
		s := openStore(t, database)
		for _, uid := range reported {
			if record := mustGetRecord(t, s, types.UID(uid)); len(record.Logs) != 1 || len(record.Logs[0].Text) != 10_000 {
				t.Errorf("expected the record of TrainJob %s to contain the complete log", uid)
			}
		}
		mustWrite(t, s, newChange("later", 1))
		if s.dialect == &sqlite {
			checkIntegrity(t, s)
		}
	})
}

// checkIntegrity fails the test if SQLite's integrity check fails.
func checkIntegrity(t *testing.T, s *Store) {
	t.Helper()
	var result string
	if err := s.reader.QueryRowContext(t.Context(), "PRAGMA integrity_check").Scan(&result); err != nil || result != "ok" {
		t.Errorf("integrity_check = %q, %v; want ok", result, err)
	}
}

func TestPurgeAfterDiskFull(t *testing.T) {
	s := openStore(t, filepath.Join(t.TempDir(), "history.db"))
	if _, err := s.writer.ExecContext(t.Context(), "PRAGMA max_page_count = 300"); err != nil {
		t.Fatal(err)
	}
	var full error
	written := 0
	for ; full == nil; written++ {
		full = s.Write(t.Context(), []history.Change{newChange(fmt.Sprintf("job-%d", written), 1, withDeletion(history.DeletionReasonRequested, written))})
	}
	if !strings.Contains(full.Error(), "full") {
		t.Fatal(full)
	}
	mustGetRecord(t, s, types.UID(fmt.Sprintf("job-%d-uid", written-2)))
	checkIntegrity(t, s)
	if n, err := s.Purge(t.Context(), Retention{Bytes: 100 * 4096}, builders.Time(1_000_000)); n == 0 || err != nil {
		t.Fatalf("Purge() = %d, %v; want at least one record deleted", n, err)
	}
	mustWrite(t, s, newChange("later", 1))
	checkIntegrity(t, s)
}

func TestWriteLockContention(t *testing.T) {
	file := filepath.Join(t.TempDir(), "history.db")
	s, other := openStore(t, file), openStore(t, file)
	tx, err := other.writer.BeginTx(t.Context(), nil) // acquires the write lock immediately
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Write(t.Context(), []history.Change{newChange("a", 1)}) }()
	// Reads are not blocked and do not see the pending write.
	if _, err := s.Summary(t.Context(), "a-uid"); !errors.Is(err, history.ErrNotFound) {
		t.Error(err)
	}
	select {
	case err := <-done:
		t.Errorf("Write() = %v, want it to block while another connection holds the lock", err)
	default:
	}
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestBackupDuringWrites(t *testing.T) {
	database := filepath.Join(t.TempDir(), "history.db")
	s := openStore(t, database)
	mustWrite(t, s, newChange("first", 1))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; ctx.Err() == nil && err == nil; i++ {
			err = s.Write(context.WithoutCancel(ctx), []history.Change{newChange(fmt.Sprintf("job-%d", i), 1)})
		}
		done <- err
	}()
	copied := filepath.Join(t.TempDir(), "backup.db")
	err := Backup(t.Context(), database, copied)
	stop()
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	backup := openStore(t, copied)
	checkIntegrity(t, backup)
	mustGetRecord(t, backup, "first-uid")
	if err := Backup(t.Context(), database, copied); err == nil {
		t.Error("Backup() to an existing file succeeded, want an error")
	}
}
