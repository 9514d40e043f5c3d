package upstream

import (
	"grapevine/gateway/endpoints"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
)

// The instances of a plan.Standby are backups with a lower priority, and only in the subsets of the requests that they accept.

// works reports whether a destination is expected to serve a new request.
func (c *Cluster) works(d *Destination) bool { return c.grade(d) < gradeLeaving && !d.health.Spared() }

// workingStandbys returns the standbys that have a working instance, and nil for the elected instances.
func (c *Cluster) workingStandbys() map[*plan.Standby]bool {
	working := map[*plan.Standby]bool{}
	for i, d := range c.destinations {
		if c.works(d) && !d.health.OnTrial() {
			working[c.Planned.Destinations[i].Standby] = true
		}
		// Only a request that may use a standby can be its trial.
		if s := c.Planned.Destinations[i].Standby; s != nil && c.grade(d) < gradeLeaving {
			working[s] = true
		}
	}
	return working
}

// CanUse reports whether one of the cluster's standbys has a usable instance. nil stands for the elected instances.
func (c *Cluster) CanUse(s *plan.Standby) bool { return c.lineup.Load().working[s] }

// AwaitsTrial reports whether an elected instance only needs a successful request to be usable again, and has none in flight.
func (c *Cluster) AwaitsTrial() bool {
	for i, d := range c.destinations {
		if c.Planned.Destinations[i].Standby == nil && d.health.WantsTrial() && c.grade(d) < gradeLeaving {
			return true
		}
	}
	return false
}

// reserveTrial lets an attempt count as the trial of a destination that has got it for lack of others. So AwaitsTrial doesn't
// keep further requests from the standbys while that destination hangs. It may return nil.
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

// accepting returns a bit for each standby that may receive a request. route and e may be nil.
func (s *subsets) accepting(r *exchange.Request, route *plan.Route, e *endpoints.Endpoint, ownPrefix bool) (bits uint64) {
	for i, standby := range s.standbys {
		if standby.HasOwnPrefix() == ownPrefix && standby.Accepts(route, e, r.Method, r.Target) {
			bits |= 1 << i
		}
	}
	return bits
}

// another returns the index of a destination that has not been tried, or -1. A standby replaces instances that can't be reached,
// but neither those that are full nor those that have failed one request.
func (t *attempting) another(tried []int, err error) int {
	next := t.l.after(tried, &t.x.Request)
	if next < 0 || t.l.keepsClients[next] || t.c.Planned.Destinations[next].Standby == nil {
		return next
	}
	if noDestinationReached(err) && err != errFull {
		return next
	}
	return -1
}

// adaptPrefix gives a held request the path for the instances that serve now, if it meets the requirements for that path.
// mayMoveTo checks their tokens, and chooseSubset their endpoints. w must be the request's own copy.
func (c *Cluster) adaptPrefix(x *exchange.Exchange, w *Policy) {
	route := c.Planned.WithCurrentPrefix(w.route)
	if route == nil {
		return
	}
	target := w.route.Retarget(route, x.Request.Target, x.Asked)
	if c.registry.o.MayDeliver(x, route, c.Planned, target) {
		x.Request.Target, w.route = target, route
	}
}
