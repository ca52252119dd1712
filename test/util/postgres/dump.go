package postgres

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
)

// restrictRegexp matches the commands that pg_dump adds for psql, which older versions of psql reject.
var restrictRegexp = regexp.MustCompile(`(?m)^\\(un)?restrict .*\n`)

// Dump returns the schema and the content of a database as SQL. database is a result of CreateDatabase.
func (s *Server) Dump(ctx context.Context, database string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "pg_dump"), "--no-owner", "--inserts", "--dbname", database)
	cmd.Stderr = &stderr

	dump, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("pg_dump failed: %w: %s", err, &stderr)
	}

	return restrictRegexp.ReplaceAll(dump, nil), nil
}

// Restore loads a result of Dump into an empty database.
func (s *Server) Restore(ctx context.Context, database string, dump []byte) error {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "psql"), "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", "--dbname", database)
	cmd.Stdin = bytes.NewReader(dump)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("psql failed: %w: %s", err, out)
	}

	return nil
}

// Run runs a client of the server's version, such as pg_restore. An error includes its output.
func (s *Server) Run(ctx context.Context, binary string, args ...string) error {
	if out, err := exec.CommandContext(ctx, filepath.Join(s.bin, binary), args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s failed: %w: %s", binary, err, out)
	}

	return nil
}
