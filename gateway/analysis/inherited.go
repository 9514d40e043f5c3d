package analysis

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// This file tells operators which requests get the checks of another route, or 404 in its place, and how to make an exception.

// maxGuards limits the guards that are named for one route.
const maxGuards = 5

// inheritedAccess finds the routes whose requests newly get the checks of another route, or 404 in its place.
func inheritedAccess(c *Change) (found []effect) {
	s := newSampler(c)
	type pair struct{ route, guard *plan.Route }
	reported, isRefused := map[pair]bool{}, map[*plan.Route]bool{}
	for _, p := range c.samples().list {
		guard := p.newGuard(c)
		if guard == nil || reported[pair{p.route, guard}] {
			continue
		}
		reported[pair{p.route, guard}] = true
		if p.losesPath() && !isRefused[p.route] { // takenFromHost reports the first such path
			isRefused[p.route] = true
			continue
		}
		found = append(found, s.inheritance(p))
	}
	return found
}

// ClosedByFiles returns the findings of closedByFiles for the configuration after a change.
func ClosedByFiles(c Change) spec.Faults {
	if !c.RoutesAfter.Protections.AnyWithHosts() || len(c.After.Static.Routes) == 0 {
		return nil
	}
	c.all, c.changes = true, slices.Collect(c.After.Since(nil))
	return (rule{}).report(c.located(closedByFiles(&c))).Notices()
}

// closedByFiles finds the paths that a route in a file, or a guard there, closes on a named host. A write of such routes is refused
// or has a notice, but a node starts with any file.
func closedByFiles(c *Change) (found []effect) {
	if !c.all {
		return nil
	}
	s := newSampler(c)
	for _, p := range c.samples().list {
		isReported := len(found) > 0 && found[len(found)-1].Key == p.route.Key // the samples are sorted by route
		if !isReported && p.isClosedOnNamedHost() && (p.route.Layer == plan.LayerStatic || p.after.Guard.Layer == plan.LayerStatic) {
			found = append(found, s.inheritance(p))
		}
	}
	return found
}

// newGuard returns the route that closes the sample, or its guard if that binds it, unless that was so before the change.
func (p sample) newGuard(c *Change) *plan.Route {
	wasSame := p.before.Route != nil && p.before.Route.Key == c.earlierKey(p.route.Key) && p.before.Closed == p.after.Closed
	wasGuard := func(old *plan.Route) bool { return old.Key == c.earlierKey(p.other.Key) }
	switch {
	case wasSame && (p.after.Closed != selection.Open || slices.ContainsFunc(slices.Collect(p.before.Guards()), wasGuard)):
		return nil
	case p.after.Closed == selection.Protected:
		return p.after.Guard
	case p.after.Closed == selection.Open && slices.Contains(slices.Collect(p.after.Guards()), p.other):
		return p.other
	}
	return nil
}

// inheritance returns the finding that says what clients get for a sample because of its guard, with the remedy.
func (s *sampler) inheritance(p sample) effect {
	guard, hosts := p.other, s.hostsLike(p)
	place := placeOn(p.Request, hosts)
	var text string
	switch {
	case p.after.Closed == selection.Protected:
		guard = s.closingGuard(p)
		if len(p.Host) == 0 && len(guard.Spec.Hosts) > 0 {
			place = shownPath(p.Request) + " on other hosts"
		}
		text = fmt.Sprintf("clients get 404 for %s, because route %q protects that path at the same backend, and %s", place, guard.ID, whyAbsent(guard, p.Request))
	case guard.Spec.RejectsAll():
		text = fmt.Sprintf("clients get %d for %s, because route %q refuses that path", guard.Spec.Respond.Status, place, guard.ID)
	default:
		text = fmt.Sprintf("clients of %s must pass the %s of route %q", place, appliedChecks(p.after.Decision, guard), guard.ID)
	}
	e := keyEffect(p.route.Key, text, guard.Key)
	e.remedy = s.exception(p, guard, hosts, s.otherGuards(p, guard))
	return e
}

// hostsLike names the host of a sample, and the other hosts of its route on which the same is new for its path.
func (s *sampler) hostsLike(p sample) string {
	if len(p.Host) == 0 || len(p.route.Spec.Hosts) < 2 {
		return shownHost(p.Request)
	}
	list := s.samples().list
	first, _ := slices.BinarySearchFunc(list, p.route.Key, func(other sample, key string) int { return cmp.Compare(other.route.Key, key) })
	hosts := []string{shownHost(p.Request)}
	for _, other := range list[first:] {
		if other.route != p.route {
			break
		}
		isSame := other.other == p.other && other.after.Closed == p.after.Closed && bytes.Equal(other.Path, p.Path)
		if isSame && (s.all || other.newGuard(s.Change) != nil) {
			hosts = append(hosts, shownHost(other.Request))
		}
	}
	return escape.CutList(xslices.Distinct(hosts), maxGuards)
}

