package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// measurement is a single measured value.
type measurement struct {
	Scenario string  `json:"scenario"`
	N        int     `json:"n"`
	Subject  string  `json:"subject"` // limit, before, ours or the name of a peer
	Metric   string  `json:"metric"`
	Unit     string  `json:"unit,omitempty"`
	Value    float64 `json:"value"`
}

// results holds the results of one run, in the format of the output file.
type results struct {
	Time time.Time `json:"time"`
	Go   string    `json:"go"`
	CPUs int       `json:"cpus"`
	// Load is the one-minute load average at the start of the run.
	Load         string        `json:"loadAverage,omitempty"`
	Version      string        `json:"version,omitempty"`
	Measurements []measurement `json:"measurements"`
}

func newResults() *results {
	r := &results{Time: time.Now().UTC().Truncate(time.Second), Go: runtime.Version(), CPUs: runtime.NumCPU()}
	if info, ok := debug.ReadBuildInfo(); ok {
		r.Version = info.Main.Version
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil { // Linux only
		r.Load, _, _ = strings.Cut(string(load), " ")
	}
	return r
}

// recorder records the measurements of one system under test in one scenario.
type recorder struct {
	results               *results
	scenario, subjectName string
	n                     int
}

func (r *results) recorder(scenario, subjectName string, n int) *recorder {
	return &recorder{results: r, scenario: scenario, subjectName: subjectName, n: n}
}

func (rec *recorder) add(metric, unit string, value float64) {
	rec.results.Measurements = append(rec.results.Measurements, measurement{
		Scenario: rec.scenario, N: rec.n, Subject: rec.subjectName, Metric: metric, Unit: unit, Value: value,
	})
}

// recordDuration records a duration in seconds.
func (rec *recorder) recordDuration(metric string, d time.Duration) {
	rec.add(metric, "s", d.Seconds())
}

// recordLatencies records the p50, p99 and maximum of sorted durations.
func (rec *recorder) recordLatencies(metric string, sorted []time.Duration) {
	if len(sorted) == 0 {
		return
	}
	for _, q := range []struct {
		name string
		q    float64
	}{{"p50", 0.5}, {"p99", 0.99}, {"max", 1}} {
		rec.recordDuration(metric+" "+q.name, quantile(sorted, q.q))
	}
}

// quantile returns the q-quantile of sorted durations, using the nearest-rank method.
func quantile(sorted []time.Duration, q float64) time.Duration {
	i := int(math.Ceil(q*float64(len(sorted)))) - 1
	return sorted[max(i, 0)]
}

// discardOnError runs measure and discards the recorded measurements if measure returns an error.
func (r *results) discardOnError(measure func() error) error {
	recorded := len(r.Measurements)
	err := measure()
	if err != nil {
		r.Measurements = r.Measurements[:recorded]
	}
	return err
}

// values returns the sorted values of a metric, one for each run.
func (r *results) values(scenario, subjectName string, n int, metric string) []float64 {
	var values []float64
	for _, f := range r.Measurements {
		if f.Scenario == scenario && f.Subject == subjectName && f.N == n && f.Metric == metric {
			values = append(values, f.Value)
		}
	}
	slices.Sort(values)
	return values
}

// find returns the median of a metric over all runs, and whether it was measured.
func (r *results) find(scenario, subjectName string, n int, metric string) (float64, bool) {
	values := r.values(scenario, subjectName, n, metric)
	if len(values) == 0 {
		return 0, false
	}
	return median(values), true
}

// median returns the median of one or more values.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// subjects returns the names of the systems under test, in the order in which they were first measured.
func (r *results) subjects() []string {
	var names []string
	for _, f := range r.Measurements {
		if !slices.Contains(names, f.Subject) {
			names = append(names, f.Subject)
		}
	}
	return names
}

// summarize formats the median of a measurement's metric, followed by the range if the runs differ.
func (r *results) summarize(f measurement) string {
	values := r.values(f.Scenario, f.Subject, f.N, f.Metric)
	text := strings.TrimSpace(formatValue(median(values)) + " " + f.Unit)
	if low, high := formatValue(values[0]), formatValue(values[len(values)-1]); low != high {
		text += fmt.Sprintf(" (%s to %s)", low, high)
	}
	return text
}

// recordRatio divides each controller's value of source by the baseline's, and records the result as metric.
func (b *bench) recordRatio(scenario string, n int, metric, source string) {
	limit, ok := b.results.find(scenario, baselineName, n, source)
	if !ok {
		return
	}
	for _, c := range b.controllers {
		if value, ok := b.results.find(scenario, c.name, n, source); ok && value > 0 && limit > 0 {
			b.results.recorder(scenario, c.name, n).add(metric, "×", value/limit)
		}
	}
}

// write saves the results as JSON to path, and as a Markdown table next to it.
func (r *results) write(path string) error {
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, append(data, '\n'), 0o644); err != nil {
		return err
	}
	var table strings.Builder
	r.printTable(&table)
	return os.WriteFile(strings.TrimSuffix(path, ".json")+".md", []byte(table.String()), 0o644)
}

// printTable prints one Markdown table for each scenario and size.
func (r *results) printTable(out io.Writer) {
	fmt.Fprintf(out, "\n%d CPUs, %s", r.CPUs, r.Go)
	if r.Load != "" {
		fmt.Fprintf(out, "; load average at start: %s", r.Load)
	}
	fmt.Fprintln(out, ".")
	type heading struct {
		scenario string
		n        int
	}
	var headings []heading
	rows := map[heading][]string{}
	cells := map[heading]map[string]map[string]string{}
	columns := r.subjects()
	for _, f := range r.Measurements {
		h := heading{f.Scenario, f.N}
		if cells[h] == nil {
			headings, cells[h] = append(headings, h), map[string]map[string]string{}
		}
		if cells[h][f.Metric] == nil {
			rows[h], cells[h][f.Metric] = append(rows[h], f.Metric), map[string]string{}
		}
		cells[h][f.Metric][f.Subject] = r.summarize(f)
	}
	row := func(name string, cell func(column string) string) {
		fmt.Fprintf(out, "| %-58s |", name)
		for _, column := range columns {
			fmt.Fprintf(out, " %-24s |", cell(column))
		}
		fmt.Fprintln(out)
	}
	for _, h := range headings {
		unit := cmp.Or(map[string]string{"upload": "files", "packages": "pods"}[h.scenario], "TrainJobs")

		fmt.Fprintln(out)
		row(fmt.Sprintf("**%s, %d %s**", h.scenario, h.n, unit), func(column string) string { return column })
		fmt.Fprintln(out, "|"+strings.Repeat("-", 60)+"|"+strings.Repeat("---|", len(columns)))
		for _, metric := range rows[h] {
			row(metric, func(column string) string { return cells[h][metric][column] })
		}
	}
}

// formatValue formats v with about three significant digits.
func formatValue(v float64) string {
	switch abs := math.Abs(v); {
	case v == math.Trunc(v) && abs < 1e7:
		return fmt.Sprintf("%.0f", v)
	case abs >= 100:
		return fmt.Sprintf("%.0f", v)
	case abs >= 10:
		return fmt.Sprintf("%.1f", v)
	case abs >= 1:
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.3f", v)
}
