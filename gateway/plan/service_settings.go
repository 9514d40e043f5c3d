package plan

import (
	"fmt"
	"slices"

	"grapevine/gateway/spec"
)

// This file applies an operator's settings to the route that a service announces. Settings are a route in the store or a file that
// has no path, hosts or target, such as {timeout: 2m}. The result is still an announced route, so it has the rank, the standbys and
// the guards of one.

// fileRoute returns the complete route with this id in the static file, or nil.
func (p *Plan) fileRoute(id string) *spec.Route {
	if r := p.Static.Routes[id]; !r.IsSettings() {
		return r
	}
	return nil
}

// isSettings reports whether the version is settings, valid or not. d may be nil.
func (d *Version) isSettings() bool {
	if d == nil {
		return false
	}
	r, _ := d.Value.(*spec.Route)
	return r.MeantAsSettings(d.Faults)
}

// hasStoredRoute reports whether the store has a route with this key that hides the announced one.
func (p *planner) hasStoredRoute(key string) bool {
	current := p.versionEdit.Get(key)
	return current != nil && !current.isSettings()
}

// validateSettings sets v.Settings if the store, or else the file, has settings with this key.
func (p *planner) validateSettings(key string, v *Result) {
	current, static := p.versionEdit.Get(key), p.Static.Routes[IDOf(key)]
	switch {
	case current.isSettings():
		v.Settings = &Route{ID: IDOf(key), Key: key, Layer: LayerOperator, Spec: current.Value.(*spec.Route), Rev: current.Rev, Invalid: true}
		if use := p.usableVersion(key, current, v); use != nil {
			v.Settings.Spec, v.Settings.Serving, v.Settings.Invalid = use.Value.(*spec.Route), use.Rev, false
		}
		p.keepFileRestrictions(key, v)
	case current == nil && static.IsSettings():
		v.Faults = p.checkRoute(key, LayerStatic, static)
		v.Settings = &Route{ID: IDOf(key), Key: key, Layer: LayerStatic, Spec: static, Invalid: len(v.Faults) > 0}
	default:
		return
	}
	p.depends(IDOf(key)) // the cluster may receive their secrets later
	s := v.Settings
	if len(v.Faults) > 0 {
		s.Problem = Short(v.Faults[0])
	}
	if s.Invalid {
		s.rare = &rareParts{faults: v.Faults}
	}
	if f := p.service(s.ID); !f.isWithin(s.Spec.Within) {
		v.Notices = append(v.Notices, spec.Fault{Key: key, Field: "within", Problem: fmt.Sprintf(
			"service %s announces a host or path outside those of the team that has written these settings, so only their restrictions apply there", s.ID)})
	}
	s.Restricted = WithRestrictingSteps(p.Steps, s.Spec).RestrictsAccess() || concernsAccess(s.parts().faults)
}

// fileRestrictions returns the file's settings with a key if they restrict access, or else nil.
func (p *planner) fileRestrictions(key string) *Route {
	static := p.Static.Routes[IDOf(key)]
	if !static.IsSettings() || !WithRestrictingSteps(p.Steps, static).RestrictsAccess() {
		return nil
	}
	s := &Route{ID: IDOf(key), Key: key, Layer: LayerStatic, Spec: static, Restricted: true}
	if faults := p.checkRoute(key, LayerStatic, static); len(faults) > 0 {
		s.Invalid, s.Problem, s.rare = true, Short(faults[0]), &rareParts{faults: faults}
	}
	return s
}

// settingsProtect reports whether the settings for a service protect its route announced, and no file has a route in its place.
func (p *planner) settingsProtect(id string, announced *spec.Route) bool {
	protects := func(settings *spec.Route, faults spec.Faults) bool {
		r := &Route{Spec: WithRestrictingSteps(p.Steps, settings), rare: &rareParts{faults: faults}}
		return r.Protects() && settings.Within.Covers(announced.Hosts, announced.Path)
	}
	stored, static := p.versionEdit.Get(RoutePrefix+id), p.Static.Routes[id]
	switch {
	case p.hasStoredRoute(RoutePrefix+id) || p.fileRoute(id) != nil:
		return false
	case stored != nil && protects(stored.Value.(*spec.Route), stored.Faults):
		return true
	}
	return static != nil && protects(static, nil)
}

// keepFileRestrictions adds the restrictions of the file's settings to the stored ones in v.
func (p *planner) keepFileRestrictions(key string, v *Result) {
	file, s := p.fileRestrictions(key), v.Settings
	switch {
	case file == nil || s.Invalid: // the file restricts nothing, or the stored settings admit nobody anyway
	case file.Invalid:
		s.Invalid, v.Faults = true, append(v.Faults, file.rare.faults...)
	default:
		s.Spec = s.Spec.Replacing(file.Spec)
	}
}

