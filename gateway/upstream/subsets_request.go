package upstream

import (
	"cmp"
	"fmt"
	"time"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// chooseSubset returns the destination set for a request, and the timeout of its endpoint or 0. If the destination set is nil, it has
// responded. It repeats the checks of Admit, because a request can reach a cluster that Admit has not seen: a mirror's,
// a tenant's, or a newer one after the request was held.
func (c *Cluster) chooseSubset(x *exchange.Exchange, route *plan.Route) (*destinationSet, time.Duration) {
	s, exists, ok := c.subsets.admit(x, route)
	switch {
	case !ok:
		return nil, 0
	case !exists:
		failure.Unavailable(x, errcode.NoDestination, c.lacksVersion(s.version))
		return nil, 0
	case s.endpoint == nil || route == nil:
		return c.destinationSetOf(s), 0
	}
	return c.destinationSetOf(s), c.subsets.timeoutOf(s.endpoint)
}

func (c *Cluster) lacksVersion(version string) string {
	return fmt.Sprintf("Cluster %s has no destination with the version %.64q.", c.ID, version)
}

func (s *subsets) timeoutOf(e *endpoints.Endpoint) time.Duration {
	return min(time.Duration(e.Timeout), s.timeoutCap)
}

// vary tells caches that the response depends on the requested version.
func (s *subsets) vary(x *exchange.Exchange) {
	if s.header != "" && x.Response.Status != 0 {
		x.Response.Fields.AddVary(s.header)
	}
}

// admit returns the subset for a request, and whether a destination has its version. If ok is false, admit has
// responded. route is nil for the gateway's own requests, which get the default version.
func (s *subsets) admit(x *exchange.Exchange, route *plan.Route) (found subset, exists, ok bool) {
	requested := s.requested(&x.Request, route)
	s = s.of(route)
	v := s.version(requested)
	if v == nil {
		return subset{version: cmp.Or(string(requested), s.defaultVersion)}, false, true
	}
	found, ok = s.find(x, v, route)
	return found, true, ok && authorizeEndpoint(x, found.endpoint, route)
}

// find returns the subset of a version for a request. If ok is false, find has responded.
func (s *subsets) find(x *exchange.Exchange, v *serviceVersion, route *plan.Route) (_ subset, ok bool) {
	standby := s.planned.PrefixStandby(route)
	ownPrefix := standby != nil
	if s.isSide {
		standby = nil // v has the endpoints of the side route's own instances
	}
	e, ok := v.match(x, standby.ElectedTarget(x.Request.Target))
	return subset{v.name, e, s.accepting(&x.Request, route, e, ownPrefix), ownPrefix || s.isSide}, ok
}

// destinationSetFor returns the destination set that send would use for a request, or nil if it would use none. It doesn't check access.
func (c *Cluster) destinationSetFor(r *exchange.Request, route *plan.Route) *destinationSet {
	if c.subsets == nil {
		return c.destinationSet.Load()
	}
	all := c.subsets.of(route)
	v := all.version(all.requested(r, route))
	if v == nil {
		return nil
	}
	s, ok := all.find(&exchange.Exchange{Request: exchange.Request{Method: r.Method, Target: r.Target}}, v, route)
	if !ok {
		return nil
	}
	return c.destinationSetOf(s)
}

// requested returns the version that a request asks for, or nil. route is as for admit.
func (s *subsets) requested(r *exchange.Request, route *plan.Route) []byte {
	if s.header == "" || route == nil {
		return nil
	}
	return r.Fields.Joined(s.header)
}

// version returns the requested version or the default one, or nil if no destination has it.
func (s *subsets) version(requested []byte) *serviceVersion {
	if len(requested) > 0 {
		return s.versions[string(requested)]
	}
	return s.versions[s.defaultVersion]
}

// LacksEndpoint reports whether a cluster with subsets would refuse a request, because no endpoint has its method and
// the forwarded path.
func (c *Cluster) LacksEndpoint(route *plan.Route, r *exchange.Request, forwarded []byte) bool {
	v := c.subsets.of(route).version(r.Fields.Joined(c.subsets.header))
	if v == nil || v.endpoints == nil || v.unlisted {
		return false
	}
	e, _, err := v.endpoints.Match(r.Method, forwarded)
	return e == nil && err == nil
}

// match returns the endpoint of a request, or nil if it needs none. If ok is false, match has responded.
func (v *serviceVersion) match(x *exchange.Exchange, target []byte) (_ *endpoints.Endpoint, ok bool) {
	if v.endpoints == nil {
		return nil, true
	}
	e, allow, err := v.endpoints.Match(x.Request.Method, target)
	switch {
	case err != nil:
		action.Refuse(x, err)
	case e != nil || v.unlisted:
		return e, true
	case len(allow) > 0:
		x.DryRun.GovernedBy(errcode.Endpoints)
		failure.Method(x, "Endpoints", allow)
	default:
		x.Fail(errcode.NoEndpoint.Problem("The service has announced no endpoint for this path."))
	}
	return nil, false
}

// authorizeEndpoint responds and returns false if the caller may not use the endpoint. e and route may be nil.
func authorizeEndpoint(x *exchange.Exchange, e *endpoints.Endpoint, route *plan.Route) bool {
	switch {
	case e == nil || !e.NeedsToken() || route != nil && route.OverridesEndpoints():
		return true
	case route == nil || route.Tokens == nil || route.Tokens.Mode == spec.ModeObserve:
		x.DryRun.GovernedBy("auth.provider" + errcode.InRoute + ", and providers in gateway/config/auth")
		failure.Unavailable(x, errcode.RouteQuarantined, fmt.Sprintf("The endpoint requires a token, but route %s has no provider of tokens.", x.Route))
		return false
	}
	return jwtauth.Authorize(x, route.Tokens.Provider, e.Claims)
}

// Admit refuses a request for an unknown endpoint, and a caller that lacks an endpoint's claims.
func (c *Cluster) Admit(x *exchange.Exchange, route *plan.Route) bool {
	if c.subsets == nil {
		return true
	}
	_, _, ok := c.subsets.admit(x, route)
	if !ok {
		c.subsets.vary(x)
	}
	return ok
}

// Endpoint returns the endpoint of a version that a request matches, or nil if it needs none. ok is false if the
// request would be refused.
func (c *Cluster) Endpoint(version, method, target string) (_ *endpoints.Endpoint, ok bool) {
	if c.subsets == nil {
		return nil, true
	}
	x := &exchange.Exchange{Request: exchange.Request{Method: method}}
	return cmp.Or(c.subsets.versions[version], c.subsets.versions[""]).match(x, []byte(target))
}
