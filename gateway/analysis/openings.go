package analysis

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file compares what each sample gets before and after a change. An opening is a sample that a restriction has kept from a backend,
// and that now reaches it. A write is refused for an opening, unless it says that it is intended.

// maxPlaces limits the field Opens of a finding.
const maxPlaces = 5

// opening is a sample that no longer has to pass a restriction of a route.
type opening struct {
	sample
	kept *plan.Route // that route before the change, without the checks that inner routes have replaced
	to   *plan.Route // has all checks of the sample after the change
}

// openings returns a finding for each pair of a route that serves openings and a route whose restriction they lose. It is critical unless they
// are intended.
func openings(c *Change) (found []effect) {
	s := newSampler(c)
	type topic struct {
		route, kept string
		isIntended  bool
	}
	positions := map[topic]int{}
	for _, p := range c.samples().list {
		for _, o := range s.openingsOf(p) {
			t := topic{p.route.Key, o.kept.Key, s.isIntended(o)}
			if _, isKnown := positions[t]; !isKnown {
				positions[t], found = len(found), append(found, s.describe(o, t.isIntended))
			}
			if e := &found[positions[t]]; len(e.opens) < maxPlaces && !slices.Contains(e.opens, p.place()) {
				e.opens = append(e.opens, p.place())
			}
		}
	}
	return found
}

// openingsOf returns an opening for each restriction that a sample loses, unless a requirement takes its place.
func (s *sampler) openingsOf(p sample) (found []opening) {
	if !isServed(p.after) || !p.route.HasContent() {
		return nil
	}
	for _, kept := range s.restrictionsOf(p) {
		o := opening{p, kept, refusingOtherClients(s.checking(&s.RoutesAfter, p.after))}
		if !o.to.Invalid && o.admitsClient() && !isVacant(kept) && s.escapes(o, kept) && s.reachesBackend(o) && !s.isRequired(p, kept) {
			found = append(found, o)
		}
	}
	return found
}

// restrictionsOf returns the routes that may refuse a sample before the change.
func (s *sampler) restrictionsOf(p sample) (routes []*plan.Route) {
	switch d := p.before; d.Closed {
	case selection.Open:
		if from, to := s.checkingRoutes(p); isServed(d) && s.checksOf(from) == s.checksOf(to) && s.checksOf(to) != noChecks {
			break // it has to pass the same, whichever routes demand that
		}
		if r := cmp.Or(d.Route, d.Claim); r != nil && restricts(r) {
			routes = append(routes, s.applied(r, d.Overruled, p))
		}
		for guard, overruled := range d.GuardsWithKinds() {
			routes = append(routes, s.applied(guard, overruled, p))
		}
	case selection.Inactive:
		routes = append(routes, s.applied(d.Route, 0, p))
	default:
		routes = append(routes, s.applied(d.Guard, 0, p))
	}
	if s.isWithheld(p) {
		routes = append(routes, s.applied(p.other, 0, p))
	}
	return routes
}

// applied returns a route with the checks that it applies to a sample.
func (s *sampler) applied(r *plan.Route, overruled plan.Kinds, p sample) *plan.Route {
	r = r.Without(overruled)
	if !r.Spec.IsEnabled() { // it has the same checks, but nothing has worked them out
		r = new(*r)
		r.Restricted = true
	}
	if len(r.Spec.Clients) > 0 && !ruleOf(r).Conditions.AdmitsClient(p.Request) {
		r = refusingOtherClients(r)
	}
	return r
}

// isWithheld reports whether a sample didn't reach the backend of its other route, only because that route was for other clients, listeners
// or hosts. That is a restriction if the change ends that route. It is one too if the sample's route has that route's hosts as well, because
// a client can send any host.
func (s *sampler) isWithheld(p sample) bool {
	r := p.other
	if !restricts(r) || sameKey(p.before.Route, r) || !slices.Contains(s.Before.Results.Get(r.Key).Routes(), r) {
		return false
	}
	rule := ruleOf(r)
	ends := (!rule.IsOnListener(p.Request) || !rule.Conditions.AdmitsClient(p.Request)) && !s.keepsProtection(r.Key)
	if len(rule.Hosts) > 0 && rule.HostRank(p.Host) == 0 {
		ends = isAvoided(p, r)
	}
	return ends && !s.sharedBackend(p.before.Route, r) && s.reachesOldBackend(r, p.route) && matchesPath(r, string(p.Path))
}

