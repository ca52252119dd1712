package usage

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"github.com/trainjob/controller/pkg/history"
)

// Period describes the period of the report.
func (r *Report) Period() string {
	return fmt.Sprintf("From %s until %s", formatTime(r.Since), formatTime(r.Until))
}

// Header returns the names of the table's columns.
func (r *Report) Header() []string {
	if r.By == ByNode {
		return []string{"Node", "Namespaces", "Failed attempts", "Most frequent cause"}
	}

	key := cmp.Or(r.By.Label(), map[By]string{ByNamespace: "Namespace", ByRuntime: "Runtime", ByTrainJob: "TrainJob"}[r.By])

	return []string{key, "TrainJobs", "GPU-hours", "Training", "Starting", "Stalled", "Stopping", "In failed jobs", "Failed attempts"}
}

// Table returns the rounded and marked cells of each row, followed by those of Others and of Total.
func (r *Report) Table() (table [][]string) {
	r.forEachRow(func(key string, row *Row) {
		table = append(table, append([]string{cmp.Or(key, "<none>")}, r.cells(row)...))
	})
	return table
}

// forEachRow visits the rows in the order of the table.
func (r *Report) forEachRow(visit func(key string, row *Row)) {
	for i := range r.Rows {
		visit(r.Rows[i].Key, &r.Rows[i])
	}
	if r.Others != nil {
		visit("<others>", r.Others)
	}
	visit("TOTAL", &r.Total)
}

func (r *Report) cells(row *Row) []string {
	failures := history.MarkIf(row.FailedAttemptsUncertain) + formatCount(row.FailedAttempts)
	if r.By == ByNode {
		namespaces := "-"
		if row.Namespaces > 0 {
			namespaces = history.MarkIf(row.FailedAttemptsUncertain) + formatCount(row.Namespaces)
		}
		return []string{namespaces, failures, cmp.Or(row.Cause, "-")}
	}

	mark := history.MarkIf(row.GPUHoursUncertain)
	seconds := &row.GPUSeconds
	cells := []string{formatCount(row.TrainJobs), mark + FormatHours(row.GPUHours)}
	for _, part := range []int64{seconds.Training, seconds.Starting, seconds.Stalled, seconds.Stopping, row.FailedJobGPUSeconds} {
		share := "-"
		if total := seconds.Total(); total > 0 {
			share = fmt.Sprintf("%s%.0f%%", mark, 100*float64(part)/float64(total))
		}
		cells = append(cells, share)
	}

	return append(cells, failures)
}

func formatCount(n int) string { return humanize.Comma(int64(n)) }

// FormatHours rounds GPU-hours, as in "0.25", "24.3" or "18,430".
func FormatHours(hours float64) string {
	switch {
	case hours == 0, hours >= 100:
		return humanize.Comma(int64(math.Round(hours)))
	case hours >= 1:
		return fmt.Sprintf("%.1f", hours)
	}
	return fmt.Sprintf("%.2f", hours)
}

// WriteCSV writes the exact values and the marks of the table.
func (r *Report) WriteCSV(out io.Writer) error {
	lines := [][]string{{
		string(r.By), "trainjobs", "gpu_hours", "training_gpu_seconds", "starting_gpu_seconds", "stalled_gpu_seconds", "stopping_gpu_seconds",
		"failed_job_gpu_seconds", "gpu_hours_uncertain", "failed_attempts", "failed_attempts_uncertain",
	}}
	if r.By == ByNode {
		lines[0] = []string{string(r.By), "namespaces", "most_frequent_cause", "failed_attempts", "failed_attempts_uncertain"}
	}

	r.forEachRow(func(key string, row *Row) {
		seconds := row.GPUSeconds
		values := []any{
			row.TrainJobs, strconv.FormatFloat(row.GPUHours, 'f', -1, 64), seconds.Training, seconds.Starting, seconds.Stalled, seconds.Stopping,
			row.FailedJobGPUSeconds, row.GPUHoursUncertain,
		}
		if r.By == ByNode {
			values = []any{row.Namespaces, asText(row.Cause)}
		}

		line := []string{asText(key)}
		for _, value := range append(values, row.FailedAttempts, row.FailedAttemptsUncertain) {
			line = append(line, fmt.Sprint(value))
		}
		lines = append(lines, line)
	})

	return csv.NewWriter(out).WriteAll(lines)
}

// asText keeps a spreadsheet from reading a user's text as a formula or a number: https://owasp.org/www-community/attacks/CSV_Injection.
func asText(text string) string {
	if first, _ := utf8.DecodeRuneInString(text); text == "" || unicode.IsLetter(first) {
		return text
	}
	return "'" + text
}
