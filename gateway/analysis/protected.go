package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/internal/base/finding"
)

// This file finds the writes that are refused because of protected paths: they take a path from another host, combine checks
// that conflict, or rely on a rule that older nodes lack. openings.go finds those that end such a protection.

// conflictingProtections finds the routes whose requests get 503, because their checks can't be combined with those of a guard.
func conflictingProtections(c *Change) (found []effect) {
	for _, p := range c.samples().list {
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

// isRequired reports whether requirements demand as much of a sample as guard does.
func (s *sampler) isRequired(p sample, guard *plan.Route) bool {
	if s.Requirements == nil {
		return false
	}
	own := s.demandsOn(s.after(), p.route, p.Request)
	return own.required && !own.loses(s.before().ownDemands(guard), accessrule.ReviewOfBypasses)
}

// takenFromHosts finds the routes that have served a path on a host that they name, for which clients now get 404 because of another host's
// guard. That is right for an application with two names, and wrong for another site on a shared web server, so the operator has to decide.
func takenFromHosts(c *Change) (found []effect) {
	s := newSampler(c)
	for _, p := range c.samples().list {
		isReported := len(found) > 0 && found[len(found)-1].Key == p.route.Key
		if !isReported && p.losesPath() && !s.isRequired(p, s.closingGuard(p)) {
			e := s.inheritance(p)
			e.opens = []finding.Place{p.place()}
			found = append(found, e)
		}
	}
	return found
}

// losesPath reports whether a configured route with hosts has served the sample, and another host's guard now closes it.
func (p sample) losesPath() bool {
	return p.isClosedOnNamedHost() && sameKey(p.before.Route, p.route) && isServed(p.before)
}

// isClosedOnNamedHost reports whether the sample gets 404 on a host that a configured route names, because of another host's guard.
func (p sample) isClosedOnNamedHost() bool {
	isNamed := len(p.route.Spec.Hosts) > 0 && p.route.Layer != plan.LayerAnnounced
	return isNamed && p.after.Closed == selection.Protected && isOfOtherHost(p.after.Guard, p.Request)
}

// isOfOtherHost reports whether a guard on the request's listener has hosts, but not that of the request.
func isOfOtherHost(guard *plan.Route, q *routing.Request) bool {
	rule := ruleOf(guard)
	return len(rule.Hosts) > 0 && rule.HostRank(q.Host) == 0 && rule.IsOnListener(q)
}

const finishUpgrade = "upgrade all nodes first"

// unknownToOlderNodes finds the routes that a member with an earlier release would serve less safely, or not at all.
func unknownToOlderNodes(c *Change) (found []effect) {
	if !c.HasOlderNodes {
		return nil
	}
	s := newSampler(c)
	for _, p := range c.samples().list {
		isReported := len(found) > 0 && found[len(found)-1].Key == p.route.Key
		if guard := p.newGuard(c); !isReported && guard != nil && s.needsNewRule(p, guard) && !s.isRequired(p, guard) {
			text := fmt.Sprintf("nodes of an earlier release may serve %s without the protection of route %q", placeOf(p.Request), guard.ID)
			e := keyEffect(p.route.Key, text, guard.Key)
			e.remedy = finishUpgrade + ", or give that path a route that has these checks itself, or allowAnonymous"
			found = append(found, e)
		}
	}
	return append(found, s.blockedOnOlderNodes()...)
}

// needsNewRule reports whether older nodes may not apply a guard to a sample. They apply only the innermost check, and only at the same
// backend and host.
func (s *sampler) needsNewRule(p sample, guard *plan.Route) bool {
	sharesBackend := s.After.Deliveries(p.route, plan.Direct).Reaches(s.After.Deliveries(guard, plan.Configured).Listed())
	isInnermost := guard == p.after.Guard && (!p.route.StatesAccess() || p.route.InheritsAccess() || forwardedDepth(guard) > forwardedDepth(p.route))
	return p.after.Protector != nil && (!sharesBackend || !isInnermost || isOfOtherHost(guard, p.Request))
}

// blockedOnOlderNodes returns a finding for each service that is newly below a restricted route in the store.
func (s *sampler) blockedOnOlderNodes() (found []effect) {
	for _, change := range s.edits() {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		known := s.servicesBelow(old)
		for _, service := range s.servicesBelow(now) {
			if !slices.Contains(known, service) {
				text := fmt.Sprintf("nodes of an earlier release may answer all its requests with 503, because it is below route %q", now.ID)
				e := keyEffect(service.Key, text, now.Key)
				e.remedy = fmt.Sprintf("%s, or first write %s with the service's hosts and path, cluster=%s and inheritAccess", finishUpgrade, service.Key, service.ID)
				found = append(found, e)
			}
		}
	}
	return found
}

// servicesBelow returns the announced routes that take requests from r, if that is a restricted route in the store. r may be nil.
func (s *sampler) servicesBelow(r *plan.Route) []*plan.Route {
	if r == nil || !isStoredRestriction(r) {
		return nil
	}
	own := ruleOf(r)
	return s.near(s.RoutesAfter.Served, own, func(rule *routing.Rule) bool { return rule.Announced && rule.Opens(own) })
}

func isStoredRestriction(r *plan.Route) bool {
	return r.Restricted && r.Layer == plan.LayerOperator && r.Spec.ManagedBy == ""
}
