package stats

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

const maxRouteFaults = 200

// RouteFault names the nodes on which a route has a problem.
type RouteFault struct {
	Why   string   `json:"why,omitempty"` // according to one of them
	Count int      `json:"count"`
	Nodes []string `json:"nodes"` // the first 12 names
}

// addFaults keeps the routes with the lowest ids, so that the counts of those that remain are complete.
func addFaults(a, b map[string]RouteFault) map[string]RouteFault {
	if len(b) == 0 {
		return a
	}
	both := maps.Clone(b)
	maps.Copy(both, a)
	sum := map[string]RouteFault{}
	for _, id := range xslices.First(slices.Sorted(maps.Keys(both)), maxRouteFaults) {
		names := slices.Concat(a[id].Nodes, b[id].Nodes)
		slices.Sort(names)
		sum[id] = RouteFault{cmp.Or(a[id].Why, b[id].Why), a[id].Count + b[id].Count, xslices.First(names, maxNames)}
	}
	return sum
}

func faultsOf(all map[string]RouteFault, keep func(id string) bool) map[string]RouteFault {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(id string, _ RouteFault) bool { return !keep(id) })
	return kept
}

func (c *Collector) unhealthyRoutes(own Report) map[string]RouteFault {
	faults := map[string]RouteFault{}
	here := RouteFault{Count: 1, Nodes: []string{c.o.Name}}
	for id, o := range own.Outcomes {
		o.Count = math.MaxInt32 // a node with too few requests for a result must not seem to work
		if condition, _ := o.condition(); condition != Healthy {
			faults[id] = here
		}
	}
	for id := range own.Unanswered {
		faults[id] = here
	}
	return faults
}

func (c *Collector) missingFiles(ctx context.Context, hide func(string) string) map[string]RouteFault {
	if c.o.MissingFiles == nil {
		return nil
	}
	faults := map[string]RouteFault{}
	for id, why := range c.o.MissingFiles(ctx) {
		faults[id] = RouteFault{escape.CutWords(hide(why), maxWhy), 1, []string{c.o.Name}}
	}
	return faults
}

// markSound sets Outcomes.Sound in the report of one node, for the routes that are far from every threshold.
func (r Report) markSound() {
	const margin = 4
	for id, o := range r.Outcomes {
		hasFault := r.Unhealthy[id].Count+r.MissingFiles[id].Count > 0
		fewErrors := o.share(o.Failed+o.overloaded()+o.RefusedFor["quota_exceeded"]) < someRequests/margin
		fewOthers := o.share(o.Abandoned+o.Refused+o.Slow) < commonRequests/margin
		if !hasFault && fewErrors && fewOthers {
			o.Sound = o.Count
			r.Outcomes[id] = o
		}
	}
}

// WorksSomewhere reports whether some nodes serve a route, with so many requests that the problem of the others would show.
func (r Report) WorksSomewhere(route string) bool {
	o := r.Outcomes[route]
	expected := float64(o.Sound)
	if r.MissingFiles[route].Count == 0 && o.Stalled == 0 && o.Count > o.Sound {
		affected := o.share(o.Failed+o.Abandoned+o.Refused+o.Slow) * float64(o.Count)
		expected *= min(1, affected/float64(o.Count-o.Sound))
	}
	return expected > minRequests-0.5
}
