package stats

import (
	"cmp"
	"iter"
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
	return extendBusiest(past, func(yield func(string, Point) bool) {
		for id := range now.counts {
			if !yield(id, Point{Rates: m.routes[id], Outcomes: m.outcomes[id]}) {
				return
			}
		}
	})
}

func extendBusiest(past map[string][]Point, step iter.Seq2[string, Point]) map[string][]Point {
	next := map[string][]Point{}
	for id, p := range step {
		points := past[id]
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

// dropPartialHistories removes the routes that have requests but no history in one of the reports. Their charts would
// show a rise that has not happened.
func dropPartialHistories(sum map[string][]Point, reports []Report) {
	maps.DeleteFunc(sum, func(id string, _ []Point) bool {
		return slices.ContainsFunc(reports, func(r Report) bool { return r.Routes[id] != nil && r.RouteHistory[id] == nil })
	})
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
