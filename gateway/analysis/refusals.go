package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// Refusals returns the critical findings of Review, for which a write is refused. If there are none, it is much faster than
// Review. If c.Done is closed, some findings may be missing.
func Refusals(c Change) Report {
	c.findChanges()
	found, gaveUp := openings(&c)
	others := len(bypassedMaintenance(&c)) + len(conflictingGuards(&c)) + len(missingVersions(&c))
	if len(found)+others == 0 && !gaveUp {
		return nil
	}
	return Review(c, RestrictionBypassed, requestsOpened, RestrictionEnded, maintenanceBypassed, guardConflict, versionMissing).Critical()
}

// Critical returns the findings for which a write is refused.
func (r Report) Critical() Report {
	return xslices.Without(r, func(f Result) bool { return f.Severity != finding.Critical })
}

// Name returns the name by which an operator accepts a finding: its code, and its first key if it has one.
func Name(f finding.Finding) string { return strings.TrimSuffix(f.Code+":"+f.Keys[0], ":") }

// IsAccepted reports whether one of the names is the name of f. After a code without a key, a colon is optional.
func IsAccepted(f finding.Finding, names []string) bool {
	return slices.Contains(names, Name(f)) || slices.Contains(names, Name(f)+":")
}

// opening describes requests that a change lets reach a backend without the checks that have protected it so far.
type opening struct {
	guard, open  *plan.Route // the route that checked the requests before the change, and the route that gets them afterwards
	code         string      // the code of its finding, unless a warning about the same two routes has another code
	loss, remedy string
	text         string // what its finding says, unless requests move from guard to open
}

// describe returns the text of the finding with a code.
func (o opening) describe(code string) string {
	switch {
	case o.text != "":
		return o.text
	case sameKey(o.guard, o.open) && o.open.Layer == plan.LayerOperator:
		return "replaces the route of a file or a service, which has the same backend: " + o.loss
	case sameKey(o.guard, o.open):
		return "without the stored route, that of a file or a service forwards to the same backend: " + o.loss
	case code == RestrictionBypassed:
		return fmt.Sprintf("bypasses the restrictions of route %q, which has the same backend: %s", o.guard.ID, o.loss)
	}
	return fmt.Sprintf("takes requests from route %q, which has the same backend: %s", o.guard.ID, o.loss)
}

// withOpenings replaces all warnings about the two routes of an opening by one critical finding, so that one --accept is enough.
// The finding gets the code of the first of these warnings.
func (r Report) withOpenings(found []opening) Report {
	codes := map[string]string{} // by the keys of a warning
	for _, f := range slices.Backward(r) {
		if OpensAccess(f.Code) {
			codes[strings.Join(f.Keys, " ")] = f.Code
		}
	}
	var critical Report
	replaced := map[string]bool{}
	for _, o := range found {
		keys := slices.Compact([]string{o.open.Key, o.guard.Key})
		name := strings.Join(keys, " ")
		replaced[name] = true
		f := finding.Finding{Code: cmp.Or(codes[name], o.code), Severity: finding.Critical, Keys: keys, Remedy: o.remedy}
		critical = append(critical, NewResult(f, spec.Fault{Key: o.open.Key, Problem: o.describe(f.Code)}))
	}
	r = slices.DeleteFunc(r, func(f Result) bool { return OpensAccess(f.Code) && replaced[strings.Join(f.Keys, " ")] })
	return append(r, critical...)
}

