package store

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// dataTablesSQL lists the tables of a SQLite database that hold the history.
const dataTablesSQL = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' AND name <> 'migrations'"

// copyTables adds the rows of the tables that tablesSQL finds in schema, except those whose keys s already has.
func (s *Store) copyTables(ctx context.Context, source, schema querier, tablesSQL string) error {
	tables, err := scanStrings(schema.QueryContext(ctx, tablesSQL))
	for _, table := range tables {
		if err := s.inTx(ctx, func(tx *sql.Tx) error { return copyTable(ctx, source, tx, table) }); err != nil {
			return fmt.Errorf("table %s: %w", table, err)
		}
	}
	return err
}

func copyTable(ctx context.Context, source querier, target *sql.Tx, table string) error {
	rows, err := source.QueryContext(ctx, "SELECT * FROM "+quoteName(table))
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}

	insert, err := target.PrepareContext(ctx, insertSQL(table, columns)+" ON CONFLICT DO NOTHING")
	if err != nil {
		return err
	}
	defer insert.Close()

	for rows.Next() {
		values, err := scanValues(rows.Scan, len(columns))
		if err != nil {
			return err
		}
		if _, err := insert.ExecContext(ctx, values...); err != nil {
			return err
		}
	}

	return rows.Err()
}

// scanValues returns the values of a row with n columns.
func scanValues(scan func(...any) error, n int) ([]any, error) {
	values := make([]any, n)
	pointers := make([]any, n)
	for i := range values {
		pointers[i] = &values[i]
	}
	return values, scan(pointers...)
}

// insertSQL returns the statement that inserts a row with the given columns.
func insertSQL(table string, columns []string) string {
	var names, values []string
	for i, column := range columns {
		names = append(names, quoteName(column))
		values = append(values, fmt.Sprint("$", i+1))
	}
	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", quoteName(table), strings.Join(names, ", "), strings.Join(values, ", "))
}

func quoteName(name string) string { return pgx.Identifier{name}.Sanitize() }
