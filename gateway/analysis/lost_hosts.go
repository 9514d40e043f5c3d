package analysis

import (
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// formerRoute is the old version of a route that loses hosts. It caches what is equal for all hosts, because a route may have
// thousands.
type formerRoute struct {
	*plan.Route
	paths         []string
	usesVariables bool
}

// lostHosts finds the hosts that no route names any more, unless a route for a wildcard or for all hosts serves them instead.
func lostHosts(c *Change) []effect {
	left := map[spec.Host]*formerRoute{}
	for _, change := range c.edits() {
		old := change.Old.GetRoute()
		if !serves(old) {
			continue
		}
		hosts := removedHosts(old, change.Now.GetRoute())
		if len(hosts) == 0 {
			continue
		}
		rule := ruleOf(old)
		former := &formerRoute{old, samplePaths(rule, rule), c.Before.Static.UsesVariables(old.Key)}
		for _, host := range hosts {
			if left[host] == nil {
				left[host] = former
			}
		}
	}
	for r := range c.routes(true) {
		if len(left) == 0 {
			return nil
		}
		for _, host := range r.Spec.Hosts {
			delete(left, host)
		}
	}
	s := newSampler(c)
	s.strict = true
	for host, old := range xslices.ByKey(left) {
		one := new(*old.Route)
		one.Spec = new(*old.Spec)
		one.Spec.Hosts = []spec.Host{host}
		for q := range s.requests(one, one, old.paths...) {
			if servedBy(&c.RoutesBefore, q) != nil && servedBy(&c.RoutesAfter, q) == nil {
				lost := fieldEffect(old.Key, "hosts", string(host), "has lost its last route")
				if old.usesVariables { // their values may be secret
					lost.Value = ""
				}
				s.found = append(s.found, lost)
				break
			}
		}
	}
	return s.found
}

// removedHosts returns the hosts of old that now lacks. now may be nil.
func removedHosts(old, now *plan.Route) []spec.Host {
	if now == nil {
		return old.Spec.Hosts
	}
	kept := slices.Sorted(slices.Values(now.Spec.Hosts))
	return xslices.Without(old.Spec.Hosts, func(host spec.Host) bool {
		_, isKept := slices.BinarySearch(kept, host)
		return isKept
	})
}

// servedBy returns the route that gets a request, or nil if there is none or it refuses all such requests.
func servedBy(t *selection.Table, q *routing.Request) *plan.Route {
	if d := t.Decide(q, t.Match(q)); isServed(d) {
		return d.Route
	}
	return nil
}

// isServed reports whether a route gets the requests of a decision, and no route refuses them all.
func isServed(d selection.Result) bool {
	for guard, overruled := range d.GuardsWithKinds() {
		if closes(guard) && overruled&plan.Who == 0 {
			return false
		}
	}
	return d.Closed == selection.Open && serves(d.Route)
}

// serves reports whether r is a valid route that doesn't respond with a fixed error. r may be nil.
func serves(r *plan.Route) bool {
	return r != nil && !r.Invalid && (r.Spec.Respond == nil || r.Spec.Respond.Status < 400)
}
