package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// restricts reports whether r is a restricting route: it restricts access, needs a token, or refuses its requests.
func restricts(r *plan.Route) bool { return r.Restricted || r.NeedsToken() || closes(r) }

// hasRestrictions reports whether a plan may have a restricting route. If it has none, the searches for bypasses are skipped.
func hasRestrictions(p *plan.Plan) bool {
	return p.Counts.Generated+p.Counts.Refusing > 0 || protectsBackends(p)
}

// protectsBackends reports whether a configured or announced route has access rules.
func protectsBackends(p *plan.Plan) bool {
	if p.Counts.Restricted+p.Counts.Rejecting > 0 {
		return true
	}
	for key := range p.Results.Under(plan.InstancePrefix) { // the counts leave out announced routes
		if r := p.Results.Get(plan.RoutePrefix + plan.IDOf(key)).GetRoute(); r != nil && restricts(r) {
			return true
		}
	}
	return false
}

// These are the texts for two losses that accessrule.ReviewOfRequests doesn't count.
const (
	lostTenant       = "a tenant is no longer required"
	furtherConsumers = "further consumers may send them"
)

// openedRequests finds the routes that serve requests which were refused before.
func openedRequests(c *Change) []effect {
	s := newSampler(c)
	var strict []effect
	found := s.losses(s.checkingRoutes, func(p sample, from, to *plan.Route) string {
		problem := s.lostCheck(from, to)
		if problem == "" || s.Requirements == nil || !s.demandsOn(s.after(), to, p.Request).required {
			return problem
		}
		if problem == lostTenant || problem == furtherConsumers { // changedDemands compares the other demands
			strict = append(strict, keyEffect(to.Key, problem).as(demandsReduced))
		}
		return ""
	})
	return append(found, strict...)
}

// lostCheck describes what requests no longer have to prove when they pass from one route to another. It returns "" if that is nothing, or
// if another rule reports it.
func (s *sampler) lostCheck(from, to *plan.Route) string {
	if !(restricts(from) || s.Before.NeedsTenant(from.Spec)) || !hasContent(to) {
		return ""
	}
	stays := s.After.Results.Get(from.Key).GetRoute() == s.Before.Results.Get(from.Key).GetRoute() && !sameKey(from, to)
	isBypass := s.Before.Results.Get(to.Key) == nil && s.earlierRoute(to.Key) == nil && s.undercuts(to, from) // bypasses reports it
	mayUseMore := func(u consumerChange) bool { return u.is.MayUse(to.ID) && !u.was.MayUse(from.ID) }
	switch {
	case stays && (isPublic(to) || isBypass):
	case sameKey(from, to) && spec.Unenforced(from.Spec, to.Spec) != nil && !s.keepsDemands(from, to): // RestrictionEnded reports it
	case closes(from):
		return fmt.Sprintf("the status %d is no longer enforced", from.Spec.Respond.Status)
	case s.dropsCheck(from, to):
		return describeLoss(s.checksOf(from).Checks(), s.checksOf(to).Checks())
	case s.after().ownDemands(to).loses(s.before().ownDemands(from), accessrule.Tenant):
		return lostTenant
	case from.Spec.Credentials != nil && from.ID != to.ID && slices.ContainsFunc(s.boundConsumers(), mayUseMore):
		return furtherConsumers
	}
	return ""
}

// dropsCheck reports whether the route to lacks a check that the route from has. Adding a user's password to a route doesn't
// count.
func (s *sampler) dropsCheck(from, to *plan.Route) bool {
	was, is := s.checksOf(from), s.checksOf(to)
	if !is.loses(was, accessrule.ReviewOfRequests) {
		return false
	}
	return !sameKey(from, to) || !onlyChangesUsers(was, is)
}

// onlyChangesUsers reports whether a route admits more only through new passwords.
func onlyChangesUsers(was, is *checks) bool {
	if was.Route.Credentials == nil || is.Route.Credentials == nil {
		return false
	}
	restored := *is
	restored.Route = new(*is.Route)
	restored.Route.Credentials = new(*is.Route.Credentials)
	restored.Route.Credentials.Users = was.Route.Credentials.Users
	return !restored.loses(was, accessrule.ReviewOfRoutes)
}

// describeLoss says which checks of the route was are missing in the route is. It names only fields, because their values may
// come from variables, which can be secret.
func describeLoss(was, is *spec.Route) string {
	old, now := was.Auth, is.Auth
	if old != nil && now != nil && old.Provider != now.Provider {
		return fmt.Sprintf("the tokens of provider %s are now accepted, instead of those of %s", now.Provider, old.Provider)
	}
	var fields []string
	for _, f := range spec.Unenforced(was, is) {
		fields = append(fields, f.Field)
	}
	return "requests that were refused by " + cmp.Or(strings.Join(fields, " and "), "the authentication") + " may now be served"
}
