package analysis

import (
	"cmp"
	"fmt"
	"slices"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file finds the writes that are refused because of protected paths: they end such a protection, take a path from another host,
// or rely on a rule that older nodes lack. The protection itself needs no review, because package selection applies it to each request.

// conflictingProtections finds the routes whose requests get 503, because their checks can't be combined with those of a guard.
func conflictingProtections(c *Change) (found []effect) {
	for _, p := range c.protectedSamples().list {
		guard := p.after.Guard
		if guard == nil || guard.Invalid || p.after.Closed != selection.Open {
			continue
		}
		isReported := len(found) > 0 && found[len(found)-1].Key == p.route.Key // the samples are sorted by route
		if both := c.RoutesAfter.Effective(p.after.Decision); both.Invalid && !isReported {
			e := conflictEffect(p.route, guard, both)
			e.remedy = fmt.Sprintf("or let route %q serve all these requests itself, with the same hosts and a path that ends in {**rest}", guard.ID)
			found = append(found, e)
		}
	}
	return found
}

// protectionOpenings returns the openings that protected paths don't prevent, at most one for each open route.
func (s *sampler) protectionOpenings() (found []opening) {
	reported := map[string]bool{}
	for _, p := range s.protectedSamples().list {
		if reported[p.route.Key] {
			continue
		}
		if o := cmp.Or(s.released(p), s.movedAway(p), s.takenFromHost(p), s.unknownToOlderNodes(p)); o != nil && !s.isRequired(p, o.guard) {
			reported[p.route.Key] = true
			found = append(found, *o)
		}
	}
	if s.HasOlderNodes {
		found = append(found, slices.DeleteFunc(s.blockedOnOlderNodes(), func(o opening) bool { return reported[o.open.Key] })...)
	}
	return found
}

// isRequired reports whether requirements demand as much of a sample as guard does.
func (s *sampler) isRequired(p protectedSample, guard *plan.Route) bool {
	if s.Requirements == nil {
		return false
	}
	own := s.demandsOn(s.after(), p.route, p.Request)
	return own.required && !own.loses(s.before().ownDemands(guard), accessrule.ReviewOfBypasses)
}

// released returns an opening if a guard no longer binds a sample, because it is deleted, narrowed or moved to another backend.
func (s *sampler) released(p protectedSample) *opening {
	old, now := p.guard, s.After.Results.Get(p.guard.Key).OperatorsRoute()
	if !p.guardEdited || !old.Protects() {
		return nil
	}
	isWeakenedOnPurpose := now != nil && (!now.Protects() ||
		spec.SameRequests(old.Spec, now.Spec) && slices.Equal(s.Before.Deliveries(old, plan.Configured).Listed(), s.After.Deliveries(now, plan.Configured).Listed()))
	hadNoRoute := p.before.Route == nil && old.Spec.NamesPaths() && !old.Spec.OnDefaultListener() && s.reachesOldBackend(old, p.route)
	if isWeakenedOnPurpose || !(p.wasBound() || hadNoRoute) || !s.escapesGuard(p) {
		return nil
	}
	o := &opening{guard: old, open: p.route, code: requestsOpened, remedy: keepGuard(old)}
	o.text = fmt.Sprintf("serves %s, which route %q no longer protects", placeOf(p.Request), old.ID)
	if s.hasMoved(old, now) {
		o.remedy = moveBoth(old, p.route)
	}
	return o
}

// movedAway returns an opening if a guard no longer binds a sample, because the sample's route has left the guard's backends. The
// new backend is usually the next release of the same application.
func (s *sampler) movedAway(p protectedSample) *opening {
	if !s.hasMoved(p.before.Route, p.route) || !p.wasBound() || !s.escapesGuard(p) {
		return nil
	}
	if now := s.After.Results.Get(p.guard.Key).OperatorsRoute(); !now.Protects() { // it is weakened on purpose
		return nil
	}
	text := fmt.Sprintf("leaves the backend of route %q, and so serves %s without its protection", p.guard.ID, placeOf(p.Request))
	return &opening{guard: p.guard, open: p.route, code: requestsOpened, text: text, remedy: moveBoth(p.guard, p.route)}
}

func moveBoth(guard, r *plan.Route) string {
	return fmt.Sprintf("give the routes %q and %q the new backend in one write, as agent config apply does", guard.ID, r.ID)
}

// wasBound reports whether the sample got the checks of its guard before the change, or 404 in its place.
func (p protectedSample) wasBound() bool {
	return slices.ContainsFunc(slices.Collect(p.before.Guards()), func(guard *plan.Route) bool { return sameKey(guard, p.guard) })
}

// escapesGuard reports whether the sample is served without the checks of its guard after the change.
func (s *sampler) escapesGuard(p protectedSample) bool {
	guard := p.guard
	if guard.Spec.Enabled != nil { // a disabled route has the same checks, but nothing has worked them out
		guard = new(*guard)
		guard.Restricted = true
	}
	return s.escapes(guard, checkedBy(&s.RoutesAfter, p.Request))
}

// takenFromHost returns a finding if a sample was served on a host that its route names, and gets 404 because of another host's guard.
// That is right for an application with two names, and wrong for another site on a shared web server, so the operator has to decide.
func (s *sampler) takenFromHost(p protectedSample) *opening {
	if !p.losesPath() {
		return nil
	}
	e := s.inheritance(p)
	return &opening{guard: s.closingGuard(p), open: p.route, code: RestrictionBypassed, text: e.Problem, remedy: e.remedy}
}

// losesPath reports whether a configured route with hosts has served the sample, and another host's guard now closes it.
func (p protectedSample) losesPath() bool {
	return p.isClosedOnNamedHost() && sameKey(p.before.Route, p.route) && p.before.Closed == selection.Open
}

// isClosedOnNamedHost reports whether the sample gets 404 on a host that a configured route names, because of another host's guard.
func (p protectedSample) isClosedOnNamedHost() bool {
	isNamed := len(p.route.Spec.Hosts) > 0 && p.route.Layer != plan.LayerAnnounced
	return isNamed && p.after.Closed == selection.Protected && isOfOtherHost(p.after.Guard, p.Request)
}

// isOfOtherHost reports whether a guard on the request's listener has hosts, but not that of the request.
func isOfOtherHost(guard *plan.Route, q *routing.Request) bool {
	rule := ruleOf(guard)
	return len(rule.Hosts) > 0 && rule.HostRank(q.Host) == 0 && rule.IsOnListener(q)
}

const finishUpgrade = "upgrade all nodes first"

// unknownToOlderNodes returns an opening if a sample newly gets a check or 404 that a member may not apply. Those apply only the innermost
// check, and only at the same backend and host.
func (s *sampler) unknownToOlderNodes(p protectedSample) *opening {
	guard := p.newGuard(s.Change)
	if !s.HasOlderNodes || guard == nil || p.after.Protector == nil {
		return nil
	}
	sharesBackend := s.After.Deliveries(p.route, plan.Direct).Reaches(s.After.Deliveries(guard, plan.Configured).Listed())
	isInnermost := guard == p.after.Guard && (!p.route.StatesAccess() || p.route.InheritsAccess() || forwardedDepth(guard) > forwardedDepth(p.route))
	if sharesBackend && isInnermost && !isOfOtherHost(guard, p.Request) {
		return nil
	}
	text := fmt.Sprintf("nodes of an earlier release may serve %s without the protection of route %q", placeOf(p.Request), guard.ID)
	remedy := finishUpgrade + ", or give that path a route that has these checks itself, or allowAnonymous"
	return &opening{guard: guard, open: p.route, code: RestrictionBypassed, text: text, remedy: remedy}
}

// blockedOnOlderNodes returns a finding for each service that is newly below a restricted route in the store.
func (s *sampler) blockedOnOlderNodes() (found []opening) {
	for _, change := range s.edits() {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		known := s.servicesBelow(old)
		for _, service := range s.servicesBelow(now) {
			if !slices.Contains(known, service) {
				text := fmt.Sprintf("nodes of an earlier release may answer all its requests with 503, because it is below route %q", now.ID)
				remedy := fmt.Sprintf("%s, or first write %s with the service's hosts and path, cluster=%s and inheritAccess", finishUpgrade, service.Key, service.ID)
				found = append(found, opening{guard: now, open: service, code: RestrictionBypassed, text: text, remedy: remedy})
			}
		}
	}
	return found
}

// servicesBelow returns the announced routes that take requests from r, if that is a restricted route in the store. r may be nil.
func (s *sampler) servicesBelow(r *plan.Route) []*plan.Route {
	if r == nil || !isStoredGuard(r) {
		return nil
	}
	own := ruleOf(r)
	return s.near(s.RoutesAfter.Served, own, func(rule *routing.Rule) bool { return rule.Announced && rule.Opens(own) })
}

func isStoredGuard(r *plan.Route) bool {
	return r.Restricted && r.Layer == plan.LayerOperator && r.Spec.ManagedBy == ""
}
