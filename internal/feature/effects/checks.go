package effects

import (
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// checks is what a route demands of its clients, however that is spelled or inherited. Routes with the same demands share it.
type checks struct {
	rules   *spec.Route // only the fields that refuse a request
	clients *spec.Route // only clients
	private bool        // it is on no default listener
}

var noChecks = &checks{rules: new(spec.Route), clients: new(spec.Route)}

func (s *sampler) checksOf(r *plan.Route) *checks {
	if !r.Restricted && r.Tokens == nil {
		return noChecks
	}
	if r == s.lastRoute {
		return s.last
	}
	if last := s.lastRoute; last != nil {
		s.scratch = *r.Spec
		s.scratch.Hosts, s.scratch.Path = last.Spec.Hosts, last.Spec.Path
		if reflect.DeepEqual(&s.scratch, last.Spec) && reflect.DeepEqual(r.Tokens, last.Tokens) {
			s.lastRoute = r
			return s.last
		}
	}
	rules := noChecks.rules.WithRestrictionsOf(r.Spec)
	rules.RequireAuth, rules.Auth = false, nil
	if needsToken(r) {
		rules.Auth = &spec.RouteAuth{Provider: spec.Name(r.Tokens.Provider), Claims: r.Tokens.Claims, RequireProof: r.Tokens.RequireProof}
	}
	class := string(spec.Encode(rules))
	if s.classes[class] == nil {
		s.classes[class] = &checks{rules, &spec.Route{Clients: rules.Clients}, !rules.OnDefaultListener()}
		rules.Clients, rules.Listeners = nil, nil
		rules.ActiveFrom, rules.ActiveUntil = noChecks.rules.ActiveFrom, noChecks.rules.ActiveUntil
		rules.ForwardAuthorization, rules.PathPolicy = nil, nil
		rules.RequireTenant = nil // a client can name a tenant itself
	}
	s.last, s.lastRoute = s.classes[class], r
	return s.last
}

func needsToken(r *plan.Route) bool { return r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired }

// admitsMore reports whether c may admit a request that other refuses.
func (c *checks) admitsMore(other *checks) bool {
	return c != other && other != noChecks && !spec.AsStrict(c.rules, other.rules)
}

// reachesMore reports whether c is for clients who can't reach other.
func (c *checks) reachesMore(other *checks) bool {
	return (other.private && !c.private) || !spec.AsStrict(c.clients, other.clients)
}

// addsTo reports whether c keeps out strangers in a way that other doesn't. Neither is then the stricter one, as with a login
// for browsers and API keys for scripts.
func (c *checks) addsTo(other *checks) bool {
	rules := *c.rules
	rules.HTTPSOnly, rules.IPDenyList = false, nil
	return !spec.AsStrict(other.rules, &rules) || other.reachesMore(c)
}

// closes reports whether a route exists to refuse its requests. A 404 for all paths is only a default response.
func closes(r *plan.Route) bool {
	answer := r.Spec.Respond
	return answer != nil && (slices.Contains([]int{401, 403}, answer.Status) || (answer.Status == 404 && namesPaths(r)))
}

func namesPaths(r *plan.Route) bool {
	return r.Spec.PathRegex != "" || r.Spec.Path.Template().Literals() > 0
}

// hasContent reports whether a route answers with more than an error or a redirect.
func hasContent(r *plan.Route) bool {
	s := r.Spec
	return !r.Blocked && s.Redirect == nil && !s.OnlyRedirects() && (s.Respond == nil || s.Respond.Status < 300)
}

// isPublic reports whether an operator has said that a route is meant to be open.
func isPublic(r *plan.Route) bool { return r.Spec.AllowAnonymous && r.Layer != plan.LayerAnnounced }

// isNarrower reports whether r is for only a part of what guard is for. depth counts the named segments of a route's paths.
func isNarrower(r, guard *plan.Route, depth func(*plan.Route) int) bool {
	if depth(r) != depth(guard) {
		return depth(r) > depth(guard)
	}
	own, other := r.Spec, guard.Spec
	conditions := func(r *spec.Route) int { return len(r.Headers) + len(r.Query) + min(len(r.Clients), 1) }
	fewerPaths := !own.Path.Template().CatchAll() && (other.Path.Template().CatchAll() || own.PathRegex != other.PathRegex)
	fewerHosts := spec.Grant{Hosts: other.Hosts}.CoversHosts(own.Hosts...) && !spec.Grant{Hosts: own.Hosts}.CoversHosts(other.Hosts...)
	return fewerPaths || fewerHosts || !selectsAll(own.Methods, other.Methods) || conditions(own) > conditions(other)
}

func sentDepth(r *plan.Route) int { return ruleOf(r).Outline().Literals() }

func forwardedDepth(r *plan.Route) int {
	return sentDepth(r) - r.Spec.PathRemovePrefix.Template().Literals() + strings.Count(strings.TrimSuffix(string(r.Spec.PathPrefix), "/"), "/")
}

// kind is equal for routes that forward the same paths and methods after the same checks, on whichever host.
type kind struct {
	checks                     *checks
	paths, methods             string
	closes, content, generated bool
}

func (s *sampler) kindOf(r *plan.Route) kind {
	own := r.Spec
	paths := spec.Route{
		Path: own.Path, PathRegex: own.PathRegex, CaseInsensitive: own.CaseInsensitive, ExactPath: own.ExactPath,
		PathPrefix: own.PathPrefix, PathRemovePrefix: own.PathRemovePrefix, Rewrite: own.Rewrite,
	}
	return kind{s.checksOf(r), string(spec.Encode(&paths)), strings.Join(xslices.Strings(own.Methods), " "), closes(r), hasContent(r), own.ManagedBy != ""}
}

// undercuts reports whether r is plainly more open than guard, for a request that both match.
func (s *sampler) undercuts(r, guard *plan.Route) bool {
	own, wanted := s.checksOf(r), s.checksOf(guard)
	if closes(guard) && namesPaths(guard) {
		return !own.addsTo(wanted)
	}
	pair := [2]*checks{own, wanted}
	if _, known := s.undercut[pair]; !known {
		s.undercut[pair] = own.admitsMore(wanted) && !own.addsTo(wanted)
	}
	return s.undercut[pair]
}
