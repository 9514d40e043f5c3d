package effects

import (
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// lostHosts finds the hosts that no route names any more, unless a route for a wildcard or for all hosts serves them instead.
func lostHosts(c *Change) []effect {
	left := map[spec.Host]*plan.Route{}
	for _, change := range c.edits() {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		if !serves(old) {
			continue
		}
		for _, host := range old.Spec.Hosts {
			if left[host] == nil && (now == nil || !slices.Contains(now.Spec.Hosts, host)) {
				left[host] = old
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
		one := new(*old)
		one.Spec = new(*old.Spec)
		one.Spec.Hosts = []spec.Host{host}
		for q := range s.requests(one, one, samplePaths(ruleOf(old), ruleOf(old))...) {
			if serves(routeOf(c.RoutesBefore.Served.Match(q).Rule)) && !serves(routeOf(c.RoutesAfter.Served.Match(q).Rule)) {
				lost := fieldEffect(old.Key, "hosts", string(host), "has lost its last route")
				if c.Before.Static.UsesVariables(old.Key) { // their values may be secret
					lost.Value = ""
				}
				s.found = append(s.found, lost)
				break
			}
		}
	}
	return s.found
}

func serves(r *plan.Route) bool {
	return r != nil && !r.Blocked && (r.Spec.Respond == nil || r.Spec.Respond.Status < 400)
}
