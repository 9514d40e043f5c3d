package analysis

import (
	"reflect"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// checks is what a route demands of its clients, however that is spelled or inherited. Routes with equal checks share one value,
// so pointers can be compared.
type checks struct{ accessrule.Set }

var noChecks = &checks{accessrule.None()}

// checksOf returns the checks of a route, and caches them.
func (s *sampler) checksOf(r *plan.Route) *checks {
	if !r.Restricted && r.Tokens == nil {
		return noChecks
	}
	if s.checked[r] == nil {
		s.checked[r], s.lastRoute = s.classOf(r), r
	}
	return s.checked[r]
}

// classOf returns the shared value for the checks of a route, which it creates if no earlier route had the same checks.
func (s *sampler) classOf(r *plan.Route) *checks {
	if last := s.lastRoute; last != nil {
		s.scratch = *r.Spec
		s.scratch.Hosts, s.scratch.Path = last.Spec.Hosts, last.Spec.Path
		if reflect.DeepEqual(&s.scratch, last.Spec) && reflect.DeepEqual(r.Tokens, last.Tokens) {
			return s.checked[last]
		}
	}
	rules := noChecks.Route.WithRestrictionsOf(r.Spec)
	rules.RequireAuth, rules.Auth = false, nil
	if r.NeedsToken() {
		rules.Auth = &spec.RouteAuth{Provider: spec.Name(r.Tokens.Provider), Claims: r.Tokens.Claims, RequireProof: r.Tokens.RequireProof}
	}
	class := string(spec.Encode(rules))
	if s.classes[class] == nil {
		s.classes[class] = &checks{accessrule.Set{Route: rules, Tokens: r.Tokens}}
	}
	return s.classes[class]
}

// loses reports whether c lacks one of the counted demands of other.
func (c *checks) loses(other *checks, counted accessrule.Loss) bool {
	return c != other && other != noChecks && accessrule.Lost(other.Set, c.Set, counted) != 0
}

// addsTo reports whether c has a check against strangers that other lacks, such as API keys beside a login. Then c doesn't count
// as more open than other, even if it lacks one of other's checks.
func (c *checks) addsTo(other *checks) bool { return other.loses(c, accessrule.ReviewOfAlternatives) }

// closes reports whether a route exists to refuse its requests. A 404 that is marked as public hides nothing.
func closes(r *plan.Route) bool {
	return accessrule.Closes(r.Spec) && !(isPublic(r) && r.Spec.Respond.Status == 404)
}

// hasContent reports whether a route answers with more than a redirect or a fixed response.
func hasContent(r *plan.Route) bool {
	return !r.Invalid && (!r.RespondsItself() || r.Spec.Static != nil)
}

// isPublic reports whether an operator has said that a route is meant to be open.
func isPublic(r *plan.Route) bool { return r.Spec.AllowAnonymous && r.Layer != plan.LayerAnnounced }

// isNarrower reports whether r is meant for only a part of the stricter route's requests, as /admin/login is beside /admin/{**rest}. depth
// counts the literal segments of a route's path, and is sentDepth or forwardedDepth.
func isNarrower(r, stricter *plan.Route, depth func(*plan.Route) int) bool {
	if depth(r) != depth(stricter) {
		return depth(r) > depth(stricter)
	}
	own, other := r.Spec, stricter.Spec
	conditions := func(r *spec.Route) int { return len(r.Headers) + len(r.Query) + min(len(r.Clients), 1) }
	fewerPaths := !own.Path.Template().CatchAll() && (other.Path.Template().CatchAll() || own.PathRegex != other.PathRegex)
	fewerHosts := spec.Grant{Hosts: other.Hosts}.CoversHosts(own.Hosts...) && !spec.Grant{Hosts: own.Hosts}.CoversHosts(other.Hosts...)
	return fewerPaths || fewerHosts || !selectsAll(own.Methods, other.Methods) || conditions(own) > conditions(other)
}

// sentDepth returns the number of literal segments in a route's path, as clients send it.
func sentDepth(r *plan.Route) int { return ruleOf(r).Outline().Literals() }

// forwardedDepth returns the number of literal segments in a route's path, as the backend receives it.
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

// undercuts reports whether r is plainly more open than the stricter route, for a request that both match.
func (s *sampler) undercuts(r, stricter *plan.Route) bool {
	own, wanted := s.checksOf(r), s.checksOf(stricter)
	if closes(stricter) && stricter.Spec.NamesPaths() {
		return !own.addsTo(wanted)
	}
	pair := [2]*checks{own, wanted}
	if _, known := s.undercut[pair]; !known {
		s.charge(1)
		s.undercut[pair] = own.loses(wanted, accessrule.ReviewOfRoutes) && !own.addsTo(wanted)
	}
	return s.undercut[pair]
}