// openings returns the openings of a change, at most one for each open route. gaveUp is set if the search has ended early, so
// that there may be more.
//
// Protected paths need no refusal. What remains are the guards that protect no path: services, filters, fixed errors and whole hosts.
func openings(c *Change) (found []opening, gaveUp bool) {
	found = newSampler(c).protectionOpenings()
	gaveUp = c.protectedSamples().gaveUp
	if !protectsBackends(c.Before) {
		return found, gaveUp
	}
	s := newSampler(c)
	loss := func(from, to *plan.Route) string {
		if !s.escapes(from, to) {
			return ""
		}
		if publishes(from, to) {
			return "paths that only a private listener has served may now be requested on the default listeners"
		}
		return describeLoss(s.checksOf(from).Checks(), s.checksOf(to).Checks())
	}
	reported := map[string]bool{}
	for _, o := range found {
		reported[o.open.Key] = true
	}
	code := requestsOpened
	opens := func(q *routing.Request, from, to *plan.Route) bool {
		if !s.escapes(from, to) || !s.reachesBackendOf(q, from, to) {
			return false
		}
		if s.Requirements != nil && !s.demandsOn(s.after(), to, q).loses(s.before().ownDemands(from), accessrule.ReviewOfBypasses) {
			return false // the checks have moved to a requirement
		}
		found = append(found, opening{guard: from, open: to, code: code, loss: loss(from, to) + ", such as " + placeOf(q), remedy: s.remedyFor(from, to, code)})
		return true
	}
	search := moveSearch{sampler: s, matters: guards, loss: loss, selected: checkedBy, compare: opens, reported: reported}
	search.run()
	search.tryNewBackends()
	code = RestrictionBypassed
	search.tryFurtherHosts()
	return found, gaveUp || s.work == 0
}

// escapes reports whether requests lose a check by passing from the route from to the route to, and nobody has declared that
// intended. It is false for two versions of a stored route: what the new version lacks was either removed on purpose, or is found
// by Omitted.
func (s *sampler) escapes(from, to *plan.Route) bool {
	if from == nil || to == nil || !guards(from) {
		return false
	}
	isStored := func(r *plan.Route) bool { return r.Origin() == plan.LayerOperator }
	replacesService := from.HasSettings() && to.Layer == plan.LayerOperator // Omitted doesn't see the announced rules
	if sameKey(from, to) && isStored(from) == isStored(to) && !replacesService {
		return false
	}
	if isVacant(from) || isPublic(to) || admitsNobody(to) {
		return false
	}
	return publishes(from, to) || (s.undercuts(to, from) && s.dropsCheck(from, to))
}

// publishes reports whether guard is a private route, while open is on a default listener.
func publishes(guard, open *plan.Route) bool {
	return !guard.Spec.OnDefaultListener() && open.Spec.OnDefaultListener()
}

// admitsNobody reports whether a route denies all addresses.
func admitsNobody(r *plan.Route) bool {
	return slices.Contains(r.Spec.IPDenyList, "0.0.0.0/0") && slices.Contains(r.Spec.IPDenyList, "::/0")
}

// reachesBackendOf reports whether the request q is now forwarded to a backend that the route from has protected. to is the route
// whose checks apply after the change. If access is inherited, that is not the route that forwards the request.
func (s *sampler) reachesBackendOf(q *routing.Request, from, to *plan.Route) bool {
	was, is := routeOf(s.RoutesBefore.Served.Match(q).Rule), routeOf(s.RoutesAfter.Served.Match(q).Rule)
	reached := s.After.Deliveries(is, plan.Direct)
	if sameKey(checkedBy(&s.RoutesBefore, q), from) && reached.Meets(s.Before.Deliveries(was, plan.Direct)) {
		return true
	}
	movesAlong := !sameKey(from, to) && reached.Meets(s.After.Deliveries(s.After.Results.Get(from.Key).GetRoute(), plan.Direct))
	return movesAlong || reached.Meets(s.Before.Deliveries(from, plan.Direct))
}

// reachesOldBackend reports whether a route after the change forwards to a backend that old had before it.
func (c *Change) reachesOldBackend(old, now *plan.Route) bool {
	return c.Before.Deliveries(old, plan.Direct).Meets(c.After.Deliveries(now, plan.Direct))
}

// sharedBackend reports whether two routes had a backend in common before the change.
func (c *Change) sharedBackend(a, b *plan.Route) bool {
	return c.Before.Deliveries(a, plan.Direct).Meets(c.Before.Deliveries(b, plan.Direct))
}

