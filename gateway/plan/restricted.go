package plan

import (
	"fmt"
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/tokens"
)

// validateReplacedRoute validates the file's route that an announced route replaces, because its restrictions and quotas still apply.
// static may be nil.
func (p *planner) validateReplacedRoute(key string, static *spec.Route, v *Verdict) {
	if static == nil {
		return
	}
	v.Replaced = &Route{ID: IDOf(key), Key: key, Layer: LayerStatic, Spec: WithRestrictingSteps(p.Steps, static)}
	restricts := v.Replaced.Spec.RestrictsAccess()
	if !restricts && policiesOf(v.Replaced) == nil {
		return
	}
	var own Verdict
	p.validateStaticRoute(key, static, &own)
	if own.Route == nil { // it is disabled
		return
	}
	v.Replaced = own.Route
	own.Route.Restricted = restricts
	v.Sum = digestOf("replaced %x %x", v.Sum, own.Sum)
}

// WithRestrictionsOf returns an announced route as it serves the requests that it takes from a restricted route.
func (r *Route) WithRestrictionsOf(guard *Route) *Route {
	merged := *r
	switch {
	case r.Blocked:
		return r
	case guard.Blocked:
		merged.Blocked = true
		merged.Cluster = nil
		merged.Problem = fmt.Sprintf("it needs the access restrictions of route %q, which is invalid: %s", guard.ID, guard.Problem)
		return &merged
	}
	merged.Spec = r.Spec.WithRestrictionsOf(guard.Spec)
	merged.Auth = guard.Auth
	merged.Steps = guard.Steps
	merged.Spec.CORS = guard.Spec.CORS // preflights have no credentials, so the service would never see them
	if guard.Spec.RejectsAll() {
		merged.Spec.Respond = guard.Spec.Respond
	}
	own := r.Tokens
	if own != nil && r.defaultTokens && checksCallers(guard.Spec) {
		own = nil
		if r.Cluster.hasProtectedEndpoints() {
			own = &tokens.Rule{Provider: r.Tokens.Provider, Mode: spec.ModeOptional}
		}
	}
	merged.Tokens = bothRules(own, guard.Tokens)
	return &merged
}

// bothRules returns the rule that requires all that an announced route and its guard require. Either may be nil. The
// provider is the guard's, because an announcement can't name one.
func bothRules(own, guard *tokens.Rule) *tokens.Rule {
	switch {
	case own == nil:
		return guard
	case guard == nil || guard.Mode == spec.ModeObserve:
		return own
	}
	both := &tokens.Rule{Provider: guard.Provider, Mode: guard.Mode, Claims: slices.Concat(guard.Claims, own.Claims)}
	both.RequireProof = own.RequireProof || guard.RequireProof
	if strictness(own) > strictness(guard) {
		both.Mode = own.Mode
	}
	return both
}

// inheritsRestrictions reports whether r is an announced route that may take requests of a restricted one.
func (p *Plan) inheritsRestrictions(r *Route) bool {
	if r.Layer != LayerAnnounced {
		return false
	}
	own := routing.NewRule(r.ID, r.Spec, nil)
	for _, v := range p.Verdicts.Under(RoutePrefix) {
		guard := v.configuredRoute()
		if guard != nil && guard.Restricted && (guard.ID == r.ID || slices.ContainsFunc(guard.Rules(nil), own.Opens)) {
			return true
		}
	}
	return false
}
