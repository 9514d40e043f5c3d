package analysis

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// This file tells operators which routes protect the paths of others, and finds the writes that end such a protection or need a
// decision. The protection itself needs no review, because package selection applies it to each request.

// shownPath returns the path of a sample for people, without the segments that stand for any.
func (p protectedSample) shownPath() string {
	path, _, _ := strings.Cut(string(p.Path), "/"+unnamed)
	return cmp.Or(strings.TrimSuffix(path, "/"), "/")
}

// shownHost returns the host of a sample, as the pattern that it was made from.
func (p protectedSample) shownHost() string { return strings.Replace(string(p.Host), unnamed, "*", 1) }

// inheritedAccess finds the routes whose requests newly get the checks of another route, or 404 in its place.
func inheritedAccess(c *Change) (found []effect) {
	for _, p := range c.protectedSamples().list {
		guard := p.after.Protector
		hadGuard := func(old *plan.Route) bool { return old.Key == c.earlierKey(guard.Key) }
		wasSame := guard != nil && p.before.Route != nil && p.before.Route.Key == c.earlierKey(p.route.Key) && p.before.Closed == p.after.Closed
		if guard == nil || (wasSame && slices.ContainsFunc(slices.Collect(p.before.Guards()), hadGuard)) {
			continue
		}
		e := keyEffect(p.route.Key, fmt.Sprintf("its requests for %s get the checks of route %q", p.shownPath(), guard.ID), guard.Key)
		if p.after.Closed != selection.Open {
			const text = "its requests for %s get 404 where route %q, which protects that path, is disabled or doesn't exist"
			e.Problem = fmt.Sprintf(text, p.shownPath(), guard.ID)
		}
		isSamePair := func(other effect) bool { return other.Key == e.Key && other.others[0] == guard.Key }
		if !slices.ContainsFunc(found[max(0, len(found)-maxGuards):], isSamePair) {
			found = append(found, e)
		}
	}
	return found
}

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
		if o := cmp.Or(s.released(p), s.movedAway(p), s.newlyUndecided(p)); o != nil && !s.isRequired(p, o.guard) {
			reported[p.route.Key] = true
			found = append(found, *o)
		}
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
	o.text = fmt.Sprintf("serves %s, which route %q no longer protects", p.shownPath(), old.ID)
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
	text := fmt.Sprintf("leaves the backend of route %q, and so serves %s without its protection", p.guard.ID, p.shownPath())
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

// newlyUndecided returns an opening if a sample's path is protected on another host, and that is new with the change.
func (s *sampler) newlyUndecided(p protectedSample) *opening {
	if !p.isNewlyUndecided {
		return nil
	}
	o := s.undecidedOpening(p)
	// A token that protects its own path can neither see nor change the route of another owner.
	o.silent = s.Writer != nil && !s.Writer.Owns(p.route.Key) && s.Writer.Owns(o.guard.Key)
	return o
}

// guardOfSameSite returns the route that protects the path of a sample on another host of the sample's route, or else p.undecided,
// which stands for all guards of that path.
func (s *sampler) guardOfSameSite(p protectedSample) *plan.Route {
	q := *p.Request
	for _, host := range p.route.Spec.Hosts {
		q.Host = sampleHost(host)
		d := s.RoutesAfter.Decide(&q, s.RoutesAfter.Match(&q))
		if guard := cmp.Or(d.Guard, d.Route); guard.Protects() && len(guard.Spec.Hosts) > 0 && guard.Layer != plan.LayerAnnounced {
			return guard
		}
	}
	return p.undecided
}

func (s *sampler) undecidedOpening(p protectedSample) *opening {
	guard, host := s.guardOfSameSite(p), p.shownHost()
	o := &opening{guard: guard, open: p.route, code: RestrictionBypassed}
	o.text = fmt.Sprintf("serves %s on host %s to everyone, but route %q protects that path at the same backend", p.shownPath(), host, guard.ID)
	o.remedy = fmt.Sprintf("add %s to the hosts of route %q", host, guard.ID)
	if !slices.ContainsFunc(p.route.Forwards(), (*plan.ClusterRef).ProtectsEndpoints) { // allowAnonymous would switch that off too
		o.remedy += fmt.Sprintf(", or, if that host has another application, give it a route with path=%s/{**rest} and allowAnonymous", p.shownPath())
	}
	return o
}