// isAvoided reports whether r is for other hosts than the sample's, although the sample's route has one of them too.
func isAvoided(p sample, r *plan.Route) bool {
	hosts := ruleOf(p.route).Hosts
	return isOfOtherHost(r, p.Request) && !p.route.StatesAccess() && (len(hosts) == 0 || plan.ShareHosts(hosts, ruleOf(r).Hosts))
}

// escapes reports whether a restriction of r no longer applies to the sample of an opening.
func (s *sampler) escapes(o opening, r *plan.Route) bool {
	return o.wasClosed() || o.publishes() || closes(r) || s.dropsCheck(r, o.to)
}

func (o opening) wasClosed() bool { return o.before.Closed != selection.Open }

// publishes reports whether the sample is for a default listener, although its restriction was that of a private route.
func (o opening) publishes() bool { return !o.kept.Spec.OnDefaultListener() && o.Listener.IsDefault() }

// admitsClient reports whether the lists of addresses admit the sample's client after the change. A sample without an address stands for all
// that are not among the clients of its restriction.
func (o opening) admitsClient() bool {
	s := o.to.Spec
	deniesAll := slices.Contains(s.IPDenyList, "0.0.0.0/0") && slices.Contains(s.IPDenyList, "::/0")
	isListed := slices.ContainsFunc(s.IPAllowList, func(c spec.CIDR) bool {
		return c.Prefix().Contains(o.Client) || (!o.Client.IsValid() && !slices.Contains(o.kept.Spec.Clients, c))
	})
	return !deniesAll && (isListed || len(s.IPAllowList) == 0)
}

// reachesBackend reports whether a sample reaches a backend from which its restriction has kept it. A route that moves to another backend
// keeps its restrictions. A route that only refuses keeps requests from the routes that exist behind it.
func (s *sampler) reachesBackend(o opening) bool {
	was, is := o.before.Route, o.route
	if s.continues(was, is) {
		return true
	}
	if was != nil && closes(was) {
		return matches(s.earlierRoute(is.Key), o.Request)
	}
	if now := s.After.Results.Get(o.kept.Key).GetRoute(); !sameKey(o.kept, is) && s.hasMoved(o.kept, now) && s.shareBackend(s.After, now, is) {
		return true
	}
	return s.shareBackend(s.Before, was, is) || s.shareBackend(s.Before, o.kept, is)
}

// continues reports whether the route now is a version of the route old, or takes its place under another id. old may be nil.
func (c *Change) continues(old, now *plan.Route) bool {
	if old == nil || sameKey(old, now) {
		return old != nil
	}
	return c.After.Results.Get(old.Key).GetRoute() == nil && c.Before.Results.Get(now.Key).GetRoute() == nil && spec.SameRequests(old.Spec, now.Spec)
}

// matches reports whether a route would get a request if there were no other. r may be nil.
func matches(r *plan.Route, q *routing.Request) bool {
	return r != nil && selects(r) && trieOf(r).Match(q).Rule != nil
}

// shareBackend reports whether r, a route of the plan p, has a backend that the route now has after the change. A tenant's cluster counts as
// the one that it replaces. r may be nil.
func (c *Change) shareBackend(p *plan.Plan, r, now *plan.Route) bool {
	was, is := p.Deliveries(r, plan.Direct), c.After.Deliveries(now, plan.Direct)
	return was.Meets(is) || is.Reaches(p.Replaced(was.Reached())) || was.Reaches(p.Replaced(is.Reached())) ||
		is.Reaches(p.Deliveries(r, plan.Configured).Listed())
}

// reachesOldBackend reports whether a route after the change forwards to a backend that old had before it.
func (c *Change) reachesOldBackend(old, now *plan.Route) bool {
	return c.Before.Deliveries(old, plan.Direct).Meets(c.After.Deliveries(now, plan.Direct))
}

// sharedBackend reports whether two routes had a backend in common before the change.
func (c *Change) sharedBackend(a, b *plan.Route) bool {
	return c.Before.Deliveries(a, plan.Direct).Meets(c.Before.Deliveries(b, plan.Direct))
}

