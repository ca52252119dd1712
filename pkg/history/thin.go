package history

import (
	"maps"
	"slices"
	"strconv"
)

// Thin chooses at most so many points of a curve that still show its shape: the first, the
// last, the highest and the lowest of each of the first metrics, and between them every n-th.
// It returns their places, in order.
func Thin(points []Point, most int) []int {
	if len(points) <= most {
		return slices.Collect(func(yield func(int) bool) {
			for i := range points {
				if !yield(i) {
					return
				}
			}
		})
	}
	kept := map[int]bool{0: true, len(points) - 1: true}
	for _, i := range extremes(points) {
		if len(kept) < most/2 {
			kept[i] = true
		}
	}
	// The rest of the room, evenly.
	room := most - len(kept)
	for i := range room {
		kept[i*len(points)/room] = true
	}
	return slices.Sorted(maps.Keys(kept))
}

// extremes are the places of each metric's highest and lowest value, metrics in the order of
// their names.
func extremes(points []Point) []int {
	type range_ struct {
		low, high     float64
		lowAt, highAt int
	}
	ranges := map[string]*range_{}
	for i, p := range points {
		for name, text := range p.Metrics {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil || value != value {
				continue
			}
			r := ranges[name]
			if r == nil {
				r = &range_{low: value, high: value, lowAt: i, highAt: i}
				ranges[name] = r
			}
			if value < r.low {
				r.low, r.lowAt = value, i
			}
			if value > r.high {
				r.high, r.highAt = value, i
			}
		}
	}
	var all []int
	for _, name := range slices.Sorted(maps.Keys(ranges)) {
		all = append(all, ranges[name].lowAt, ranges[name].highAt)
	}
	return all
}
