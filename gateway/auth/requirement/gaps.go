package requirement

import (
	"slices"

	"grapevine/gateway/plan"
)

// Refuses reports whether an enforced rule refuses all requests that a route sends to one of its clusters.
func (s *Set) Refuses(route *plan.Route) bool {
	return slices.ContainsFunc(s.Of(route), func(r Relation) bool {
		return r.All && r.Enforced() && r.NeverMetBy(NewRoute(s.plan, route)) != ""
	})
}

// Missing returns the enforced rules that don't protect c although it lists an address that one of their clusters has announced.
func (s *Set) Missing(c *plan.Cluster) (rules []*Rule) {
	var ids []string
	for _, d := range c.Destinations {
		if d.Instance == nil {
			ids = append(ids, s.onAnyHost[d.Address.Endpoint()]...)
		}
	}
	if ids == nil {
		return nil
	}
	for _, r := range s.rules {
		if r.Enforced() && r.hasCluster(ids) && !r.hasCluster(s.ProtectedAs(c)) {
			rules = append(rules, r)
		}
	}
	return rules
}

// SelectsPathsOf reports whether r surely selects every path that other selects.
func (r *Rule) SelectsPathsOf(other *Rule) bool {
	if (r.Clusters == nil) != (other.Clusters == nil) { // one reads the client's path, and one the backend's
		return r.paths == nil && r.exceptPaths == nil
	}
	hasPaths := r.paths == nil || (other.paths != nil && allIn(other.paths, r.paths))
	return hasPaths && allIn(r.exceptPaths, other.exceptPaths)
}

// allIn reports whether each of patterns is in one of others.
func allIn(patterns, others []pattern) bool {
	return !slices.ContainsFunc(patterns, func(p pattern) bool { return !slices.ContainsFunc(others, p.isIn) })
}
