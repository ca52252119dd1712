package main

import (
	"cmp"
	"fmt"
	"image/color"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
)

// chart holds the labels and data of a single plot.
type chart struct {
	title, x, y string
	cumulative  bool
	lines       []line
}

type line struct {
	name       string
	points     plotter.XYs
	showPoints bool
	dashed     bool
}

// buildCharts returns the charts for the documentation, keyed by file name. A chart without data has no lines.
func buildCharts(r *results) map[string]chart {
	return map[string]chart{
		"bench-latency.svg": {
			title: "Latency from TrainJob to JobSet creation in a burst", x: "seconds", y: "fraction of TrainJobs", cumulative: true,
			lines: latencyLines(r),
		},
		"bench-memory.svg": {
			title: "Controller memory", x: "number of TrainJobs", y: "MB",
			lines: scalingLines(r, "scale", map[string]string{"resident memory": "resident", "live heap": "live heap"}),
		},
	}
}

// latencyLines returns the latency distribution of each burst benchmark. The baseline is drawn as a dashed line.
func latencyLines(r *results) []line {
	var lines []line
	for _, s := range r.Series {
		if s.Scenario == "burst" && s.Metric == "create to JobSet" {
			lines = append(lines, line{
				name:   fmt.Sprintf("%s, %d TrainJobs", subjectTitle(s.Subject), s.N),
				points: toXYs(s.X, s.Y),
				dashed: s.Subject == "limit",
			})
		}
	}
	return lines
}

// scalingLines returns one line per metric and implementation, plotted against the number of TrainJobs.
func scalingLines(r *results, scenario string, metrics map[string]string) []line {
	found := map[string]*line{}
	for _, f := range r.Measurements {
		name, wanted := metrics[f.Metric]
		if !wanted || f.Scenario != scenario || f.Value <= 0 {
			continue
		}
		key := subjectTitle(f.Subject) + ": " + name
		if found[key] == nil {
			found[key] = &line{name: key, showPoints: true, dashed: f.Subject == "limit"}
		}
		found[key].points = append(found[key].points, plotter.XY{X: float64(f.N), Y: f.Value})
	}
	var lines []line
	for _, l := range found {
		slices.SortFunc(l.points, func(a, b plotter.XY) int { return cmp.Compare(a.X, b.X) })
		lines = append(lines, *l)
	}
	slices.SortFunc(lines, func(a, b line) int { return cmp.Compare(a.name, b.name) })
	return lines
}

func toXYs(x, y []float64) plotter.XYs {
	all := make(plotter.XYs, min(len(x), len(y)))
	for i := range all {
		all[i] = plotter.XY{X: x[i], Y: y[i]}
	}
	return all
}

// colors is the colorblind-safe Okabe-Ito palette.
var colors = []color.Color{
	color.RGBA{0, 114, 178, 255}, color.RGBA{213, 94, 0, 255}, color.RGBA{0, 158, 115, 255}, color.RGBA{204, 121, 167, 255},
	color.RGBA{86, 180, 233, 255}, color.RGBA{230, 159, 0, 255}, color.RGBA{0, 0, 0, 255},
}

// save renders the chart in the format given by the file extension.
func (c chart) save(path string) error {
	p := plot.New()
	p.BackgroundColor = color.White // Keeps the chart readable in dark mode.
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = c.title, c.x, c.y
	p.Title.Padding = vg.Points(6)
	// Place the legend at the bottom right for a cumulative distribution, and at the top left otherwise.
	p.Legend.Top, p.Legend.Left = !c.cumulative, !c.cumulative
	p.Add(plotter.NewGrid())
	p.Y.Min = 0
	for i, l := range c.lines {
		curve, dots, err := plotter.NewLinePoints(l.points)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		curve.Color, curve.Width = colors[i%len(colors)], vg.Points(1.5)
		if l.dashed {
			curve.Dashes = []vg.Length{vg.Points(5), vg.Points(3)}
		}
		p.Add(curve)
		if l.showPoints {
			dots.Color = curve.Color
			p.Add(dots)
		}
		p.Legend.Add(l.name, curve)
	}
	if !c.cumulative {
		p.Y.Max *= 1.4 // Leave room for the legend.
	}
	return p.Save(18*vg.Centimeter, 11*vg.Centimeter, path)
}
