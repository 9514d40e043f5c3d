package plan

import (
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// DefaultLinger is how long a route responds with 503 after its last instance is gone, unless
// gateway/config/announce says otherwise.
const DefaultLinger = 30 * time.Second

// validateAnnouncedRoute validates the route that a fleet announces, or announced before its last instance left. If
// this version doesn't support a part of it, the route is blocked, so that no part is silently ignored.
func (p *planner) validateAnnouncedRoute(key string, f *Fleet, v *Verdict) {
	r := &Route{ID: f.ID, Key: key, Layer: LayerAnnounced, Spec: f.route}
	r.vacant = !slices.ContainsFunc(f.destinations, func(d Destination) bool { return d.Status != StatusDraining })
	faults := p.checkRoute(InstancePrefix+f.ID, LayerAnnounced, f.route)
	if len(faults) == 0 {
		faults = p.bypassedGuards(f)
	}
	if len(faults) > 0 {
		r.Blocked = true
		r.Problem = Short(faults[0])
		v.Route = r
		v.Notices = faults
		v.Sum = digestOf("blocked route %s %s", r.ID, spec.Encode(r.Spec))
		return
	}
	p.serve(r, spec.Encode(r.Spec), v)
	if r.Problem == "" && f.Lingers() {
		r.Problem = f.whyLingers() + "; unless another one starts, the route is removed at " + f.Until.UTC().Format(time.TimeOnly) + "Z"
	}
}

// whyLingers returns the reason why no instance of the fleet gets requests.
func (f *Fleet) whyLingers() string {
	if len(f.Members) == 0 {
		return "its last instance is gone"
	}
	return "its instance " + f.Members[0].ID + " gets no requests: " + f.Members[0].Why
}

// linger keeps the route of a fleet for a while after its last instance has left.
func (p *planner) linger(key string, f *Fleet) {
	if p.before == nil {
		return
	}
	before := p.before.Verdicts.Get(key).GetFleet()
	if before == nil || before.route == nil {
		return
	}
	until := before.Until
	if until.IsZero() {
		until = p.now.Add(p.Settings.linger())
	}
	if p.now.Before(until) {
		f.route = before.route
		f.Until = until
		f.formerEndpoints = before.lastEndpoints()
		f.sum = digestOf("lingering %s", spec.Encode(f.route))
	}
}

// noteLinger records until when a fleet lingers. The zero time means that it does not.
func (p *planner) noteLinger(key string, until time.Time) {
	if until == p.announced.lingering.Get(key) {
		return
	}
	edit := p.announced.lingering.Edit()
	if until.IsZero() {
		edit.Del(key)
	} else {
		edit.Set(key, until)
	}
	p.announced.lingering = edit.Now()
}

// linger returns how long a route without instances is kept.
func (s *Settings) linger() time.Duration {
	if s.announce.Linger > 0 {
		return time.Duration(s.announce.Linger)
	}
	return DefaultLinger
}

// LingersUntil returns when the first lingering route expires, or the zero time if none lingers.
func (p *Plan) LingersUntil() (first time.Time) {
	for _, until := range p.announced.lingering.Under("") {
		if first.IsZero() || until.Before(first) {
			first = until
		}
	}
	return first
}

// bypassedGuards returns a fault if an announced route would get requests that now belong to an operator's route
// with access control. Only an operator can allow this: with a route of its own that forwards requests to the
// cluster of the announced instances.
func (p *planner) bypassedGuards(f *Fleet) spec.Faults {
	rule := routing.NewRule(f.ID, f.route, nil)
	rule.Announced = true
	// The root of a host overlaps with all routes without hosts. Their rules hold for each request that they would get.
	opens := func(guard *routing.Rule) bool {
		return (len(rule.Hosts) == 0 || len(guard.Hosts) > 0) && rule.Opens(guard)
	}
	for key, guards := range p.guardEdit.Now().Under("") {
		if slices.ContainsFunc(guards, opens) {
			return spec.Faults{{
				Key: InstancePrefix + f.ID, Field: "path", Value: string(f.route.Path),
				Problem: fmt.Sprintf("would bypass the access rules of route %q; to allow that, write an operator's route with cluster %q", IDOf(key), f.ID),
			}}
		}
	}
	return nil
}

// guard records the rules of an operator's route that restricts access, even if this version can't serve the
// route. If rules is nil, guard removes them.
func (p *planner) guard(key string, rules []*routing.Rule) {
	if rules == nil && p.guardEdit.Get(key) == nil {
		return
	}
	p.guarded = true
	if rules == nil {
		p.guardEdit.Del(key)
	} else {
		p.guardEdit.Set(key, rules)
	}
}

// announcedRoutes returns the keys of announced routes for which there is no operator's route.
func (p *planner) announcedRoutes() (keys []string) {
	for fleet := range p.verdictEdit.Under(InstancePrefix) {
		if key := RoutePrefix + IDOf(fleet); p.versionEdit.Get(key) == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// guards returns the rules of an operator's route if the route has access control. It also returns the rules if a
// field for access control has a fault.
func (v *Verdict) guards() []*routing.Rule {
	r := v.GetRoute()
	switch {
	case r == nil || r.Layer != LayerOperator || v.isGenerated(): // a namespace must not block announcements
		return nil
	case (r.Restricted && checksClients(r.Spec)) || concernsAccess(v.Faults): // checksClients copies the route
		return blockedRules(r.ID, r.Spec, v.Faults, nil)
	default:
		return nil
	}
}

// checksClients reports whether a route in the store keeps announced routes away from its requests. The restrictions
// that are cleared here don't: an announced route is served with them.
func checksClients(r *spec.Route) bool {
	rest := *r
	rest.Clients = nil
	rest.Listeners = nil
	rest.RequireTenant = nil
	rest.Respond = nil
	return rest.RestrictsAccess()
}
