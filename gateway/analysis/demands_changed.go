package analysis

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// changedDemands finds the requests that have to prove less than before, in the cases that openedRequests leaves out: a
// requirement is involved, or the new route has allowAnonymous. It also finds the requests that a requirement now refuses. Both
// are strict findings.
func changedDemands(c *Change) []effect {
	if !hasRestrictions(c.Before) && c.Requirements == nil && c.RequirementsBefore == nil {
		return nil
	}
	s := newSampler(c)
	s.strict = true
	reported := map[string]bool{}
	compare := func(p sample) {
		if from, to := s.checkingRoutes(p); from != nil && to != nil && !reported[to.Key] {
			reported[to.Key] = s.compareDemands(p.Request, from, to)
		}
	}
	for _, p := range c.samples().list {
		compare(p)
	}
	for _, change := range c.edits() {
		if now := change.Now.GetRoute(); c.RequirementsBefore != nil && now != nil && !reported[now.Key] {
			s.tryLeaving(c.earlierRoute(now.Key), now)
		}
	}
	if c.Requirements != nil && c.affectsRequirements() {
		for r := range c.routes(true) {
			if !s.canBeRefused(r) {
				continue
			}
			for q := range s.requirementSamples(r, r, samplePaths(ruleOf(r), ruleOf(r))) {
				compare(c.decide(q, r))
			}
		}
	}
	return s.found
}

// canBeRefused reports whether, after the change, a requirement refuses some requests of a route. If it refuses all of them,
// refusedRoutes reports that instead.
func (s *sampler) canBeRefused(r *plan.Route) bool {
	var d demands
	for _, related := range s.after().enforcedOn(r) {
		if !related.All {
			d.add(s.After, r, related.Rule)
		}
	}
	return d.Refused && hasContent(r)
}

// mayDemandLess returns false if it needs no sample to see that, with their requirements, requests have to prove as much when they pass from
// one route to the other.
func (s *sampler) mayDemandLess(from, to *plan.Route) bool {
	was, wasUniform := s.commonDemands(s.before(), from)
	is, isUniform := s.commonDemands(s.after(), to)
	if wasUniform && isUniform && is.unmet == nil && !is.loses(was, accessrule.ReviewOfRequests) {
		return false
	}
	return !sameKey(from, to) || !spec.SameRequests(from.Spec, to.Spec) || s.kindOf(from) != s.kindOf(to) || !s.sameProtection(from, to)
}

const demandsLess = "together with its requirements, it demands less of some requests than was demanded before"

// compareDemands records a finding if the request q has to prove less after the change, or can no longer be served. It reports
// whether it has recorded one. from and to are the request's routes before and after the change.
func (s *sampler) compareDemands(q *routing.Request, from, to *plan.Route) bool {
	if from.Invalid || !hasContent(to) || (s.Requirements == nil && s.RequirementsBefore == nil && !isPublic(to)) {
		return false
	}
	was, is := s.demandsOn(s.before(), from, q), s.demandsOn(s.after(), to, q)
	if was.unmet != nil && is.required && !is.Refused { // meeting a requirement is no loss
		was.Refused = closes(from)
	}
	counted := accessrule.ReviewOfRequests
	if sameKey(from, to) && onlyChangesUsers(s.checksOf(from), s.checksOf(to)) {
		counted &^= accessrule.OtherCheck
	}
	hasRequirement := was.required || is.required || len(s.after().enforcedOn(to)) > 0
	isExcused := !sameKey(from, to) && isPublic(to) && isNarrower(to, from, sentDepth)
	switch {
	case is.unmet != nil && !was.Refused && hasContent(from):
		problem := fmt.Sprintf("requests that were served now receive 403, because this route can't meet requirement %q", is.unmet.ID)
		s.found = append(s.found, keyEffect(to.Key, problem, is.unmet.Key).as(requestsUnserved))
	case isExcused:
		return false
	case (hasRequirement || isPublic(to)) && is.loses(was, counted):
		s.found = append(s.found, keyEffect(to.Key, demandsLess))
	default:
		return false
	}
	return true
}

