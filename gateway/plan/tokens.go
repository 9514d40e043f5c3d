package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file decides which bearer tokens each route accepts. A token rule has a provider, the claims that a token must have, and a
// mode: off, observe, optional or required. The rule comes from the first of these that says something:
//
//   - the route's fields requireAuth, allowAnonymous and auth;
//   - the instances of the route's clusters, if they announce that they require a token;
//   - the mode of the default provider in gateway/config/auth, unless the route has credentials or forwardAuth, or is for ACME.

// tokenSettings returns the token rule that the route's fields define. set is false if they define none. An announced route can
// require a token, but its allowAnonymous defines no rule, because a service can't decide that it needs no token.
func (r *Route) tokenSettings() (rule jwtauth.Rule, set bool) {
	auth := r.Spec.Auth
	if auth != nil {
		rule = jwtauth.Rule{Provider: string(auth.Provider), Mode: auth.Mode, Claims: auth.Claims, RequireProof: auth.RequireProof}
	}
	switch {
	case r.Spec.AllowAnonymous && r.Origin() == LayerAnnounced:
		return rule, false
	case r.Spec.AllowAnonymous && auth == nil:
		rule.Mode = spec.ModeOff
	case r.Spec.AllowAnonymous && rule.Mode == "":
		rule.Mode = spec.ModeOptional
	case !r.Spec.RequireAuth && auth == nil:
		return rule, false
	case rule.Mode == "":
		rule.Mode = spec.ModeRequired
	}
	return rule, true
}

const noSuchProvider = "no such provider in gateway/config/auth"

// tokenFaults returns a fault if a route needs a provider that doesn't exist.
func (p *planner) tokenFaults(key, layer string, r *spec.Route) spec.Faults {
	rule, set := (&Route{Layer: layer, Spec: r}).tokenSettings()
	if !set || rule.Mode == spec.ModeOff {
		return nil
	}
	name, problem := p.provider(rule.Provider)
	if problem == "" && r.Auth != nil && r.Auth.ResourceMetadata && p.Settings.Auth.Providers[spec.Name(name)].Authority == "" {
		problem = "resourceMetadata needs a provider with an authority"
	}
	if problem == "" && rule.RequireProof && !p.Settings.Auth.Providers[spec.Name(name)].DPoP {
		problem = "requireProof needs a provider with dpop: true"
	}
	if problem == "" {
		return nil
	}
	f := spec.Fault{Key: key, Field: "requireAuth", Problem: problem}
	if problem == noSuchProvider {
		names := xslices.Strings(slices.Sorted(maps.Keys(p.Settings.Auth.Providers)))
		f.Brief = problem
		f.Problem += "; existing: " + strings.Join(names, ", ")
	}
	switch {
	case rule.Provider != "":
		f.Field, f.Value = "auth.provider", rule.Provider
	case r.Auth != nil:
		f.Field = "auth"
	}
	return spec.Faults{f}
}

// provider returns the name of the provider that a route uses, and "" as the problem. If there is no such provider, it returns ""
// and the problem. name is the route's auth.provider; "" selects the default provider.
func (p *planner) provider(name string) (string, string) {
	auth := p.Settings.Auth
	switch {
	case auth == nil && p.resultEdit.Get(authKey) != nil:
		return "", "needs a provider of tokens, but gateway/config/auth is not valid"
	case auth == nil || len(auth.Providers) == 0:
		return "", "needs a provider of tokens: set providers in gateway/config/auth"
	case name == "" && auth.Default() == "":
		return "", fmt.Sprintf("needs auth.provider, because gateway/config/auth has several providers and none is called %s", spec.MainProvider)
	case name == "":
		return string(auth.Default()), ""
	case auth.Providers[spec.Name(name)] == nil:
		return "", noSuchProvider
	}
	return name, ""
}

