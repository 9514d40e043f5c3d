package effects

import (
	"slices"
	"strings"

	"grapevine/gateway/action"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/requirement"
)

// demands is what a request must prove to its route and to its enforced requirements together.
type demands struct {
	others spec.Route // the checks that no requirement can replace
	claims []spec.Claim
	proof  bool // of DPoP
	// It must match an element of each of these lists.
	networks [][]spec.CIDR
	ways     [][]spec.Authenticator

	required bool              // a requirement selects it
	closed   bool              // it is refused whatever it proves
	unmet    *requirement.Rule // a requirement that its route can't meet
}

// ownDemands returns those of a route without its requirements.
func (s *sampler) ownDemands(r *plan.Route) *demands {
	d := &demands{others: *s.checksOf(r).rules, closed: closes(r)}
	d.others.Auth, d.others.IPAllowList = nil, nil
	if needsToken(r) {
		d.needToken(r, r.Tokens.Claims)
		d.proof = r.Tokens.RequireProof
	}
	if r.Spec.IPAllowList != nil {
		d.networks = append(d.networks, r.Spec.IPAllowList)
	}
	if c := r.Spec.Credentials; c != nil && c.Users == "" {
		d.ways = append(d.ways, []spec.Authenticator{"consumer:*"})
	}
	if auth := r.Spec.ForwardAuth; auth != nil {
		service := string(auth.URL) + string(auth.Cluster) + string(auth.Path)
		d.ways = append(d.ways, []spec.Authenticator{spec.Authenticator("forwardAuth:" + service)})
	}
	return d
}

func (d *demands) needToken(r *plan.Route, claims []spec.Claim) {
	d.claims = append(d.claims, claims...)
	d.ways = append(d.ways, []spec.Authenticator{spec.Authenticator("provider:" + r.Tokens.Provider)})
}

func (d *demands) add(p *plan.Plan, r *plan.Route, rule *requirement.Rule) {
	d.required = true
	if rule.NeverMetBy(requirement.NewRoute(p.Settings, r)) != "" {
		d.closed, d.unmet = true, rule
		return
	}
	if rule.IPAllowList != nil {
		d.networks = append(d.networks, rule.IPAllowList)
	}
	if rule.AuthenticatedBy != nil {
		d.ways = append(d.ways, rule.AuthenticatedBy)
	}
	isOther := func(way spec.Authenticator) bool { return !strings.HasPrefix(string(way), "provider:") }
	d.proof = d.proof || rule.RequireProof
	if rule.RequireProof || rule.Claims != nil || (rule.AuthenticatedBy != nil && !slices.ContainsFunc(rule.AuthenticatedBy, isOther)) {
		d.needToken(r, rule.Claims)
	}
}

// lessThan reports whether d may admit a request that other refuses.
func (d *demands) lessThan(other *demands) bool {
	if d.closed || other.closed {
		return !d.closed
	}
	isWithin := func(own, wanted []spec.CIDR) bool {
		return spec.AsStrict(&spec.Requirement{IPAllowList: own}, &spec.Requirement{IPAllowList: wanted})
	}
	isAmong := func(own, wanted []spec.Authenticator) bool { return selectsAll(wanted, own) }
	return !impliesAll(d.ways, other.ways, isAmong) || !impliesAll(d.claims, other.claims, impliesClaim) ||
		!impliesAll(d.networks, other.networks, isWithin) || !spec.AsStrict(&d.others, &other.others) || (other.proof && !d.proof)
}

func impliesAll[T any](own, wanted []T, implies func(own, wanted T) bool) bool {
	for _, w := range wanted {
		if !slices.ContainsFunc(own, func(o T) bool { return implies(o, w) }) {
			return false
		}
	}
	return true
}

func impliesClaim(own, wanted spec.Claim) bool {
	values := func(c spec.Claim) []string {
		if c.Value != "" {
			return []string{c.Value}
		}
		return c.AllowedValues
	}
	admitsFalse := values(wanted) == nil && slices.Contains(values(own), "false") // see tokens.Meets
	return own.Type == wanted.Type && selectsAll(values(wanted), values(own)) && !admitsFalse
}

// side is the state before or after a change.
type side struct {
	plan         *plan.Plan
	trie         *routing.Trie
	requirements *requirement.Set
}

func (c *Change) before() side { return side{c.Before, c.RoutesBefore.Served, c.RequirementsBefore} }

func (c *Change) after() side { return side{c.After, c.RoutesAfter.Served, c.Requirements} }

func (in side) enforcedOn(r *plan.Route) []requirement.Relation {
	return slices.DeleteFunc(in.requirements.Of(r), func(related requirement.Relation) bool { return !related.Enforced() })
}

// demandsOn returns the demands on a request that r checks. Of a split, it returns those of the cluster that demands least.
func (s *sampler) demandsOn(in side, r *plan.Route, q *routing.Request) (least *demands) {
	serving := routeOf(in.trie.Match(q).Rule)
	target, _ := action.NewTarget(serving.Spec).Apply(q.Path, nil)
	clusters := serving.Forwards()
	if clusters == nil {
		clusters = []*plan.Cluster{nil}
	}
	required := true
	for _, cluster := range clusters {
		d := s.ownDemands(r)
		delivery := requirement.Delivery{Clusters: in.requirements.ProtectedAs(cluster), Target: target}
		in.requirements.Select(&exchange.Exchange{AskedHost: q.Host, Asked: q.Path}, delivery, func(rule *requirement.Rule) {
			if rule.Enforced() {
				d.add(in.plan, r, rule)
				d.closed = d.closed || (rule.Listeners != nil && !slices.Contains(rule.Listeners, q.Listener))
			}
		})
		required = required && d.required
		if least == nil || d.lessThan(least) {
			least = d
		}
	}
	least.required = required
	return least
}

// commonDemands returns the demands on all requests of a route. uniform is false if some requests have further ones.
func (s *sampler) commonDemands(in side, r *plan.Route) (d *demands, uniform bool) {
	d, uniform = s.ownDemands(r), true
	for _, related := range in.enforcedOn(r) {
		all := related.All && (r.Split == nil || related.Clusters == nil)
		if all {
			d.add(in.plan, r, related.Rule)
		}
		uniform = uniform && all && selectsAll(related.Listeners, r.Spec.ServedOn())
	}
	return d, uniform
}

// keepsDemands reports whether all requests of to must prove what the route from has demanded itself.
func (s *sampler) keepsDemands(from, to *plan.Route) bool {
	is, _ := s.commonDemands(s.after(), to)
	if is.unmet != nil { // a refusal by mistake replaces no check
		is = s.ownDemands(to)
	}
	losesTenant := s.Before.NeedsTenant(from.Spec) && !s.After.NeedsTenant(to.Spec)
	return !losesTenant && !is.lessThan(s.ownDemands(from))
}
