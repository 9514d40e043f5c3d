package analysis

import (
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// maxHidden is the maximum number of hidden routes that a review looks for, because one route can hide all others.
const maxHidden = 1000

// shadowedRoutes finds the changed routes that get no requests, and those that they hide.
func shadowedRoutes(c *Change) (found []effect) {
	var changed []*routing.Rule
	for _, change := range c.edits() {
		if r := change.Now.GetRoute(); r != nil && !r.Invalid {
			changed = append(changed, r.Rules(r)...)
		}
	}
	if !c.all {
		changed = append(changed, c.RoutesAfter.Served.ShadowedBy(changed, maxHidden)...)
	}
	for _, rule := range changed {
		if c.isDone() {
			break
		}
		if r, by := routeOf(rule), c.RoutesAfter.Served.Shadowing(rule); by != nil && !r.Invalid {
			problem := fmt.Sprintf("gets no requests: route %q comes first and matches all of them; change the order of one route, or delete one", by.ID)
			found = append(found, keyEffect(r.Key, problem))
		}
	}
	return found
}

// unservedRoutes finds the routes that are valid, but not served.
func unservedRoutes(c *Change) []effect {
	var found []spec.Fault
	for _, change := range c.changes {
		switch v := change.Now; {
		case v == nil || c.After.Versions.Get(change.Key) == nil:
		case v.Hidden != nil && v.Route == nil:
			found = append(found, c.After.Static.Locate(spec.Fault{Key: change.Key, Problem: "the static route with this id is hidden by a disabled one"}))
		case !c.all && v.Route != nil && v.Route.Invalid && len(v.Faults) == 0:
			found = append(found, spec.Fault{Key: change.Key, Problem: "responds with 503: " + v.Route.Problem})
		}
	}
	return effectsOf(found)
}

func (s *linter) hiddenByProbe(r *plan.Route) { s.add(HiddenByProbe(s.Node, r)...) }

// HiddenByProbe returns a notice if the node answers all requests of a route itself.
func HiddenByProbe(n Node, r *plan.Route) []spec.Fault {
	path := r.Spec.Path
	reachable := slices.ContainsFunc(r.Spec.ServedOn(), func(name spec.ListenerName) bool { return !n.IsProbe(name, path) })
	if reachable || r.Spec.ServeProbePaths || path.Template().CatchAll() {
		return nil
	}
	return []spec.Fault{{Key: r.Key, Field: "path", Value: string(path), Problem: "gets no requests: the gateway answers probes on this path itself, see paths in " + readyKey}}
}

func (s *linter) endedSchedule(r *plan.Route) {
	until := r.Spec.ActiveUntil
	if until.IsZero() || s.Now.Before(until.Time) {
		return
	}
	s.report("activeUntil", until.UTC().Format(time.RFC3339Nano), "is in the past, so the route serves no requests; change the time, or delete the route")
}

func (s *linter) injectedFault(r *plan.Route) {
	switch fault := r.Spec.Fault; {
	case fault == nil:
		return
	case s.Now.Before(fault.Until.Time):
		s.report("fault", "", "is in effect: "+s.Node.DescribeFault(fault))
		return
	}
	s.report("fault.until", "", "is in the past, so no faults are injected; change the time, or remove fault")
}
