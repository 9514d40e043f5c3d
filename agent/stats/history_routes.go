package stats

import (
	"cmp"
	"maps"
	"slices"
)

// The limits of Report.RouteHistory.
const (
	maxPastRoutes = 20
	maxPastPoints = 30
)

// extendPast returns the histories of the busiest routes after another step. It doesn't change past.
func extendPast(past map[string][]Point, now sample, m measurement) map[string][]Point {
	next := map[string][]Point{}
	for id := range now.counts {
		points := past[id]
		p := Point{Rates: m.routes[id], Outcomes: m.outcomes[id]}
		p.Outcomes.RefusedFor, p.Outcomes.FailedWith = nil, nil
		if points != nil || p.Rates != nil {
			next[id] = append(points[max(0, len(points)+1-maxPastPoints):], p)
		}
		if len(next) > 10*maxPastRoutes { // a large table would need many megabytes
			next = busiestOf(next)
		}
	}
	return busiestOf(next)
}

// busiestOf returns the histories with the highest average rates. A new route counts half, so that similar routes don't keep
// replacing each other.
func busiestOf(all map[string][]Point) map[string][]Point {
	rates := map[string]uint64{}
	for id, points := range all {
		for _, p := range points {
			rates[id] += p.Outcomes.Requests / uint64(len(points)+1)
		}
	}
	ids := slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(cmp.Compare(rates[b], rates[a]), cmp.Compare(a, b))
	})
	busiest := map[string][]Point{}
	for _, id := range ids[:min(len(ids), maxPastRoutes)] {
		busiest[id] = all[id]
	}
	return busiest
}