// tryNewBackends finds the openings in which no request changes its route. For example, an open /admin/export has taken requests
// from a protected /admin/{**rest} for another backend. The change points that route, or its cluster, to the protected backend.
func (s moveSearch) tryNewBackends() {
	for _, change := range s.edits() {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		if old == nil || now == nil || slices.Equal(s.Before.Deliveries(old, plan.Direct).Reached(), s.After.Deliveries(now, plan.Direct).Reached()) {
			continue
		}
		own := ruleOf(now)
		isJoined := func(rule *routing.Rule) bool {
			guard := routeOf(rule)
			return guards(guard) && s.reachesOldBackend(guard, now) && !s.sharedBackend(guard, old) && own.Opens(rule)
		}
		for _, guard := range s.near(s.RoutesBefore.Served, own, isJoined) {
			trie := trieOf(guard)
			stays := s.reachesOldBackend(guard, s.After.Results.Get(guard.Key).GetRoute())
			opens := func(q *routing.Request) bool { return trie.Match(q).Rule != nil && s.compare(q, guard, now) }
			if stays && !s.reported[now.Key] {
				s.reported[now.Key] = s.receives(now, guard, opens, samplePaths(own, ruleOf(guard))...)
			}
		}
	}
}

// remedyFor returns the advice for an opening in which requests move. It names only the fields that would make the write pass.
func (s *sampler) remedyFor(guard, open *plan.Route, code string) string {
	kept := s.After.Results.Get(guard.Key).GetRoute()
	stays := kept != nil && !sameKey(guard, open) && spec.SameRequests(guard.Spec, kept.Spec)
	if sameKey(guard, open) && open.Layer == plan.LayerOperator {
		return "change it with --merge, which keeps those restrictions, or set allowAnonymous=true if it is meant to be more open"
	}
	if !stays || open.Layer != plan.LayerOperator {
		return keepGuard(guard)
	}
	byHost := code == RestrictionBypassed
	keep := "set inheritAccess=true to keep those restrictions"
	switch {
	case publishes(guard, open):
		keep = fmt.Sprintf("give this route the listeners and restrictions of route %q", guard.ID)
	case byHost && sentDepth(guard) > sentDepth(open):
		keep = fmt.Sprintf("to keep its paths protected, first let route %q apply to all hosts of this one", guard.ID)
	case byHost && sentDepth(guard) == sentDepth(open):
		keep = fmt.Sprintf("give this route hosts that route %q doesn't have", guard.ID)
	case len(guard.Spec.Hosts) > 0 && !slices.Equal(guard.Spec.Hosts, open.Spec.Hosts):
		keep = "give both routes the same hosts and this one inheritAccess=true to keep those restrictions"
	}
	if open.Spec.RequireAuth || open.Spec.Auth != nil {
		return keep
	}
	return keep + ", or set allowAnonymous=true if those requests are meant to be more open"
}

func keepGuard(guard *plan.Route) string {
	return fmt.Sprintf("leave route %q as it is, or first give the route that replaces it the same restrictions", guard.ID)
}

// Protectors returns the keys of the routes and requirements that may be the reason why a change opens nothing.
func Protectors(c Change) (keys []string) {
	if !protectsBackends(c.Before) {
		return nil
	}
	c.findChanges()
	s := newSampler(&c)
	for _, change := range c.edits() {
		for _, own := range []*routing.Rule{ruleOf(change.Old.GetRoute()), ruleOf(change.Now.GetRoute())} {
			protects := func(rule *routing.Rule) bool { return guards(routeOf(rule)) && rule.Outline().Overlaps(own.Outline()) }
			for _, guard := range s.near(c.RoutesBefore.Served, own, protects) {
				keys = append(keys, guard.Key)
			}
		}
	}
	for entry := range c.Before.View.Under(plan.RequirementPrefix) {
		keys = append(keys, string(entry.Key))
	}
	return keys
}
