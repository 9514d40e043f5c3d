package analysis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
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

// openings returns, for each route that serves openings, a critical finding for those that are not intended, and a notice for the others.
func openings(c *Change) (found []effect) {
	s := newSampler(c)
	type topic struct {
		route      string
		isIntended bool
	}
	positions := map[topic]int{}
	for _, p := range c.samples().list {
		for _, o := range s.openingsOf(p) {
			t := topic{p.route.Key, s.isIntended(o)}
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
		if !o.to.Invalid && admitsAddress(o.to, p.Client) && !isVacant(kept) && s.escapes(o, kept) && s.reachesBackend(o) && !s.isRequired(p, kept) {
			found = append(found, o)
		}
	}
	return found
}

// restrictionsOf returns the routes that may refuse a sample before the change.
func (s *sampler) restrictionsOf(p sample) (routes []*plan.Route) {
	switch d := p.before; d.Closed {
	case selection.Open:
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

// admitsAddress reports whether the lists of a route admit a client. The zero address stands for any.
func admitsAddress(r *plan.Route, client netip.Addr) bool {
	deniesAll := slices.Contains(r.Spec.IPDenyList, "0.0.0.0/0") && slices.Contains(r.Spec.IPDenyList, "::/0")
	isListed := slices.ContainsFunc(r.Spec.IPAllowList, func(c spec.CIDR) bool { return c.Prefix().Contains(client) })
	return !deniesAll && (isListed || !client.IsValid() || len(r.Spec.IPAllowList) == 0)
}

// reachesBackend reports whether a sample reaches a backend from which its restriction has kept it. A route that moves to another backend
// keeps its restrictions. A route that only refuses keeps requests from the routes that exist behind it.
func (s *sampler) reachesBackend(o opening) bool {
	was, is := o.before.Route, o.route
	if sameKey(was, is) {
		return true
	}
	if was != nil && closes(was) {
		return selectsAsBefore(s.Before.Results.Get(is.Key).GetRoute(), is)
	}
	if now := s.After.Results.Get(o.kept.Key).GetRoute(); !sameKey(o.kept, is) && s.hasMoved(o.kept, now) && s.shareBackend(s.After, now, is) {
		return true
	}
	return s.shareBackend(s.Before, was, is) || s.shareBackend(s.Before, o.kept, is)
}

func selectsAsBefore(old, now *plan.Route) bool {
	return old != nil && spec.SameRequests(old.Spec, now.Spec)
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

// isIntended reports whether the change writes the route that serves an opening with allowAnonymous or a check, or without a field that it
// had. Omitted finds the fields that are lost by mistake. It is enough, too, that a written guard replaces the lost checks by its own.
func (s *sampler) isIntended(o opening) bool {
	if s.isWritten(o.route.Key) && o.route.StatesAccess() {
		return true
	}
	if sameKey(o.kept, o.route) && (o.after.Overruled == 0 || s.isWritten(o.route.Key)) {
		isStored := func(r *plan.Route) bool { return r.Origin() == plan.LayerOperator }
		replacesService := o.kept.HasSettings() && o.route.Layer == plan.LayerOperator // Omitted doesn't see the announced rules
		return isStored(o.kept) == isStored(o.route) && !replacesService
	}
	var written plan.Kinds
	for guard := range o.after.Guards() {
		if s.isWritten(guard.Key) {
			written |= guard.Kinds()
		}
	}
	return written != 0 && (o.wasClosed() || !s.escapes(o, o.kept.Without(written)))
}

// isWritten reports whether the value of a route's key changes, in the store or in a file.
func (c *Change) isWritten(key string) bool {
	return c.Before.Versions.Get(key) != c.After.Versions.Get(key) || c.changesFile(key)
}

// describe returns the finding for an opening.
func (s *sampler) describe(o opening, isIntended bool) effect {
	text := "now serves " + placeOf(o.Request)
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
		text += fmt.Sprintf(" without its earlier %s", s.lostFields(o))
	default:
		text += fmt.Sprintf(" without the %s of route %q", s.lostFields(o), o.kept.ID)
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
	return cmp.Or(strings.Join(fields, " and "), "authentication")
}

// remedyFor returns the advice that keeps the restriction of an opening.
func (s *sampler) remedyFor(o opening) string {
	r, kept := o.route, o.kept
	now := s.After.Results.Get(kept.Key).OperatorsRoute()
	guardMoves := now != nil && s.hasMoved(kept, now) && spec.SameRequests(kept.Spec, now.Spec) && now.Kinds()&kept.Kinds() == kept.Kinds()
	routeMoves := s.hasMoved(o.before.Route, r) && !s.isWritten(kept.Key) && kept.HasContent()
	switch {
	case sameKey(kept, r) && r.Layer == plan.LayerOperator:
		return "change it with --merge, which keeps those restrictions"
	case (guardMoves || routeMoves) && r.Layer != plan.LayerAnnounced:
		return fmt.Sprintf("give the routes %q and %q the new backend in one write, as agent config apply does", kept.ID, r.ID)
	case s.isWritten(kept.Key):
		return fmt.Sprintf("leave route %q as it is, or first give the route that replaces it the same restrictions", kept.ID)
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
	case o.isInside(kept) && r.Layer == plan.LayerOperator && !closes(kept):
		return fmt.Sprintf("give route %q %s", r.ID, fields)
	case closes(kept) || o.publishes():
		return fmt.Sprintf("write a route with %spath=%s and respond.status=403", hosts, o.pathAndBelow())
	}
	return fmt.Sprintf("write %s, %sand %s", o.narrowerRoute(), hosts, fields)
}

// declaration returns the end of a remedy that says how to declare an opening as intended, or "" if its route can't do that.
func (s *sampler) declaration(o opening) string {
	if r := o.route; r.Layer != plan.LayerOperator || r.Spec.RequireAuth || r.Spec.Auth != nil || !s.isWritten(r.Key) {
		return ""
	}
	return ", or set allowAnonymous=true if those requests are meant to be more open"
}

func (p sample) place() finding.Place {
	return finding.Place{Host: shownHost(p.Request), Path: shownPath(p.Request)}
}