// closingGuard returns the route that closes a sample. Of several sites that protect its path, it prefers one that has another host of
// the sample's route.
func (s *sampler) closingGuard(p sample) *plan.Route {
	if !isOfOtherHost(p.after.Guard, p.Request) {
		return p.after.Guard
	}
	q := *p.Request
	for _, host := range p.route.Spec.Hosts {
		q.Host = sampleHost(host)
		d := s.RoutesAfter.Decide(&q, s.RoutesAfter.Match(&q))
		guard := cmp.Or(d.Guard, d.Route)
		if d.Closed == selection.Open && guard.Protects() && guard.Key != p.route.Key && isOfOtherHost(guard, p.Request) {
			return guard
		}
	}
	return p.after.Guard
}

// whyAbsent says why a guard doesn't exist for a request.
func whyAbsent(guard *plan.Route, q *routing.Request) string {
	switch rule := ruleOf(guard); {
	case !rule.IsOnListener(q):
		return "is on another listener"
	case isOfOtherHost(guard, q):
		return "has another host"
	case !guard.Spec.IsEnabled():
		return "is disabled"
	case !rule.Conditions.AdmitsClient(q):
		return "is for other clients"
	}
	return "is outside its schedule"
}

// appliedChecks names the fields of a guard whose checks apply in a decision.
func appliedChecks(d selection.Decision, guard *plan.Route) string {
	var checks []plan.Check
	for each, overruled := range d.GuardsWithKinds() {
		if each == guard {
			checks = guard.Without(overruled).Checks()
		}
	}
	return cmp.Or(fieldsOf(checks), "access rules")
}

// Guards returns the ids of some routes whose checks or 404 the requests of another route get, by the key of that route.
func Guards(c Change) map[string][]string {
	return sampleGuards(&c, func(d selection.Result) []*plan.Route { return slices.Collect(d.Guards()) })
}

// ProtectedRoutes returns the sorted keys of the routes that older nodes may serve differently: those that have a guard only because it
// protects a path, and the services below a restricted route in the store.
func ProtectedRoutes(c Change) []string {
	guards := sampleGuards(&c, func(d selection.Result) []*plan.Route { return xslices.Except([]*plan.Route{d.Protector}, nil) })
	keys := slices.Collect(maps.Keys(guards))
	s := newSampler(&c)
	s.work = math.MaxInt
	for key := range c.After.Results.Under(plan.InstancePrefix) {
		service := c.After.Results.Get(plan.RoutePrefix + plan.IDOf(key)).GetRoute()
		if service == nil || service.Layer != plan.LayerAnnounced {
			continue
		}
		own := service.Rules(service)[0]
		if s.near(c.RoutesAfter.Served, own, func(rule *routing.Rule) bool { return isStoredRestriction(routeOf(rule)) && own.Opens(rule) }) != nil {
			keys = append(keys, service.Key)
		}
	}
	return xslices.Distinct(keys)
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
		for _, near := range s.guardsAround(r, &c.RoutesAfter) {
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

// Inheritance says that a route gets the checks of another one, or 404, for a path on a host.
type Inheritance struct {
	spec.Fault
	// Inside is set if the route itself can be an exception.
	Inside, NeedsToken bool
	// Path is set if a copy of the route with that path and Host can be the exception: the other route has another host, or matches no
	// paths below its own. If it has a pathRegex, Path is only an example of it. An empty Host stands for all.
	Host      spec.Host
	Path      spec.Path
	PathRegex spec.Regex
}

// Inherited returns the inheritances that are new with a change.
func Inherited(c Change) (found []Inheritance) {
	c.findChanges()
	s := newSampler(&c)
	for _, p := range c.samples().list {
		guard := p.newGuard(&c)
		if guard == nil {
			continue
		}
		e := s.inheritance(p)
		e.Problem += "; " + e.remedy
		each := Inheritance{Fault: e.Fault, Inside: p.isInside(guard), NeedsToken: p.route.NeedsToken()}
		isOfOtherSite := p.isClosedOnNamedHost() || (len(guard.Spec.Hosts) == 0 && len(p.route.Spec.Hosts) > 0)
		isBelow := guard.Spec.Path != "" && !guard.Spec.Path.Template().CatchAll() && p.route.Spec.Path.Template().CatchAll()
		if isOfOtherSite || isBelow {
			each.Host, each.Path = spec.Host(shownHost(p.Request)), spec.Path(shownPath(p.Request))
			each.PathRegex = guard.Spec.PathRegex
		}
		if len(found) == 0 || found[len(found)-1] != each {
			found = append(found, each)
		}
	}
	return found
}
