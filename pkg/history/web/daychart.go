package web

import (
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/usage"
)

// gpuPhase is the share of one phase in some GPU time.
type gpuPhase struct {
	Name string
	// Class is the CSS class that has the color of the phase.
	Class string
	Hours float64
}

// splitByPhase returns the phases in the order of the usage table.
func splitByPhase(s ledger.Seconds) []gpuPhase {
	return []gpuPhase{
		{Name: "Training", Class: "running", Hours: float64(s.Training) / 3600},
		{Name: "Starting", Class: "starting", Hours: float64(s.Starting) / 3600},
		{Name: "Stalled", Class: "stalled", Hours: float64(s.Stalled) / 3600},
		{Name: "Stopping", Class: "stopping", Hours: float64(s.Stopping) / 3600},
	}
}

// dayChart has a stacked bar for the GPU-hours of each day. Positions are percentages, as in chart.
type dayChart struct {
	X    []tick
	Y    []tick
	Bars []bar
	Mark string
}

type bar struct {
	gpuPhase
	Date   string
	X      float64
	Y      float64
	Width  float64
	Height float64
}

// newDayChart returns nil if no GPUs were held.
func newDayChart(report *usage.Report) *dayChart {
	if len(report.Days) == 0 {
		return nil
	}

	// A period such as "since 2000" would leave no room for the bars.
	const day, maxEmptyDays = 24 * time.Hour, 31
	first := report.Days[0].Start
	last := report.Days[len(report.Days)-1].Start
	if report.Since.After(first.AddDate(0, 0, -maxEmptyDays)) {
		first = report.Since.Truncate(day)
	}
	if report.Until.Before(last.AddDate(0, 0, maxEmptyDays)) {
		last = report.Until.Add(-time.Second).Truncate(day)
	}

	days := int(last.Sub(first)/day) + 1
	width := 100 / float64(days)
	c := &dayChart{Mark: history.MarkIf(report.Total.GPUHoursUncertain)}
	for i := 0; i < days; i += (days + 4) / 5 {
		c.X = append(c.X, tick{Position: round((float64(i) + 0.5) * width), Label: first.AddDate(0, 0, i).Format("Jan 2")})
	}

	var highest float64
	for _, d := range report.Days {
		highest = max(highest, d.GPUSeconds.Hours())
	}

	values := valueTicks(0, highest)
	scale := 100 / values[len(values)-1]
	for _, value := range values {
		c.Y = append(c.Y, tick{Position: round(100 - value*scale), Label: formatNumber(value, 5)})
	}

	for _, d := range report.Days {
		y := 100.0
		for _, phase := range splitByPhase(d.GPUSeconds) {
			if phase.Hours == 0 {
				continue
			}

			y -= phase.Hours * scale
			c.Bars = append(c.Bars, bar{
				gpuPhase: phase,
				Date:     d.Start.Format(time.DateOnly),
				X:        round((float64(d.Start.Sub(first)/day) + 0.1) * width),
				Y:        round(y),
				Width:    round(0.8 * width),
				Height:   round(phase.Hours * scale),
			})
		}
	}

	return c
}
