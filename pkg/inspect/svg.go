package inspect

import (
	"fmt"
	"html"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/trainjob"
)

// Dimensions of the chart, in pixels.
const (
	chartWidth  = 960
	nameWidth   = 200
	rowHeight   = 24
	chartMargin = 44
)

// phaseColors maps each phase to a color. The colors are distinguishable with red-green color blindness.
var phaseColors = map[Phase]string{
	PhaseQueued:    "#a8b1bd",
	PhaseStarting:  "#8ec5ee",
	PhaseRunning:   "#2563c9",
	PhaseSuspended: "#a678d6",
	PhaseStalled:   "#eda020",
}

// SVG renders the timeline as a standalone chart with a time axis and a legend.
func (t *Timeline) SVG() string {
	rows := []Row{t.TrainJob}
	for _, attempt := range t.Attempts {
		if len(t.Attempts) > 1 {
			rows = append(rows, Row{Name: fmt.Sprintf("Attempt %d:", attempt.Number)})
		}
		rows = append(rows, attempt.Rows...)
	}
	height := rowHeight*len(rows) + 2*chartMargin
	x := func(at metav1.Time) float64 {
		return nameWidth + t.Position(at.Time)/100*(chartWidth-nameWidth-chartMargin)
	}
	title := html.EscapeString(fmt.Sprintf("TrainJob %s/%s from %s, %s",
		t.Namespace, t.Name, t.Start.UTC().Format(time.RFC3339), FormatDuration(t.Duration())))
	var b strings.Builder
	printf := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	printf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d"`+
		` font-family="sans-serif" font-size="12" role="img">`, chartWidth, height)
	printf(`<title>%s</title><rect width="100%%" height="100%%" fill="#fff"/><text x="8" y="18" font-weight="bold">%[1]s</text>`, title)
	for _, tick := range TimeTicks(t.Duration(), 6) {
		printf(`<path d="M%.1f %dV%d" stroke="#e0e0e0"/><text x="%.1[1]f" y="%[2]d" dy="-4" text-anchor="middle" fill="#606060">%[4]s</text>`,
			x(metav1.NewTime(t.Start.Add(tick))), chartMargin, height-chartMargin, FormatDuration(tick))
	}
	const cross = `<text x="%.1f" y="%d" text-anchor="middle" font-size="18" font-weight="bold" fill="#c62828">✕</text>`
	for i, row := range rows {
		y := chartMargin + i*rowHeight
		printf(`<text x="8" y="%d">%s</text>`, y+16, html.EscapeString(trainjob.TruncateRunes(row.Name, 28)))
		for _, span := range row.Spans {
			printf(`<rect x="%.1f" y="%d" width="%.1f" height="14" fill="%s"><title>%s, %s</title></rect>`,
				x(span.Start), y+5, max(x(span.End)-x(span.Start), 1), phaseColors[span.Phase], span.Phase, FormatDuration(span.Duration()))
		}
		for _, at := range row.Failures {
			printf(cross, x(at), y+18)
		}
	}
	left := nameWidth
	for _, phase := range Phases {
		printf(`<rect x="%d" y="%d" width="12" height="12" fill="%s"/><text x="%[1]d" y="%[2]d" dx="18" dy="10">%[4]s</text>`,
			left, height-20, phaseColors[phase], phase)
		left += 100
	}
	printf(cross+`<text x="%d" y="%d">Failure</text></svg>`, float64(left+6), height-8, left+18, height-10)
	return b.String()
}

// TimeTicks returns rounded tick values that divide the range from 0 to length into at most the given number of intervals.
func TimeTicks(length time.Duration, intervals int) []time.Duration {
	const day = 24 * time.Hour
	minStep := length / time.Duration(intervals)
	step := (minStep/day + 1) * day
	for _, seconds := range []time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200} {
		if seconds*time.Second >= minStep {
			step = seconds * time.Second
			break
		}
	}
	ticks := make([]time.Duration, length/step+1)
	for i := range ticks {
		ticks[i] = time.Duration(i) * step
	}
	return ticks
}

// FormatDuration formats d with its two largest units, as in "45s", "2m 30s", "3h" or "2d 4h".
func FormatDuration(d time.Duration) string {
	s := max(int64(d.Seconds()), 0)
	values, units := []int64{s / 86400, s / 3600 % 24, s / 60 % 60, s % 60}, "dhms"
	for len(values) > 1 && values[0] == 0 {
		values, units = values[1:], units[1:]
	}
	if len(values) > 1 && values[1] > 0 {
		return fmt.Sprintf("%d%c %d%c", values[0], units[0], values[1], units[1])
	}
	return fmt.Sprintf("%d%c", values[0], units[0])
}