// isIntended reports whether the change gives the route that serves an opening allowAnonymous or a check, or removes a field that it had.
// Omitted finds the fields that are lost by mistake. It is enough, too, that a guard newly replaces the lost checks by its own.
func (s *sampler) isIntended(o opening) bool {
	old := s.earlierRoute(o.route.Key)
	if s.continues(o.before.Route, o.route) {
		old = o.before.Route
	}
	if o.route.StatesAccess() && s.isWritten(o.route.Key) {
		hasOtherRequests := old != nil && (old.Spec.Path != o.route.Spec.Path || (old != o.before.Route && !spec.SameRequests(old.Spec, o.route.Spec)))
		takesOver := hasOtherRequests && !s.isWritten(o.kept.Key)
		if takesOver || !matches(old, o.Request) || s.statesOtherAccess(old, o.route) {
			return true
		}
	}
	if sameKey(o.kept, o.route) && (o.after.Overruled == 0 || s.isWritten(o.route.Key)) {
		isStored := func(r *plan.Route) bool { return r.Origin() == plan.LayerOperator }
		replacesService := o.kept.HasSettings() && o.route.Layer == plan.LayerOperator // Omitted doesn't see the announced rules
		return isStored(o.kept) == isStored(o.route) && !replacesService
	}
	var written plan.Kinds
	for guard := range o.after.Guards() {
		old := s.earlierRoute(guard.Key)
		hasBound := old != nil && o.before.Closed == selection.Open && (sameKey(o.before.Route, old) || slices.Contains(slices.Collect(o.before.Guards()), old))
		if s.isWritten(guard.Key) && (!hasBound || s.statesOtherAccess(old, guard)) {
			written |= guard.Kinds()
		}
	}
	return written != 0 && (o.wasClosed() || !s.escapes(o, o.kept.Without(written)))
}

// statesOtherAccess reports whether two versions of a route differ in what they say about their callers.
func (s *sampler) statesOtherAccess(old, now *plan.Route) bool {
	return s.checksOf(old) != s.checksOf(now) || old.IsPublic() != now.IsPublic() || old.InheritsAccess() != now.InheritsAccess()
}

// isWritten reports whether the value of a route's key changes, in the store or in a file.
func (c *Change) isWritten(key string) bool {
	was, _ := c.Before.View.Get(kv.Key(key))
	is, _ := c.After.View.Get(kv.Key(key))
	return !bytes.Equal(was.Value, is.Value) || c.changesFile(key)
}

// describe returns the finding for an opening.
func (s *sampler) describe(o opening, isIntended bool) effect {
	text, how := "now serves "+placeOf(o.Request), "without"
	if o.kept.HasCheck() && o.kept.Kinds()&^o.to.Kinds() == 0 {
		how = "with other checks than"
	}
	if sameKey(o.kept, o.route) && o.kept.Layer != o.route.Layer && o.route.Layer == plan.LayerOperator {
		text = "replaces the route of a file or a service, and " + text
	} else if sameKey(o.kept, o.route) && o.kept.Layer == plan.LayerOperator && o.route.Layer != plan.LayerOperator {
		text = "without the stored route, that of a file or a service " + text
	}
	switch {
	case o.wasClosed() && sameKey(o.kept, o.route):
		text += ", which was closed"
	case o.wasClosed() || closes(o.kept):
		text += fmt.Sprintf(", which route %q has kept closed", o.kept.ID)
	case sameKey(o.kept, o.route):
		text += fmt.Sprintf(" %s its earlier %s", how, s.lostFields(o))
	default:
		text += fmt.Sprintf(" %s the %s of route %q", how, s.lostFields(o), o.kept.ID)
	}
	if o.wasClosed() && o.to.HasCheck() {
		text += ", to clients that pass the " + fieldsOf(o.to.Checks())
	}
	e := keyEffect(o.route.Key, text, xslices.Except([]string{o.kept.Key}, o.route.Key)...)
	switch {
	case isIntended:
		e.severity = finding.Info
	case !o.wasClosed() && isAvoided(o.sample, o.kept):
		e.code, e.remedy = RestrictionBypassed, fmt.Sprintf("give route %q hosts that route %q doesn't have", o.route.ID, o.kept.ID)+s.declaration(o)
	default:
		e.remedy = s.remedyFor(o) + s.declaration(o)
	}
	return e
}

