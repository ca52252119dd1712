package web

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
)

const (
	// shownCharts is the number of charts that are visible until the user expands the others.
	shownCharts = 12
	// maxCharts limits the size of a page, because each report can have new metric names. The page
	// lists the last values of the remaining metrics.
	maxCharts = 256
	// outlierFactor limits the value axis to this multiple of a metric's typical size, if a value
	// exceeds that limit by the same factor.
	outlierFactor = 5
)

// chart is a line chart of one metric. All positions are percentages of the plot area, so that the
// browser can resize the chart without scaling its text.
type chart struct {
	Name string
	X    []tick
	Y    []tick
	// Lines has one line for each run, even if the run did not report the metric.
	Lines    []line
	Failures []float64
	// IsClipped is true if the value axis omits outliers, which are drawn at its ends.
	IsClipped bool
}

// line is the curve of one run in a chart.
type line struct {
	// Run is the letter of the run.
	Run string
	// Last is empty if there are no values. Min and Max are empty if none is on the curve.
	Last string
	Min  string
	Max  string
	// LastMark precedes Last, and ObservedMark precedes Min, Max and FirstNonFinite.
	LastMark     string
	ObservedMark string
	// Caveat follows Last.
	Caveat string
	// Path is the SVG path data of the curve. It breaks where training was restarted or suspended, where
	// the server was not watching, and where the value is not finite.
	Path  string
	LastX float64
	LastY float64
	// NonFinitePath shades the times at which the value is NaN or infinite.
	NonFinitePath  string
	FirstNonFinite time.Time
	EndsNonFinite  bool
}

// tick is an axis tick mark. Its position is a percentage of the axis length.
type tick struct {
	Position float64
	Label    string
}

// chartSet is the template data for all charts of a page.
type chartSet struct {
	Shown     []chart
	Collapsed []chart
	// Listed names all metrics, for the table of exact values. A chart rounds them.
	Listed []string
}

// buildCharts returns a chart for each metric that has several numbers, in the order of metricNames,
// followed by a chart of the progress percentage.
func buildCharts(runs ...plottedRun) chartSet {
	var set chartSet
	var all []chart
	for _, name := range metricNames(runs...) {
		set.Listed = append(set.Listed, name)
		hasChart := len(all) < maxCharts && slices.ContainsFunc(runs, func(run plottedRun) bool { return len(run.series[name]) > 1 })
		if !hasChart {
			continue
		}
		all = append(all, newChart(name, runs, func(run plottedRun) ([]sample, history.MetricValue) {
			return run.series[name], run.last[name]
		}))
	}

	if slices.ContainsFunc(runs, func(run plottedRun) bool { return len(run.progress) > 1 }) {
		all = append(all, newChart("Progress (%)", runs, func(run plottedRun) ([]sample, history.MetricValue) {
			return run.progress, history.MetricValue{Mark: run.record.Mark()}
		}))
	}

	set.Shown = all[:min(len(all), shownCharts)]
	set.Collapsed = all[len(set.Shown):]
	return set
}

// newChart plots the samples of each run on common axes. getSamples also describes the last one.
func newChart(name string, runs []plottedRun, getSamples func(plottedRun) ([]sample, history.MetricValue)) chart {
	var all []sample
	var limit float64
	for _, run := range runs {
		samples, _ := getSamples(run)
		all = append(all, samples...)
		limit = max(limit, outlierFactor*typicalSize(name, samples))
	}

	// A diverging run would otherwise flatten everything before it, and the run that it is compared with.
	c := chart{Name: name, X: timeAxis(runs[0].timeline, 4)}
	if low, high, _ := valueRange(all); limit > 0 && max(-low, high) > outlierFactor*limit {
		c.IsClipped = true
		all = slices.DeleteFunc(all, func(s sample) bool { return math.Abs(s.value) > limit })
	}

	low, high, hasValues := valueRange(all)
	values := valueTicks(low, high)
	y := func(value float64) float64 {
		return round(100 * min(max((values[len(values)-1]-value)/(values[len(values)-1]-values[0]), 0), 1))
	}

	if hasValues {
		for _, value := range values {
			c.Y = append(c.Y, tick{Position: y(value), Label: formatNumber(value, 5)})
		}
	}

	for _, run := range runs {
		samples, last := getSamples(run)
		l := newLine(run, samples, y)
		l.LastMark = last.Mark
		l.Caveat = last.Caveat
		c.Lines = append(c.Lines, l)
	}

	// With two runs, a mark would not show whose failure it is.
	if tl := runs[0].timeline; len(runs) == 1 {
		for _, at := range tl.TrainJob.Failures {
			c.Failures = append(c.Failures, tl.Position(at.Time))
		}
	}

	return c
}

// typicalSize returns the largest magnitude among the first nonzero values of a metric. A metric can
// grow in a healthy run, so its median counts too.
func typicalSize(name string, samples []sample) float64 {
	var sizes []float64
	for _, s := range samples {
		if s.isPlottable() && s.value != 0 {
			sizes = append(sizes, math.Abs(s.value))
		}
	}
	if len(sizes) == 0 {
		return 0
	}

	size := slices.Max(sizes[:min(3, (len(sizes)+1)/2)])
	slices.Sort(sizes)
	median := sizes[len(sizes)/2]
	if isLoss(name) {
		// A loss can have exploded for most of a run. But a policy or KL loss starts near zero, and grows a little.
		median = min(median, 1)
	}

	return max(size, median)
}

