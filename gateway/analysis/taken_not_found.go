package analysis

import (
	"fmt"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
)

// maxTakenNotFound limits the routes that one announcer is told about.
const maxTakenNotFound = 5

// TakenNotFound returns a notice for each route with a fixed 404 that loses its requests to service, a broader route that
// inherits access. For example, an operator hides /shop/debug with a 404, and a service announces /shop/{**rest}. The service
// gets these notices, so they contain none of the operator's values.
func TakenNotFound(c Change, service *plan.Route) (notices []string) {
	if c.After.Counts.Refusing == 0 || service.Invalid {
		return nil
	}
	isNotFound := func(rule *routing.Rule) bool {
		return rule.FixedError && routeOf(rule).Spec.Respond.Status == 404 && isNarrower(routeOf(rule), service, sentDepth)
	}
	s := newSampler(&c)
	for _, r := range s.near(c.RoutesAfter.Served, ruleOf(service), isNotFound) {
		if len(notices) < maxTakenNotFound && s.servesInPlaceOf(service, r) {
			const notice = "it serves paths that route %q answers with 404; to keep them closed, give that route the status 403, which also holds for services"
			notices = append(notices, fmt.Sprintf(notice, r.ID))
		}
	}
	return notices
}

// servesInPlaceOf reports whether a service serves a request that a configured route would get without announcements.
func (s *sampler) servesInPlaceOf(service, configured *plan.Route) bool {
	t := &s.RoutesAfter
	isComplete := func(rule *routing.Rule) bool { return !rule.InheritAccess }
	for q := range s.requests(service, configured, samplePaths(ruleOf(service), ruleOf(configured))...) {
		d := t.Decide(q, t.Match(q))
		isServed := d.Closed == selection.Open && sameKey(d.Route, service) && hasContent(t.Effective(d.Decision))
		if isServed && sameKey(routeOf(t.Served.HiddenFunc(q, d.Rule, t.Replaced, isComplete)), configured) {
			return true
		}
	}
	return false
}
