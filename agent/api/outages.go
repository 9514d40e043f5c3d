package api

import (
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/service/outageservice"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// ownOutages returns the outages of the token's routes and hosts. A token without hosts sees an outage of the whole gateway.
func (a *API) ownOutages(c *operation.Call) []outageservice.Outage {
	var grant spec.Grant
	for _, text := range c.Scope().Hosts {
		var host spec.Host
		_ = host.UnmarshalText([]byte(text)) // checked when the token was created
		grant.Hosts = append(grant.Hosts, host)
	}
	return operation.Only(a.Outages.List(c.Sees), func(o outageservice.Outage) bool {
		switch {
		case o.Subject.Route != "":
			return c.OwnsRoute(o.Subject.Route)
		case o.Host != "":
			return !c.Scope().Limited() || grant.CoversHosts(spec.Host(o.Host))
		}
		return grant.Hosts == nil
	})
}

// outageGroup has the outages with one cause. It is not empty.
type outageGroup []outageservice.Outage

func (a *API) outageGroups(c *operation.Call) (groups []outageGroup) {
	for _, o := range a.ownOutages(c) {
		if i := slices.IndexFunc(groups, func(g outageGroup) bool { return g[0].SharesCause(o) }); i >= 0 {
			groups[i] = append(groups[i], o)
		} else {
			groups = append(groups, outageGroup{o})
		}
	}
	return groups
}

// id changes with the subjects, so that a dismissal covers only those that its author has seen.
func (g outageGroup) id() string { return problemID(xslices.Map(g, outageservice.Outage.ID)...) }

func (g outageGroup) routes() (ids []string) {
	for _, o := range g {
		if o.Subject.Route != "" {
			ids = append(ids, o.Subject.Route)
		}
	}
	return ids
}

func (g outageGroup) hasOnlyRoutes(ids []string) bool {
	own := g.routes()
	return own != nil && !slices.ContainsFunc(own, func(id string) bool { return !slices.Contains(ids, id) })
}

// summary returns the first outage with the newest change of all, and the names of all.
func (g outageGroup) summary() (first outageservice.Outage, subjects string) {
	first = g[0]
	var names []string
	for _, o := range g {
		names = append(names, o.Subject.String())
		if o.Change.Rev > first.Change.Rev {
			first.Change, first.Text = o.Change, o.Text
		}
	}
	return first, listOf(names, len(names))
}

func (g outageGroup) attention() Attention {
	o, subjects := g.summary()
	one := newAttention(finding.Outage, o.Text, subjects)
	one.ID, one.Dismissible = g.id(), true
	one.Command = o.Remedy
	one.Route, one.routes = o.Subject.Route, strings.Join(g.routes(), " ")
	one.ofBackend = o.OfBackend()
	if o.Change.Rev > 0 {
		one.Change = o.Change.String()
	}
	return one
}

func (a *API) narrowedAttention(c *operation.Call) (all []Attention) {
	for _, id := range operation.Only(a.Outages.NarrowedRoutes(), c.OwnsRoute) {
		one := newAttention(finding.RouteNarrowed, "they fail because it no longer matches them, for example by their method", id)
		one.ID, one.Dismissible = "route:"+id, true
		one.Route = id
		all = append(all, one)
	}
	return all
}

func (a *API) outageFindings(c *operation.Call) (all []finding.Finding) {
	for _, g := range a.outageGroups(c) {
		o, subjects := g.summary()
		o.Text = "clients of " + subjects + " are not served: " + o.Text
		all = append(all, o.Finding)
	}
	return all
}