// lostFields names the fields that an opening no longer has to pass. It names no values, because variables can be secret.
func (s *sampler) lostFields(o opening) string {
	if o.publishes() {
		return "listeners"
	}
	remaining := s.checksOf(o.to)
	if o.wasClosed() {
		remaining = noChecks
	}
	var fields []string
	for _, f := range spec.Unenforced(s.checksOf(refusingOtherClients(o.kept)).Checks(), remaining.Checks()) {
		switch own := o.kept.Spec; {
		case f.Field == "ipAllowList" && len(own.Clients) > 0 && slices.Equal(own.Clients, refusingOtherClients(o.kept).Spec.IPAllowList):
			f.Field = "clients"
		case f.Field == "auth" && own.RequireAuth:
			f.Field = "requireAuth"
		}
		fields = append(fields, f.Field)
	}
	return cmp.Or(strings.Join(fields, " and "), fieldsOf(o.kept.Checks()), "token")
}

// remedyFor returns the advice that keeps the restriction of an opening.
func (s *sampler) remedyFor(o opening) string {
	r, kept := o.route, o.kept
	now := s.After.Results.Get(kept.Key).OperatorsRoute()
	guardMoves := now != nil && s.hasMoved(kept, now) && spec.SameRequests(kept.Spec, now.Spec) && now.Kinds()&kept.Kinds() == kept.Kinds()
	routeMoves := s.hasMoved(o.before.Route, r) && s.kindOf(o.before.Route).paths == s.kindOf(r).paths && !s.isWritten(kept.Key) && kept.HasContent()
	isRestated := o.wasClosed() && o.to.HasCheck() // another route may state the access at the new backend
	takesFields := o.isInside(kept) && r.Layer == plan.LayerOperator && !closes(kept) && !sameKey(kept, r) && !isRestated
	switch {
	case sameKey(kept, r) && r.Layer == plan.LayerOperator && s.isWritten(r.Key):
		return "change it with --merge, which keeps those restrictions"
	case (guardMoves || routeMoves) && !isRestated && (o.wasClosed() || !takesFields) && r.Layer != plan.LayerAnnounced:
		return fmt.Sprintf("give the routes %q and %q the new backend in one write, as agent config apply does", kept.ID, r.ID)
	case s.isWritten(kept.Key) && (!takesFields || o.wasClosed() || o.publishes()):
		return fmt.Sprintf("leave route %q as it is, or give these requests another route with its restrictions", kept.ID)
	}
	fields, hosts := s.lostFields(o), ""
	if strings.Contains(fields, "clientCertificate") && len(r.Spec.Hosts) == 0 {
		fields = "hosts and " + fields
	}
	fields = fmt.Sprintf("the %s of route %q", fields, kept.ID)
	if strings.Contains(fields, "clients") { // as a condition, it would leave other clients to the next route
		fields += ", with clients as ipAllowList"
	}
	if len(o.Host) > 0 {
		hosts = "hosts=" + shownHost(o.Request) + ", "
	}
	switch {
	case takesFields:
		return fmt.Sprintf("give route %q %s", r.ID, fields)
	case closes(kept) || o.publishes() || (isRestated && hosts != ""):
		return fmt.Sprintf("write a route with %spath=%s and respond.status=403", hosts, o.pathAndBelow())
	}
	return fmt.Sprintf("write %s, %sand %s", o.narrowerRoute(), hosts, fields)
}

// declaration returns the end of a remedy that says how to declare an opening as intended, or "" if its route can't do that.
func (s *sampler) declaration(o opening) string {
	if r := o.route; r.Layer != plan.LayerOperator || r.Spec.RequireAuth || r.Spec.Auth != nil || r.IsPublic() || !s.isWritten(r.Key) {
		return ""
	}
	return ", or set allowAnonymous=true if those requests are meant to be more open"
}

func (p sample) place() finding.Place {
	return finding.Place{Host: shownHost(p.Request), Path: shownPath(p.Request)}
}