// tryLeaving finds a route that moves out of its requirement, for example from /admin to /backoffice. Requests for the new hosts
// or paths had no route before, so they are compared with the requests for the old ones. old and now are the route's two
// versions.
func (s *sampler) tryLeaving(old, now *plan.Route) {
	if old == nil || len(s.before().enforcedOn(old)) == 0 || !hasContent(now) || !s.mayDemandLess(old, now) {
		return
	}
	paths := samplePaths(ruleOf(old), ruleOf(old))
	for earlier := range s.requirementSamples(old, old, paths) {
		if !sameKey(checkedBy(&s.RoutesBefore, earlier), old) {
			continue
		}
		was := s.demandsOn(s.before(), old, earlier)
		leaves := func(q *routing.Request) bool {
			isNew := !sameKey(checkedBy(&s.RoutesBefore, q), old)
			is := s.demandsOn(s.after(), now, q)
			meetsRequirement := was.Refused && is.required
			return isNew && is.loses(was, accessrule.ReviewOfRequests) && !meetsRequirement
		}
		path := literalStart(now.Spec.Path) + strings.TrimPrefix(string(earlier.Path), literalStart(old.Spec.Path))
		if was.required && s.receives(now, now, leaves, "/"+strings.TrimPrefix(path, "/")) {
			s.found = append(s.found, keyEffect(now.Key, "now has hosts or paths that its requirement doesn't select"))
			return
		}
	}
}

// requirementSamples is like sampler.requests, but also yields requests for the hosts and paths that the requirements of the two
// routes name.
func (s *sampler) requirementSamples(r, other *plan.Route, paths []string) iter.Seq[*routing.Request] {
	hosts := either(r.Spec.Hosts, other.Spec.Hosts)
	paths = slices.Clone(paths)
	for _, route := range slices.Compact([]*plan.Route{r, other}) {
		isForeign := func(host spec.Host) bool { return !spec.Grant{Hosts: route.Spec.Hosts}.CoversHosts(host) }
		for _, related := range append(s.before().enforcedOn(route), s.after().enforcedOn(route)...) {
			hosts = append(hosts, xslices.First(xslices.Without(related.Hosts, isForeign), 1)...)
			for _, pattern := range slices.Concat(related.Paths, related.ExceptPaths) {
				named := sentPaths(route, pattern, related.Clusters != nil)
				if ruleOf(r).Outline().Overlaps(named.Path) && ruleOf(other).Outline().Overlaps(named.Path) {
					paths = append(paths, samplePaths(ruleOf(r), named)...)
					paths = append(paths, samplePaths(ruleOf(other), named)...)
				}
			}
		}
	}
	wider := *other
	wider.Spec = new(*other.Spec)
	wider.Spec.Hosts = hosts
	return s.requests(r, &wider, xslices.Distinct(paths)...)
}

// sentPaths returns a rule for the paths that clients must send to r so that a requirement's pattern matches. atBackend means
// that the pattern applies to the path that the backend receives.
func sentPaths(r *plan.Route, pattern spec.PathPattern, atBackend bool) *routing.Rule {
	template, _ := pattern.Template() // the plan has only valid ones
	if atBackend {
		prefix, _, _ := strings.Cut(string(r.Spec.PathPrefix), "?")
		added := min(len(spec.Path(prefix).Template().Segments), len(template.Segments))
		template.Segments = slices.Concat(r.Spec.PathRemovePrefix.Template().Segments, template.Segments[added:])
	}
	return &routing.Rule{Path: template}
}

// forgeableAddresses finds the values that begin to trust every client as a proxy, so that no list of addresses holds.
func forgeableAddresses(c *Change) (found []effect) {
	notices := func(p *plan.Plan, key string) []spec.Fault {
		stored, _ := p.View.Get(kv.Key(key))
		value := c.InEffect(p, key, stored.Value)
		if value == nil {
			return nil
		}
		decoded, _ := spec.DecodeStored(key, spec.Encode(value)) // a value in effect is valid
		return xslices.Without(decoded.Notices, func(f spec.Fault) bool {
			field, _, _ := strings.Cut(f.Field, "[")
			return !slices.Contains([]string{"trustedProxies", "proxyProtocol", "trustAllProxies"}, field)
		})
	}
	for _, change := range c.changes {
		if change.Key != headersKey && !strings.HasPrefix(change.Key, plan.ListenerPrefix) {
			continue
		}
		if now := notices(c.After, change.Key); len(now) > len(notices(c.Before, change.Key)) {
			found = append(found, effectsOf(now)...)
		}
	}
	return found
}