// valueRange returns the lowest and highest plottable values. found is false if there are none.
func valueRange(samples []sample) (low, high float64, found bool) {
	for _, s := range samples {
		if !s.isPlottable() {
			continue
		}
		if !found || s.value < low {
			low = s.value
		}
		if !found || s.value > high {
			high = s.value
		}
		found = true
	}
	return low, high, found
}

// newLine draws samples, which must be sorted by time. y maps a value to its position.
func newLine(run plottedRun, samples []sample, y func(value float64) float64) line {
	l := line{Run: run.letter, ObservedMark: run.record.ObservedMark()}
	if len(samples) == 0 {
		return l
	}

	last := samples[len(samples)-1]
	l.Last = formatValue(last.value)
	l.EndsNonFinite = !last.isFinite()
	if low, high, found := valueRange(samples); found {
		l.Min = formatValue(low)
		l.Max = formatValue(high)
	}

	var path strings.Builder
	spans := run.timeline.TrainJob.Spans
	gaps := run.record.Gaps
	interrupted := true
	var previous time.Time
	for _, s := range samples {
		// After a gap, the status provides one report from within it, so a gap can break the curve twice.
		for len(gaps) > 0 && !gaps[0].End.After(previous) {
			gaps = gaps[1:]
		}
		if len(gaps) > 0 && gaps[0].Start.Before(s.at) {
			interrupted = true
		}
		previous = s.at

		for ; len(spans) > 0 && spans[0].Start.Time.Before(s.at); spans = spans[1:] {
			training := spans[0].Phase == timeline.PhaseRunning || spans[0].Phase == timeline.PhaseStalled
			interrupted = interrupted || !training
		}
		if !s.isPlottable() {
			interrupted = true
			continue
		}

		l.LastX = run.timeline.Position(s.at)
		l.LastY = y(s.value)
		if interrupted {
			fmt.Fprintf(&path, "M%g %g", l.LastX, l.LastY)
		}
		fmt.Fprintf(&path, "L%g %g", l.LastX, l.LastY)
		interrupted = false
	}

	l.Path = path.String()
	l.NonFinitePath, l.FirstNonFinite = shadeNonFinite(samples, run.timeline)
	return l
}

// shadeNonFinite returns SVG path data with a rectangle for each sequence of samples that are not
// finite, and the time of the first such sample.
func shadeNonFinite(samples []sample, tl *timeline.Timeline) (path string, first time.Time) {
	var b strings.Builder
	for i := 0; i < len(samples); i++ {
		if samples[i].isFinite() {
			continue
		}

		start := samples[i].at
		for i+1 < len(samples) && !samples[i+1].isFinite() {
			i++
		}
		if b.Len() == 0 {
			first = start
		}
		fmt.Fprintf(&b, "M%g 0V100H%gV0Z", tl.Position(start), tl.Position(samples[i].at))
	}
	return b.String(), first
}

// timeAxis returns the ticks of the time axis, labeled with the time elapsed since the start of the timeline.
func timeAxis(tl *timeline.Timeline, intervals int) []tick {
	var ticks []tick
	for _, d := range timeline.TimeTicks(tl.Duration(), intervals) {
		ticks = append(ticks, tick{Position: tl.Position(tl.Start.Add(d)), Label: timeline.FormatDuration(d)})
	}
	return ticks
}

// valueTicks returns at least two evenly spaced ticks that span the range [low, high]. The step is
// 1, 2 or 5 times a power of ten.
func valueTicks(low, high float64) []float64 {
	if size := max(math.Abs(low), math.Abs(high)); size < 1e-300 {
		low = 0
		high = 1
	} else if high-low < size/1000 { // Widen the range to avoid duplicate labels.
		low -= size / 10
		high += size / 10
	}

	minStep := (high - low) / 5
	step := math.Pow(10, math.Floor(math.Log10(minStep)))
	for _, factor := range []float64{1, 2, 5, 10} {
		if step*factor >= minStep*0.999 {
			step *= factor
			break
		}
	}

	var ticks []float64
	for i := math.Floor(low/step + 1e-9); i <= math.Ceil(high/step-1e-9); i++ {
		ticks = append(ticks, i*step)
	}

	return ticks
}

func round(value float64) float64 { return math.Round(value*100) / 100 }

// formatValue formats a reported value. It keeps all digits of a large one, such as a step.
func formatValue(value float64) string {
	if size := math.Abs(value); size >= 1e3 && size < 1e15 {
		return strconv.FormatFloat(value, 'f', 0, 64)
	}
	return formatNumber(value, 4)
}

// formatNumber formats a value with the given number of significant digits, as in "0.25", "2e-5" or "1.5M".
func formatNumber(value float64, digits int) string {
	suffix := ""
	if size := math.Abs(value); size >= 1e4 && size < 1e15 {
		power := int(math.Log10(size)) / 3
		value /= math.Pow10(3 * power)
		suffix = " kMBT"[power : power+1]
	}
	return strings.Replace(strconv.FormatFloat(value, 'g', digits, 64), "e-0", "e-", 1) + suffix
}
