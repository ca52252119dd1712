package web

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
)

const maxCharts = 12

// chart is a line chart of one metric. All positions are percentages of the plot area, so that the
// browser can resize the chart without scaling its text.
type chart struct {
	Name string
	Last string
	Min  string
	Max  string
	X    []tick
	Y    []tick
	// Path is the SVG path data of the line. The line has gaps where training was restarted or suspended.
	Path     string
	LastX    float64
	LastY    float64
	Failures []float64
}

// tick is an axis tick mark. Its position is a percentage of the axis length.
type tick struct {
	Position float64
	Label    string
}

type sample struct {
	at    time.Time
	value float64
}

// buildCharts returns a chart for each numeric metric, sorted by name, followed by a chart of the
// progress percentage. All charts use the same time axis as the timeline.
func buildCharts(points []history.ProgressPoint, tl *timeline.Timeline) []chart {
	series := map[string][]sample{}
	var progress []sample
	for _, p := range points {
		if p.Percentage != nil {
			progress = append(progress, sample{at: p.Time, value: float64(*p.Percentage)})
		}
		for name, text := range p.Metrics {
			// Skip NaN and values that would overflow the axis.
			if value, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(value) < 1e300 {
				series[name] = append(series[name], sample{at: p.Time, value: value})
			}
		}
	}

	var all []chart
	for _, name := range slices.Sorted(maps.Keys(series))[:min(len(series), maxCharts)] {
		all = append(all, newChart(name, series[name], tl))
	}

	if len(progress) > 0 {
		all = append(all, newChart("Progress (%)", progress, tl))
	}

	return all
}

// newChart plots samples, which must be sorted by time.
func newChart(name string, samples []sample, tl *timeline.Timeline) chart {
	last := samples[len(samples)-1].value
	low := last
	high := last
	for _, s := range samples {
		low = min(low, s.value)
		high = max(high, s.value)
	}

	c := chart{
		Name: name,
		Last: formatNumber(last, 4),
		Min:  formatNumber(low, 4),
		Max:  formatNumber(high, 4),
		X:    timeAxis(tl, 4),
	}

	values := valueTicks(low, high)
	y := func(value float64) float64 {
		return round(100 * (values[len(values)-1] - value) / (values[len(values)-1] - values[0]))
	}
	for _, value := range values {
		c.Y = append(c.Y, tick{Position: y(value), Label: formatNumber(value, 5)})
	}

	for _, at := range tl.TrainJob.Failures {
		c.Failures = append(c.Failures, tl.Position(at.Time))
	}

	var path strings.Builder
	spans := tl.TrainJob.Spans
	for i, s := range samples {
		interrupted := i == 0
		for ; len(spans) > 0 && spans[0].Start.Time.Before(s.at); spans = spans[1:] {
			training := spans[0].Phase == timeline.PhaseRunning || spans[0].Phase == timeline.PhaseStalled
			interrupted = interrupted || !training
		}

		c.LastX = tl.Position(s.at)
		c.LastY = y(s.value)
		if interrupted {
			fmt.Fprintf(&path, "M%g %g", c.LastX, c.LastY)
		}
		fmt.Fprintf(&path, "L%g %g", c.LastX, c.LastY)
	}

	c.Path = path.String()
	return c
}

// timeAxis returns the ticks of the time axis, labeled with the time elapsed since the TrainJob was created.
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
