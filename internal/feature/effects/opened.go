package effects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func guards(r *plan.Route) bool { return r.Restricted || needsToken(r) || closes(r) }

func hasGuards(p *plan.Plan) bool {
	return p.Counts.Generated+p.Counts.Refusing > 0 || protectsBackends(p)
}

// protectsBackends reports whether a configured or announced route has access rules.
func protectsBackends(p *plan.Plan) bool {
	if p.Counts.Restricted+p.Counts.Guarding > 0 {
		return true
	}
	for key := range p.Verdicts.Under(plan.InstancePrefix) { // the counts leave out announced routes
		if r := p.Verdicts.Get(plan.RoutePrefix + plan.IDOf(key)).GetRoute(); r != nil && guards(r) {
			return true
		}
	}
	return false
}

// The comparison of demands doesn't show these losses.
const (
	lostTenant       = "a tenant is no longer required"
	furtherConsumers = "further consumers may send them"
)

// openedRequests finds the routes that serve requests which were refused before.
func openedRequests(c *Change) []effect {
	if !hasGuards(c.Before) && !c.Before.NeedsTenant(noChecks.rules) {
		return nil
	}
	s := newSampler(c)
	consumers := sync.OnceValue(c.boundConsumers)
	matters := func(r *plan.Route) bool { return guards(r) || c.Before.NeedsTenant(r.Spec) }
	loss := func(from, to *plan.Route) string {
		if !matters(from) || !hasContent(to) {
			return ""
		}
		stays := c.After.Verdicts.Get(from.Key).GetRoute() == from
		isBypass := c.Before.Verdicts.Get(to.Key) == nil && c.earlierRoute(to.Key) == nil && s.undercuts(to, from) // bypasses reports it
		was, is := s.checksOf(from), s.checksOf(to)
		switch {
		case stays && (isPublic(to) || isBypass):
		case sameKey(from, to) && spec.Unenforced(from.Spec, to.Spec) != nil && !s.keepsDemands(from, to): // RestrictionEnded reports it
		case closes(from):
			return fmt.Sprintf("the status %d is no longer enforced", from.Spec.Respond.Status)
		case is.admitsMore(was) && s.ownDemands(to).lessThan(s.ownDemands(from)) && !(sameKey(from, to) && onlyChangesUsers(was, is)):
			return describeLoss(was, is)
		case c.Before.NeedsTenant(from.Spec) && !c.After.NeedsTenant(to.Spec):
			return lostTenant
		case from.Spec.Credentials != nil && from.ID != to.ID && slices.ContainsFunc(consumers(), func(u consumerChange) bool { return u.is.MayUse(to.ID) && !u.was.MayUse(from.ID) }):
			return furtherConsumers
		}
		return ""
	}
	return moveSearch{sampler: s, matters: matters, loss: loss, selected: checkedBy, leavesRequired: true}.run()
}

// onlyChangesUsers reports whether a route admits more only through new passwords.
func onlyChangesUsers(was, is *checks) bool {
	old, rules := was.rules.Credentials, *is.rules
	if old == nil || rules.Credentials == nil {
		return false
	}
	rules.Credentials = new(*rules.Credentials)
	rules.Credentials.Users = old.Users
	return spec.AsStrict(&rules, was.rules)
}

// describeLoss names only fields, because their values may come from variables.
func describeLoss(was, is *checks) string {
	old, now := was.rules.Auth, is.rules.Auth
	if old != nil && now != nil && old.Provider != now.Provider {
		return fmt.Sprintf("the tokens of provider %s are now accepted, instead of those of %s", now.Provider, old.Provider)
	}
	var fields []string
	for _, f := range spec.Unenforced(was.rules, is.rules) {
		fields = append(fields, f.Field)
	}
	return "requests that were refused by " + cmp.Or(strings.Join(fields, " and "), "the authentication") + " may now be served"
}
