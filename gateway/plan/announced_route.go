package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file validates the route that a service announces, and keeps it from bypassing configured routes. A guard here is a route in
// the store that checks its clients, for example with requireAuth. If a guard has the path /admin/{**rest} and a service announces
// /admin/users, the announced route would be tried first and skip the check. So it is invalid.

// validateAnnouncedRoute validates the route that a service announces, or announced before its last instance left. If
// this version doesn't support a part of it, the route is invalid, so that no part is silently ignored.
func (p *planner) validateAnnouncedRoute(key string, f *Service, v *Result) {
	r := &Route{ID: f.ID, Key: key, Layer: LayerAnnounced, Spec: f.route, rare: &rareParts{service: f}}
	var faults spec.Faults
	if v.Settings == nil {
		faults = p.checkRoute(InstancePrefix+f.ID, LayerAnnounced, f.route)
	} else {
		faults = p.applySettings(r, v.Settings)
	}
	if len(faults) == 0 {
		faults = p.bypassedGuards(f)
	}
	if len(faults) > 0 {
		r.Invalid = true
		r.Problem = Short(faults[0])
		v.Route = r
		if r.parts().faults == nil { // those of invalid settings are in v.Faults
			v.Notices = append(v.Notices, faults...)
		}
		v.Sum = digestOf("blocked route %s %s", r.ID, spec.Encode(r.Spec))
		return
	}
	p.serve(r, spec.Encode(r.Spec), v)
	if r.Problem == "" && f.Lingers() {
		r.Problem = f.whyAbsent()
		if !f.Until.IsZero() && len(f.unready) == 0 && !f.facts.protected {
			r.Problem += "; unless another one starts, the route is removed at " + f.Until.UTC().Format(time.TimeOnly) + "Z"
		} else if f.facts.protected {
			r.Problem += "; the route stays until its settings are deleted, because they protect it"
		}
	}
}

// fallBack replaces the result v with the result of the file's route static, if the service f has no active instance, for example
// because all are draining. It reports whether it did. It doesn't if that would admit requests that v rejects. static may be nil.
func (p *planner) fallBack(key string, static *spec.Route, f *Service, v *Result) (replaced bool) {
	if static == nil || !f.yields() {
		return false
	}
	var own Result
	p.fallingBack = true
	p.validateStaticRoute(key, static, &own)
	p.fallingBack = false
	if own.Route == nil || p.OpensService(own.Route, v.Route) {
		return false
	}
	// The requests that the file's route doesn't match would go to any other route.
	restricted := p.OpensService(nil, v.Route) || own.Route.Spec.RestrictsAccess()
	if restricted && v.Route.Layer == LayerAnnounced && !matchesAsMuch(static, f.route) {
		return false
	}
	own.Hidden = []*Route{f.hiddenRoute(key, "all its instances are draining")}
	own.Faults, own.Good, own.Last = append(own.Faults, v.Faults...), v.Good, v.Last
	own.Settings, own.Quarantined = v.Settings, v.Quarantined
	*v = own
	return true
}

// matchesAsMuch reports whether the route static would get all requests of the route announced in its place: it has the same hosts
// and path, no conditions, and no later order.
func matchesAsMuch(static, announced *spec.Route) bool {
	lacksHost := func(h spec.Host) bool { return !slices.Contains(static.Hosts, h) }
	sameHosts := len(static.Hosts) == len(announced.Hosts) && !slices.ContainsFunc(announced.Hosts, lacksHost)
	samePaths := static.PathRegex == "" && !static.ExactPath && static.Path.Template().Shape() == announced.Path.Template().Shape()
	return sameHosts && samePaths && static.Order <= 0 && routing.NewConditions(static) == nil
}

// OpensService reports whether r may admit a request that service, the route of an announced service, rejects. Unlike MoreOpen, it
// also considers the service's endpoints that require a token. A nil r stands for a route without restrictions.
func (p *Plan) OpensService(r, service *Route) bool {
	if (service.Invalid && requiresToken(service.Spec)) || p.MoreOpen(r, service) {
		return true
	}
	protected := cmp.Or(service.parts().service, cmp.Or(p.Resolve(service.Cluster), new(Cluster)).service).protectedLists()
	return protected != nil && (r == nil || !slices.Equal(protected, r.parts().service.protectedLists()))
}

// ProtectsItself reports whether the announcements behind the route r require a token, whatever an operator's settings add.
func (p *Plan) ProtectsItself(r *Route) bool {
	return requiresToken(r.AsAnnounced()) || r.parts().service.protectedLists() != nil || (!r.HasSettings() && p.OpensService(nil, r))
}

// protectedLists returns the digests of the service's lists of endpoints in which an endpoint requires a token. f may be nil.
func (f *Service) protectedLists() []string {
	if f == nil || f.elected == nil {
		return nil
	}
	return f.elected.protected
}

// bypassedGuards returns a fault if an announced route would get requests that now belong to an operator's route
// with access control. Only an operator can allow this: with a route of its own that forwards requests to the
// cluster of the announced instances.
func (p *planner) bypassedGuards(f *Service) spec.Faults {
	rule := routing.NewRule(f.ID, f.route, nil)
	rule.Announced = true
	// A route for a whole host would overlap with every guard without hosts. So such guards don't make a route with hosts
	// invalid. Their restrictions are instead applied to each request that they would have got.
	opens := func(guard *routing.Rule) bool {
		return (len(rule.Hosts) == 0 || len(guard.Hosts) > 0) && rule.Opens(guard)
	}
	for key, guards := range p.guardEdit.Now().Under("") {
		if slices.ContainsFunc(guards, opens) {
			return spec.Faults{valueFault(InstancePrefix+f.ID, "path", f.route.Path,
				fmt.Sprintf("would bypass the access rules of route %q; to allow that, write an operator's route with cluster %q", IDOf(key), f.ID))}
		}
	}
	return nil
}

// setGuard records the rules of an operator's route that restricts access, even if this version can't serve the route. If rules is
// nil, it removes them.
func (p *planner) setGuard(key string, rules []*routing.Rule) {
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
	for service := range p.resultEdit.Under(InstancePrefix) {
		if key := RoutePrefix + IDOf(service); !p.hasStoredRoute(key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// guards returns the rules of an operator's route if the route has access control. It also returns the rules if a
// field for access control has a fault.
func (v *Result) guards() []*routing.Rule {
	r := v.GetRoute()
	switch {
	case r == nil || r.Layer != LayerOperator || v.isGenerated(): // a Kubernetes namespace must not block announcements
		return nil
	case (r.Restricted && checksClients(r.Spec)) || concernsAccess(v.Faults): // checksClients copies the route
		return invalidRules(r.ID, r.Spec, v.Faults, nil)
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
