package gateway

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Conflicts returns why instances get no requests because of another definition, and why others have taken theirs. The texts are
// for services, see visibleToServices, and stay the same while the instances of a service are replaced. changed is closed when
// the result may be outdated.
func (g *Gateway) Conflicts() (unused, displacing map[kv.Key]string, changed <-chan struct{}) {
	changed = g.swapped.Next()
	c := conflicts{table: g.Table(), unused: map[kv.Key]string{}, displacing: map[kv.Key]string{}}
	if c.table != nil {
		for _, v := range c.table.plan.Results.Under(plan.InstancePrefix) {
			c.addExcluded(v.Service)
			c.addHidden(v.Service)
		}
	}
	return c.unused, c.displacing, changed
}

type conflicts struct {
	table              *Table
	unused, displacing map[kv.Key]string
	byAddress          map[spec.Address][]plan.Member // the elected members; nil until they are needed
}

// expectsRequests is false for the instances that a deploy or a restart leaves behind.
func expectsRequests(m plan.Member) bool {
	return m.Problem == "" && !m.Draining() && !m.Ownership.Orphaned && !m.Spec.Unready
}

func isElected(m plan.Member) bool { return m.Why == "" }

// addExcluded adds the members that are no destinations of their service.
func (c *conflicts) addExcluded(f *plan.Service) {
	elected := slices.IndexFunc(f.Members, isElected)
	split := false
	for _, m := range f.Members {
		if isElected(m) || !expectsRequests(m) {
			continue
		}
		c.unused[m.Key] = m.Why
		rivals := c.atAddressOf(m)
		for _, key := range rivals {
			c.displacing[key] = fmt.Sprintf("an instance of route %q has the same address, and gets no requests; if one process serves both routes, announce them with the same instance id", f.ID)
		}
		if rivals == nil && elected >= 0 && !bytes.Equal(contestedFields(m.Spec), contestedFields(f.Members[elected].Spec)) {
			c.unused[m.Key] = "other instances of its route announce other hosts, paths or access rules, and their definition is elected; it can only be a standby, which gets requests while none of them is usable"
			split = true
		}
	}
	if split {
		noteElected(c.displacing, f, "other instances of its route announce other hosts, paths or access rules, and have lost the election; they can only be standbys")
	}
}

func contestedFields(i *spec.Instance) []byte {
	return spec.Encode(&spec.Instance{
		Hosts: i.Hosts, Path: i.Path, PathRemovePrefix: i.PathRemovePrefix, RequireAuth: i.RequireAuth, AllowAnonymous: i.AllowAnonymous, Claims: i.Claims,
	})
}

// atAddressOf returns the elected instances of other processes that have the address of m.
func (c *conflicts) atAddressOf(m plan.Member) (keys []kv.Key) {
	if c.byAddress == nil {
		c.byAddress = map[spec.Address][]plan.Member{}
		for _, v := range c.table.plan.Results.Under(plan.InstancePrefix) {
			for _, other := range v.Service.Members {
				if isElected(other) {
					c.byAddress[other.Address()] = append(c.byAddress[other.Address()], other)
				}
			}
		}
	}
	for _, other := range c.byAddress[m.Address()] {
		sameProcess := other.Ownership.Owner == m.Ownership.Owner && other.ID == m.ID
		if !sameProcess && m.SharesAddress(other.Instance) {
			keys = append(keys, other.Key)
		}
	}
	return keys
}

// addHidden adds the members of a service whose requests go elsewhere.
func (c *conflicts) addHidden(f *plan.Service) {
	t := c.table
	if noteElected(c.unused, f, t.whyUnused(f, problemForServices)) || !noteElected(c.unused, f, t.preceded(f.ID)) {
		return
	}
	first := routeOf(t.shadowing(t.routes.Get(plan.RoutePrefix + f.ID))).planned
	if first.Layer == plan.LayerAnnounced {
		why := fmt.Sprintf("its route comes first and matches all requests of route %q; to share them, announce all instances with the same route id", f.ID)
		noteElected(c.displacing, t.plan.Results.Get(plan.InstancePrefix+first.ID).GetService(), why)
	}
}

// noteElected gives a reason, unless it is empty, to the elected members that expect requests. It reports whether any has got it.
func noteElected(reasons map[kv.Key]string, f *plan.Service, why string) (noted bool) {
	if why == "" {
		return false
	}
	for _, m := range f.Members {
		if isElected(m) && expectsRequests(m) {
			reasons[m.Key] = cmp.Or(reasons[m.Key], why)
			noted = true
		}
	}
	return noted
}

// problemForServices leaves out the problem of a configured route, because it may quote an operator's values.
func problemForServices(r *plan.Route) string {
	if r.Layer == plan.LayerAnnounced {
		return r.Problem
	}
	return "agent status shows the reason to operators"
}
