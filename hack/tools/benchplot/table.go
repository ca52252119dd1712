package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// subject identifies a benchmarked implementation. Each subject is a column in the summary table.
type subject struct{ name, title string }

var subjects = []subject{{"ours", "This controller"}, {"before", "Previous build"}, {"peer", "Other controller"}, {"limit", "No controller"}}

func subjectTitle(name string) string {
	if i := slices.IndexFunc(subjects, func(s subject) bool { return s.name == name }); i >= 0 {
		return subjects[i].title
	}
	return name
}

// rows lists the measurements to include in the table. Each title is a format string for the number of TrainJobs.
var rows = []struct{ scenario, metric, title string }{
	{"burst", "rate", "Burst of %d TrainJobs: JobSets created"},
	{"burst", "CPU per 1,000 TrainJobs", "Burst of %d TrainJobs: CPU time per 1000"},
	{"burst", "resident memory", "Burst of %d TrainJobs: resident memory"},
	{"timers", "simultaneous deadlines: to status write p99", "%d simultaneous deadlines: status written, p99"},
	{"timers", "simultaneous deadlines: to JobSet deletion p99", "%d simultaneous deadlines: JobSet deleted, p99"},
	{"timers", "simultaneous TTLs p99", "%d simultaneous TTLs: TrainJob deleted, p99"},
	{"neighbors", "new TrainJob during the burst, create to JobSet p50", "Burst of %d TrainJobs in another namespace: JobSet latency, p50"},
	{"neighbors", "new TrainJob during the burst, create to JobSet max", "Burst of %d TrainJobs in another namespace: JobSet latency, max"},
	{"scale", "start to ready", "%d existing TrainJobs: startup time"},
	{"scale", "resident memory", "%d existing TrainJobs: resident memory"},
	{"pods", "resident memory", "%d TrainJobs with 8 pods each: resident memory"},
	{"pods", "idle: requests other than watches and the Lease", "%d TrainJobs with 8 pods each: requests in steady state"},
}

// summaryTable returns a Markdown table with the results of each scenario at its largest scale. Rows and columns
// without data are omitted.
func summaryTable(r *results) string {
	var titles []string
	cells := map[subject]map[string]string{}
	for _, row := range rows {
		matches := slices.DeleteFunc(slices.Clone(r.Measurements), func(m measurement) bool { return m.Scenario != row.scenario || m.Metric != row.metric })
		if len(matches) == 0 {
			continue
		}
		largest := slices.MaxFunc(matches, func(a, b measurement) int { return a.N - b.N }).N
		title := fmt.Sprintf(row.title, largest)
		titles = append(titles, title)
		for _, m := range matches {
			if s := (subject{m.Subject, subjectTitle(m.Subject)}); m.N == largest {
				if cells[s] == nil {
					cells[s] = map[string]string{}
				}
				cells[s][title] = formatMeasurement(m)
			}
		}
	}

	columns := slices.DeleteFunc(slices.Clone(subjects), func(s subject) bool { return cells[s] == nil })
	var table strings.Builder
	writeRow := func(first string, cell func(subject) string) {
		fmt.Fprintf(&table, "| %s |", first)
		for _, s := range columns {
			fmt.Fprintf(&table, " %s |", cell(s))
		}
		table.WriteString("\n")
	}
	writeRow("Measurement", func(s subject) string { return s.title })
	writeRow("---", func(subject) string { return "---" })
	for _, title := range titles {
		writeRow(title, func(s subject) string { return cells[s][title] })
	}
	return table.String()
}

// formatMeasurement formats a measurement with three significant digits, followed by its unit.
func formatMeasurement(m measurement) string {
	value := strconv.FormatFloat(m.Value, 'g', 3, 64)
	if m.Value >= 100 {
		value = strconv.FormatFloat(m.Value, 'f', 0, 64)
	}
	if m.Unit == "1/s" {
		return value + "/s"
	}
	return strings.TrimSpace(value + " " + m.Unit)
}
