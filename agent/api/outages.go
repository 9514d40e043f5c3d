package api

import (
	"slices"
	"time"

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

// mergedOutages yields one of the token's outages for each cause, with the names of all that share it.
func (a *API) mergedOutages(c *operation.Call, yield func(o outageservice.Outage, subjects string)) {
	for rest := a.ownOutages(c); len(rest) > 0; {
		first := rest[0]
		var names []string
		rest = slices.DeleteFunc(rest, func(o outageservice.Outage) bool {
			if o.Reason != first.Reason || o.Change != first.Change || o.Since.Sub(first.Since).Abs() > time.Minute {
				return false
			}
			names = append(names, o.Subject.String())
			return true
		})
		yield(first, listOf(names, len(names)))
	}
}

func (a *API) outageAttention(c *operation.Call) (all []Attention) {
	a.mergedOutages(c, func(o outageservice.Outage, subjects string) {
		all = append(all, Attention{
			rank: rankOutage, Code: o.Code, Title: "Clients of " + subjects + " are not served",
			Cause: o.Text, Command: o.Remedy, Route: o.Subject.Route, Change: o.Change,
		})
	})
	return all
}

func (a *API) outageFindings(c *operation.Call) (all []finding.Finding) {
	a.mergedOutages(c, func(o outageservice.Outage, subjects string) {
		o.Text = "clients of " + subjects + " are not served: " + o.Text
		all = append(all, o.Finding)
	})
	return all
}