// maxGuards limits the guards that Guards returns for a route, and maxUndecided the alarms of UndecidedPaths.
const (
	maxGuards    = 5
	maxUndecided = 3
)

// Guards returns the ids of some routes whose checks or 404 the requests of another route get, by the key of that route.
func Guards(c Change) map[string][]string {
	return sampleGuards(&c, func(d selection.Result) []*plan.Route { return slices.Collect(d.Guards()) })
}

// ProtectedRoutes returns the sorted keys of the routes that have a guard only because it protects a path. Unlike Guards, it leaves
// out the routes that inherit their checks in any case, as with inheritAccess.
func ProtectedRoutes(c Change) []string {
	guards := sampleGuards(&c, func(d selection.Result) []*plan.Route { return xslices.Except([]*plan.Route{d.Protector}, nil) })
	return slices.Sorted(maps.Keys(guards))
}

// sampleGuards returns the ids of some routes that guardsOf returns for the sample requests of another route, by the key of that route.
func sampleGuards(c *Change, guardsOf func(selection.Result) []*plan.Route) map[string][]string {
	guards := map[string][]string{}
	s := newSampler(c)
	s.work = math.MaxInt
	if !c.RoutesAfter.Protections.Any() {
		return nil
	}
	for _, v := range c.After.Results.Under(plan.RoutePrefix) {
		r := v.Route
		if r == nil || !r.HasContent() {
			continue
		}
		for _, near := range s.guardsAround(r, &c.RoutesAfter, selection.UnnamedHosts) {
			if len(guards[r.Key]) >= maxGuards {
				break
			}
			for _, d := range s.requestsFor(r, near) {
				for _, guard := range guardsOf(d) {
					if guard.Key != r.Key && !slices.Contains(guards[r.Key], guard.ID) && len(guards[r.Key]) < maxGuards {
						guards[r.Key] = append(guards[r.Key], guard.ID)
					}
				}
			}
		}
	}
	return guards
}

// UndecidedPaths returns an alarm for the first few routes that serve a path on their hosts which is protected on another one.
func UndecidedPaths(c Change) (alarms finding.Alarms) {
	s := newSampler(&c)
	s.work = math.MaxInt
	for _, key := range slices.Compact(slices.Sorted(c.After.RoutesTo(c.RoutesAfter.HostedBackends()))) {
		r := c.After.Results.Get(key).GetRoute()
		if r == nil || len(r.Spec.Hosts) == 0 || r.StatesAccess() {
			continue
		}
		if o := s.firstUndecided(r); o != nil {
			alarm := alarms.Add(finding.PathOpen, "route %s %s", r.ID, o.text)
			alarm.Subject, alarm.Remedy = key, o.remedy
		}
		if len(alarms) == maxUndecided {
			break
		}
	}
	return alarms
}

func (s *sampler) firstUndecided(r *plan.Route) *opening {
	for _, guard := range s.guardsAround(r, &s.RoutesAfter, selection.AllHosts) {
		for q, d := range s.requestsFor(r, guard) {
			p := protectedSample{Request: q, route: r, undecided: s.RoutesAfter.Undecided(q, d)}
			if p.undecided != nil && !s.isRequired(p, p.undecided) {
				return s.undecidedOpening(p)
			}
		}
	}
	return nil
}

// Inheritance says that a route gets the checks of another one, or 404, for some of its requests.
type Inheritance struct {
	spec.Fault
	// Inside is set if the route's path is inside that of the other one. allowAnonymous then makes it an exception.
	Inside bool
}

// Inherited returns the inheritances that are new with a change.
func Inherited(c Change) (found []Inheritance) {
	c.findChanges()
	for _, e := range inheritedAccess(&c) {
		r, guard := c.After.Results.Get(e.Key).GetRoute(), c.After.Results.Get(e.others[0]).OperatorsRoute()
		found = append(found, Inheritance{e.Fault, !r.StatesAccess() && forwardedDepth(r) >= forwardedDepth(guard)})
	}
	return found
}
