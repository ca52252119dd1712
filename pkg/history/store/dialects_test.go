package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/postgres"
)

func TestOpenRejectsNewerSchema(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		_, err := openStore(t, database).writer.Exec("INSERT INTO migrations (version_id, is_applied) VALUES (9999, true)")
		must(t, err)

		if _, err := Open(t.Context(), database); err == nil || !strings.Contains(err.Error(), "schema version 9999") {
			t.Errorf("got error %v, want one that names the schema version", err)
		}
	})
}

func TestValidateDatabase(t *testing.T) {
	for database, valid := range map[string]bool{
		"history.db":                       true,
		"/data/user=ana/my history.db":     true,
		"postgres://user:hunter2@db/name":  true,
		"postgresql:///name?host=/run":     true,
		"":                                 false,
		"host=db password=hunter2":         false,
		"connect_timeout=5 dbname = name":  false,
		"mysql://user:hunter2@db/name":     false,
		" postgres://user:hunter2@db/name": false,
	} {
		if err := ValidateDatabase(database); (err == nil) != valid || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%q: got error %v, want valid = %t and no password", database, err, valid)
		}
	}
}

func TestPgBouncerInTransactionMode(t *testing.T) {
	if postgresErr != nil {
		t.Skip(postgresErr)
	}
	name := fmt.Sprintf("pooled%d", databases.Add(1))
	_, err := server.CreateDatabase(t.Context(), name)
	must(t, err)
	database, stop, err := server.StartPgBouncer(t.Context(), filepath.Join("..", "..", ".."), name)
	if errors.Is(err, postgres.ErrNoPgBouncer) && os.Getenv("TRAINJOB_POSTGRES") != "required" {
		t.Skip(err)
	}
	must(t, err)
	defer stop()

	// Two replicas start and write at the same time.
	const writes = 20
	var replicas sync.WaitGroup
	for replica := range 2 {
		replicas.Go(func() {
			s, err := Open(t.Context(), database)
			if err != nil {
				t.Error(err)
				return
			}
			defer s.Close()

			for i := range writes {
				change := newChange(fmt.Sprintf("job-%d-%d", replica, i), 1)
				writeErr := s.Write(t.Context(), []history.Change{change})
				_, readErr := s.Record(t.Context(), change.UID)
				_, listErr := s.List(t.Context(), history.Query{})
				if err := errors.Join(writeErr, readErr, listErr); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	replicas.Wait()
}
