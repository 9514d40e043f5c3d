package plan

import (
	"cmp"
	"slices"
	"time"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file validates the route that a service announces, and decides when a file's route stands in for it.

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