// setTokens sets r.Tokens by the precedence at the top of this file. clusters are the clusters to which r forwards. It returns why
// the route can't be served, or "".
func (p *planner) setTokens(r *Route, clusters ...*Cluster) (problem string) {
	rule, set := r.tokenSettings()
	if !set {
		rule = r.requiredBy(clusters)
	}
	usesDefault := !set && rule.Mode == spec.ModeOff && !checksCallers(r.Spec) && !r.servesChallenges()
	if usesDefault {
		if p.Settings.authUnclear {
			return "it may need a token, but gateway/config/auth is not valid"
		}
		rule.Mode = p.Settings.tokenMode()
		r.defaultTokens = true
	}
	if rule.Mode == spec.ModeOff {
		return ""
	}
	rule.Provider, problem = p.provider(rule.Provider)
	r.Tokens = new(rule)
	return problem
}

// requiredBy returns the rule that the instances of the route's clusters announce, without a provider.
func (r *Route) requiredBy(clusters []*Cluster) jwtauth.Rule {
	rule := jwtauth.Rule{Mode: spec.ModeOff}
	for _, c := range clusters {
		if c.guarded && c.SideOf(r) == nil {
			rule.Mode = spec.ModeRequired
			rule.Claims = append(rule.Claims, c.claims...)
		}
	}
	return rule
}

// checksCallers reports whether a route identifies callers without tokens. The provider's mode doesn't apply to it.
func checksCallers(r *spec.Route) bool { return r.Credentials != nil || r.ForwardAuth != nil }

// tokensAsStrict reports whether the route r checks tokens from the same provider as other, another version of it, and in a mode
// that is at least as strict. Their fields alone don't show that, because both may rely on defaults in gateway/config/auth.
func (p *planner) tokensAsStrict(r, other *spec.Route) bool {
	served, wanted := &Route{Layer: LayerOperator, Spec: r}, &Route{Layer: LayerOperator, Spec: other}
	p.setTokens(served)
	p.setTokens(wanted)
	if wanted.Tokens == nil || wanted.Tokens.Mode == spec.ModeObserve {
		return true
	}
	return served.Tokens != nil && served.Tokens.Provider == wanted.Tokens.Provider && strictness(served.Tokens) >= strictness(wanted.Tokens)
}

// strictness returns a number that is higher for a stricter mode of the rule.
func strictness(rule *jwtauth.Rule) int {
	return slices.Index([]string{spec.ModeObserve, spec.ModeOptional, spec.ModeRequired}, rule.Mode)
}

// tokenMode returns the mode for routes without their own setting.
func (s *Settings) tokenMode() string {
	if s.Auth != nil {
		if provider := s.Auth.Providers[s.Auth.Default()]; provider != nil && provider.Mode != "" {
			return provider.Mode
		}
	}
	return spec.ModeOff
}

// sameTokens reports whether routes accept the same tokens with both settings.
func (s *Settings) sameTokens(other *Settings) bool {
	return s.Auth == other.Auth && s.authUnclear == other.authUnclear
}

// allRoutes returns the keys of all routes.
func (p *planner) allRoutes() (keys []string) {
	for key := range p.resultEdit.Under(RoutePrefix) {
		keys = append(keys, key)
	}
	return keys
}

// mayRequireTokens reports whether an invalid gateway/config/auth may have been meant to require a token on all routes. section is
// the part of it that could be decoded.
func mayRequireTokens(section any, faults spec.Faults) bool {
	auth, ok := section.(*spec.Auth)
	if !ok || auth == nil {
		return true
	}
	name := auth.Default()
	provider := auth.Providers[name]
	return provider == nil || provider.Mode == spec.ModeRequired || mentions(faults, "providers."+string(name)+".mode")
}

// meets reports whether a route requires the tokens that the instances of a cluster demand. The operator's own setting
// for the route has precedence over the instances.
func (r *Route) meets(c *Cluster) bool {
	if _, set := r.tokenSettings(); set && r.Layer != LayerAnnounced {
		return true
	}
	return r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired && accessrule.HasClaims(r.Tokens.Claims, c.claims)
}
