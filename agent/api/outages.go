package api

import (
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/feature/outage/outageservice"
	"grapevine/internal/operation"
)

// ownOutages returns the outages of the token's routes and hosts. A token without hosts sees that of the whole gateway.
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

func (a *API) outageAttention(c *operation.Call) (all []Attention) {
	for _, o := range a.ownOutages(c) {
		all = append(all, Attention{
			rank: rankOutage, Code: o.Code, Title: "Clients of " + o.Subject.String() + " are not served",
			Cause: o.Text, Command: o.Remedy, Route: o.Subject.Route, Change: o.Change,
		})
	}
	return all
}

func (a *API) outageFindings(c *operation.Call) (all []finding.Finding) {
	for _, o := range a.ownOutages(c) {
		o.Text = "clients of " + o.Subject.String() + " are not served: " + o.Text
		all = append(all, o.Finding)
	}
	return all
}
