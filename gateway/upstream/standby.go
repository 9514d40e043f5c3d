package upstream

import (
	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
)

// If the instances of a service announce different definitions, the plan elects one of these. The instances of each other definition
// form a plan.Standby. They are backups for the elected instances, but only for requests that their own definition accepts.
// In this file, a nil *plan.Standby means the elected instances.

// works reports whether a destination is expected to serve a new request.
func (c *Cluster) works(d *Destination) bool { return c.grade(d) < gradeLeaving && !d.health.Spared() }

// workingStandbys returns the set of standbys that have a usable instance. It includes nil if an elected instance is usable.
func (c *Cluster) workingStandbys() map[*plan.Standby]bool {
	working := map[*plan.Standby]bool{}
	for i, d := range c.destinations {
		standby := c.Planned.Destinations[i].Standby
		isProven := c.works(d) && !d.health.OnTrial()
		// A standby's instance counts even if it is unproven. Otherwise no request would reach it, and it could pass no trial.
		if isProven || (standby != nil && c.grade(d) < gradeLeaving) {
			working[standby] = true
		}
	}
	return working
}

// CanUse reports whether one of the cluster's standbys has a usable instance. nil stands for the elected instances.
func (c *Cluster) CanUse(s *plan.Standby) bool { return c.destinationSet.Load().working[s] }

// AwaitsTrial reports whether an elected instance only needs a successful request to be usable again, and has none in flight.
func (c *Cluster) AwaitsTrial() bool {
	for i, d := range c.destinations {
		if c.Planned.Destinations[i].Standby == nil && d.health.WantsTrial() && c.grade(d) < gradeLeaving {
			return true
		}
	}
	return false
}

// reserveTrial marks an attempt as the trial of d, which was chosen only because no other destination was usable. AwaitsTrial
// then ignores d, so further requests go to the standbys while the attempt hangs. It returns nil if it has reserved nothing.
func (c *Cluster) reserveTrial(d *Destination) (release func()) {
	if c.Planned.Standbys() == nil {
		return nil
	}
	return d.health.BeginTrial()
}

// WhyUnusable returns why no destination is expected to serve a request, or "". c may be nil.
func (c *Cluster) WhyUnusable() (why string) {
	if c == nil {
		return ""
	}
	c.start()
	for i, d := range c.destinations {
		if c.works(d) {
			return ""
		}
		if why == "" && d.status.Value() != plan.StatusDraining {
			why = "no instance is usable; " + c.Planned.Destinations[i].ID + ": " + d.unusedReason()
		}
	}
	return why
}

// accepting returns a mask in which bit i is set if s.standbys[i] may receive a request. It considers only the standbys
// whose HasOwnPrefix equals ownPrefix. route and e may be nil.
func (s *subsets) accepting(r *exchange.Request, route *plan.Route, e *endpoints.Endpoint, ownPrefix bool) (bits uint64) {
	for i, standby := range s.standbys {
		if standby.HasOwnPrefix() == ownPrefix && standby.Accepts(route, e, r.Method, r.Target) {
			bits |= 1 << i
		}
	}
	return bits
}

// another returns the index of a destination that has not been tried, or -1. err is the result of the last attempt.
// The request moves to a standby only if that attempt reached no destination. A full destination or a failed response is not enough,
// except for a side route, which has only standbys.
func (t *attempting) another(tried []int, err error) int {
	next := t.l.after(tried, &t.x.Request)
	if next < 0 || t.l.sticky[next] || t.c.Planned.Destinations[next].Standby == nil || t.c.Planned.SideOf(t.policy.route) != nil {
		return next
	}
	if noDestinationReached(err) && err != errFull {
		return next
	}
	return -1
}

// adaptPrefix rewrites the path of a held request if the instances that serve now expect another prefix, and the request
// meets the access rules for the new path. mayMoveTo checks the tokens of these instances, and chooseSubset their endpoints.
// It changes w, which must be the request's own copy.
func (c *Cluster) adaptPrefix(x *exchange.Exchange, w *Policy) {
	route := c.Planned.WithCurrentPrefix(w.route)
	if route == nil {
		return
	}
	target := w.route.Retarget(route, x.Request.Target, x.OriginalTarget)
	if c.registry.o.MayDeliver(x, route, c.Planned, target) {
		x.Request.Target = target
		w.route = route
	}
}