// restrictBy adds the restrictions of settings, which may be nil, to the complete route in v. It has their id, and so usually
// leads to the same program.
func (p *planner) restrictBy(settings *Route, v *Result) {
	if settings == nil || !settings.Restricted || v.Route == nil {
		return
	}
	guard := settings
	if !settings.Invalid {
		restrictions := settings.Spec.OnlyRestrictions()
		restrictions.Hosts, restrictions.Path, restrictions.Respond = v.Route.Spec.Hosts, "/{**rest}", new(spec.Respond)
		var own Result
		p.serve(&Route{ID: settings.ID, Key: settings.Key, Layer: settings.Layer, Spec: restrictions}, spec.Encode(restrictions), &own)
		guard = own.Route
	}
	v.Route = v.Route.WithRestrictionsOf(guard)
	v.Sum = digestOf("restricted %x %s", v.Sum, spec.Encode(settings.Spec))
}

// forAnnounced returns the settings s as they apply to an announced definition: only their restrictions, if it is outside their reach.
func (s *Route) forAnnounced(announced *spec.Route) *Route {
	if s.Spec.Within.Covers(announced.Hosts, announced.Path) {
		return s
	}
	limited := *s
	limited.Spec, limited.outOfReach = s.Spec.OnlyRestrictions(), true
	return &limited
}

// isWithin reports whether reach covers the hosts and paths of the service's route and of all its valid instances. f may be nil.
func (f *Service) isWithin(reach *spec.Reach) bool {
	if f == nil || reach == nil {
		return true
	}
	isOutside := func(m Member) bool { return m.Problem == "" && !reach.Covers(m.Spec.Hosts, m.Spec.Path) }
	return (f.route == nil || reach.Covers(f.route.Hosts, f.route.Path)) && !slices.ContainsFunc(f.Members, isOutside)
}

// applySettings gives the announced route r the settings s, and returns the faults for which the result can't be served.
func (p *planner) applySettings(r, s *Route) spec.Faults {
	s = s.forAnnounced(r.Spec)
	r.Spec, r.Restricted = s.Spec.AppliedTo(r.Spec), s.Restricted
	r.Rev, r.Serving, r.Problem = s.Rev, s.Serving, s.Problem
	r.rare.settings, r.rare.faults = s, s.parts().faults
	if s.Invalid {
		return s.parts().faults
	}
	if _, err := spec.DecodeStored(r.Key, spec.Encode(r.Spec)); err != nil { // for example, the path lacks their pathRemovePrefix
		return asFaults(r.Key, err)
	}
	return p.tokenFaults(r.Key, s.Layer, r.Spec) // the settings may name the provider of the token that the service requires
}

// Adjusted returns a route that the service with the id of v announces, with the settings of v if it has any. v may be nil.
func (v *Result) Adjusted(announced *spec.Route) *spec.Route {
	if v == nil || v.Settings == nil {
		return announced
	}
	return v.Settings.forAnnounced(announced).Spec.AppliedTo(announced)
}

// Waits reports whether v has only settings, because their service has no route. v may be nil.
func (v *Result) Waits() bool {
	return v != nil && v.Settings != nil && v.Route == nil && v.Disabled == nil
}

// HasSettings reports whether r is an announced route with an operator's settings.
func (r *Route) HasSettings() bool { return r.parts().settings != nil }

// AsAnnounced returns the fields of an announced route without the operator's settings.
func (r *Route) AsAnnounced() *spec.Route {
	if r.HasSettings() {
		return r.rare.service.route
	}
	return r.Spec
}

// Origin returns the layer that has chosen the route's files and addresses, which decides how far these are trusted.
func (r *Route) Origin() string {
	if s := r.parts().settings; s != nil {
		return s.Layer
	}
	return r.Layer
}

// followsPrefix reports whether r removes the prefix that its instances announce.
func (r *Route) followsPrefix() bool {
	return r.Layer == LayerAnnounced && (!r.HasSettings() || !r.rare.settings.Spec.SetsPrefix())
}

// isOnlyAnnounced reports whether a route is announced, and no operator's settings protect its path.
func (r *Route) isOnlyAnnounced() bool {
	s := r.parts().settings
	return r.Layer == LayerAnnounced && (!s.Protects() || s.outOfReach)
}

// KnowsService reports whether the service with this id has instances or a route, or has crashed.
func (p *Plan) KnowsService(id string) bool {
	f := p.serviceOf(id)
	return f != nil && (len(f.Members) > 0 || f.route != nil || f.Missed() != nil)
}

// WaitsFor returns the text that describes settings whose service has no route.
func WaitsFor(id string) string {
	return "these settings wait for a service that announces the id " + id
}
