package analysis

import (
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/internal/base/xslices"
)

// This file finds the routes that a write of their cluster affects. A plan doesn't change these routes when only the destinations
// change, but rules start from changed routes. Adding all routes of the cluster would make moving a backend slow.

// findChanges sets c.changes to the changes between the plans, and the unchanged routes that a written cluster affects.
func (c *Change) findChanges() {
	c.changes = slices.Collect(c.After.Since(c.Before))
	c.changesTenants = c.touches(plan.TenantPrefix, plan.TenancyKey)
	var keys []string
	for _, change := range c.changes {
		was, is := change.Old.GetCluster(), change.Now.GetCluster()
		if was == nil || is == nil || was.Ref != is.Ref || was.Policy == is.Policy {
			continue
		}
		if change.KeepsRoutes() && c.sameRequirements(was, is) {
			keys = append(keys, c.routesBesideRestrictions(was, is)...)
		} else {
			keys = slices.AppendSeq(keys, c.After.RoutesUsing(change.Key))
		}
	}
	for _, key := range xslices.Distinct(keys) {
		if v := c.After.Results.Get(key); v == c.Before.Results.Get(key) {
			c.changes = append(c.changes, plan.Change{Key: key, Old: v, Now: v})
		}
	}
}

// sameRequirements reports whether the same requirements apply to two versions of a cluster, and the same ones miss them.
func (c *Change) sameRequirements(was, is *plan.Cluster) bool {
	if !slices.Equal(c.RequirementsBefore.ProtectedAs(was), c.Requirements.ProtectedAs(is)) {
		return false
	}
	return c.Requirements == nil || slices.Equal(c.Requirements.Missing(was), c.Requirements.Missing(is))
}

// routesBesideRestrictions returns the keys of those routes of a cluster whose access may change with its endpoints. If other routes reach
// an endpoint that it gains or loses, these are its own restricting routes, and its routes for the paths of the restricting routes among the others.
func (c *Change) routesBesideRestrictions(was, is *plan.Cluster) (keys []string) {
	moved := slices.Concat(inOnlyOne(was.Endpoints(), is.Endpoints()), inOnlyOne(was.ListedEndpoints(), is.ListedEndpoints()))
	own := []string{is.ID}
	searches := pathSearches{}
	for _, p := range []*plan.Plan{c.Before, c.After} {
		others := xslices.Except(p.WithClusters(moved), is.ID)
		if !p.HasRoutesAt(others, "") {
			continue
		}
		keys = slices.AppendSeq(keys, c.After.RestrictedAt(own))
		for key := range p.RestrictedAt(others) {
			for _, stricter := range p.Results.Get(key).Routes() {
				searches.add(own, restrictedStarts(stricter))
			}
		}
	}
	return append(keys, c.routesFound(searches)...)
}

// restrictedStarts returns how the paths begin that a restricting route protects. A restricting route for whole hosts protects any path.
func restrictedStarts(stricter *plan.Route) []string {
	if !stricter.Spec.NamesPaths() {
		return []string{"/"}
	}
	return stricter.PathStarts()
}

// inOnlyOne returns the elements that only one of two lists has.
func inOnlyOne(a, b []string) (found []string) {
	lists := map[string][2]bool{}
	for _, element := range a {
		lists[element] = [2]bool{true}
	}
	for _, element := range b {
		lists[element] = [2]bool{lists[element][0], true}
	}
	for element, in := range lists {
		if in[0] != in[1] {
			found = append(found, element)
		}
	}
	return found
}

// pathSearches is a set of searches for the routes that may send a backend certain paths.
type pathSearches map[pathSearch]bool

// pathSearch has a backend, and one of the results of plan.Route.PathStarts.
type pathSearch struct{ backend, start string }

func (s pathSearches) add(backends, starts []string) {
	for _, backend := range backends {
		for _, start := range starts {
			s[pathSearch{backend, start}] = true
		}
	}
}

// withClusters returns the same searches, and those for the clusters that have one of their backends after a change.
func (s pathSearches) withClusters(c *Change) pathSearches {
	all := pathSearches{}
	for search := range s {
		all.add(c.After.WithClusters([]string{search.backend}), []string{search.start})
	}
	return all
}

// routesFound returns the sorted keys of the routes that the searches find after the change.
func (c *Change) routesFound(searches pathSearches) (keys []string) {
	for search := range searches {
		if !searches.hasWider(search) {
			keys = slices.AppendSeq(keys, c.After.RoutesAtPath([]string{search.backend}, search.start))
		}
	}
	return xslices.Distinct(keys)
}

// hasWider reports whether the set has a search that finds all the routes of another one.
func (s pathSearches) hasWider(search pathSearch) bool {
	for search.start != "/" {
		search.start = search.start[:strings.LastIndexByte(search.start[:len(search.start)-1], '/')+1]
		if s[search] {
			return true
		}
	}
	return false
}
