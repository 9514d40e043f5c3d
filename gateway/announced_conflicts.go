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

// This file tells announced instances about conflicts with each other. The instances of a service are its "members". If they announce
// different definitions, one definition is "elected", and only its members are destinations. An instance can also lose its requests
// to another process with the same address, or to another route that matches them first.

// Conflicts returns two maps from the key of an instance to a text. unused says why an instance gets no requests, and displacing says
// why an instance keeps other instances from getting requests. The texts are shown to services, so they quote no operator's values,
// and they stay the same while the instances of a service are replaced. changed is closed when the result may be outdated.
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

// conflicts collects the results of Gateway.Conflicts for one table.
type conflicts struct {
	table              *Table
	unused, displacing map[kv.Key]string
	byAddress          map[spec.Address][]plan.Member // the elected members; nil until they are needed
}

// expectsRequests reports whether a member is valid and means to get requests. It is false for the instances that a deploy or a
// restart leaves behind: those that are draining, unready, or on a node that can't be reached.
func expectsRequests(m plan.Member) bool {
	return m.Problem == "" && !m.Draining() && !m.Ownership.Orphaned && !m.Spec.Unready
}

// isElected reports whether a member is a regular destination of its service, so that it has no reason for an exclusion.
func isElected(m plan.Member) bool { return m.Why == "" }

// addExcluded records why members of a service are not elected, and marks the instances that have displaced them.
func (c *conflicts) addExcluded(f *plan.Service) {
	elected := slices.IndexFunc(f.Members, isElected)
	split := false
	for _, m := range f.Members {
		if isElected(m) || m.HasSideRoute || !expectsRequests(m) {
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

// contestedFields returns an encoding of the hosts, paths and access rules of an announcement, for comparing two definitions.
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

// addHidden records why the elected members of a service get no requests, if its route isn't used or another route comes first. If
// that other route is announced too, its members are marked as displacing.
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

// noteElected stores why in reasons for each elected member of a service that expects requests and has no reason yet. It reports
// whether the service has an elected member that expects requests. If why is empty, it does nothing and returns false.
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

// problemForServices returns why a route is invalid, in a form that services may see. The problem of a configured route is withheld,
// because it may quote an operator's values.
func problemForServices(r *plan.Route) string {
	if r.Origin() == plan.LayerAnnounced {
		return r.Problem
	}
	return "agent status shows the reason to operators"
}
