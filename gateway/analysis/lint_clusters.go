package analysis

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintRequired finds the clusters in ready.require whose failure the node would not notice in time. Without active
// checks, only requests reveal a dead destination.
func (s *linter) lintRequired(ready *spec.Ready) {
	for _, required := range ready.Require {
		id := string(required)
		if c := s.plan.ClusterWithID(id); c != nil && isUnwatched(c) {
			s.report("require", id, fmt.Sprintf(
				"the node stays ready when this cluster's destinations are down, because nothing checks them: set health.active in %s%s", plan.ClusterPrefix, id))
		}
	}
}

// isUnwatched reports whether a dead destination remains in a cluster as a healthy one. Announced instances leave with
// their process, and Kubernetes and Consul check those that they list.
func isUnwatched(c *plan.Cluster) bool {
	switch {
	case c.Policy.Health != nil && c.Policy.Health.Active != nil:
		return false
	case c.Discovery != nil:
		return c.Discovery.Spec.DNS != nil
	}
	return slices.ContainsFunc(c.Destinations, func(d plan.Destination) bool { return d.Instance == nil })
}

// usesOf reports whether a route uses at least the policy of a named cluster, and whether it also sends requests to its destinations.
func (s *linter) usesOf(id string) (used, named bool) {
	is := func(c *plan.ClusterRef) bool { return c != nil && c.Named && c.ID == id }
	for user := range s.plan.Users.Under(id + " ") {
		v := s.plan.Results.Get(strings.TrimPrefix(user, id+" "))
		switch r := v.Route; {
		case v.Tenant != nil:
			named = !v.Tenant.Invalid && s.plan.Settings.Tenancy != nil
		case r != nil:
			used, named = true, is(r.Cluster) || is(r.Auth) || slices.ContainsFunc(r.Split, is)
		default:
			used = true
		}
		if named {
			return true, true
		}
	}
	return used, false
}

func (s *linter) lintCluster(_ *spec.Cluster) {
	c := s.plan.Results.Get(s.key).Cluster
	used, named := s.usesOf(c.ID)
	switch {
	case c.Invalid:
		return
	case !used && (s.all || s.hasRoutes()): // a cluster must exist before its routes, so it is unused at first
		s.report("", "", "no route uses this cluster")
	case !c.HasOwnDestinations() && named:
		s.report("destinations", "", "there are none, so every request gets 503")
	}
	s.add(c.CheckNotices()...)
	if c.Discovery != nil || c.IsFormed() { // its destinations are not a part of this key
		return
	}
	weight := 0
	for _, d := range c.Destinations {
		weight += d.Weight
	}
	if len(c.Destinations) > 0 && weight == 0 {
		s.report("destinations", "", "all have weight 0, so every request gets 503")
	}
	s.lintAddresses("destinations.", c)
}

func (s *linter) lintAddresses(field string, c *plan.Cluster) {
	first := map[spec.Address]string{}
	for _, d := range c.Destinations {
		if before, twice := first[d.Address]; twice {
			s.report(field+d.ID, string(d.Address), fmt.Sprintf(
				"is the same address as %s: it gets a double share", before))
			continue
		}
		first[d.Address] = d.ID
	}
}

func (s *linter) lintBackends(r *plan.Route) {
	c := s.plan.Resolve(r.Cluster)
	isFirst := c.IsFormed() && c.ID == r.ID
	if isFirst || (c != nil && !c.Named) {
		s.lintAddresses("backends.", c)
	}
}

// lintSockets finds the unix sockets that this node refuses to connect to. They are no faults, because other nodes may allow them.
func (s *linter) lintSockets(value any) {
	for field, address := range spec.Backends(value) {
		if why := s.Node.SocketProblem(s.layer(), address); why != "" {
			s.report(field, string(address), "gets no requests: "+why)
		}
	}
}

func (s *linter) lintMaintenance(_ *spec.Maintenance) {
	id := plan.MaintainedCluster(s.key)
	if id == "" {
		return
	}
	if there, hint := s.Node.FindCluster(id); !there {
		s.report("", "", "has no effect: there is no such cluster"+hint)
	}
}
