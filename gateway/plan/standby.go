package plan

import (
	"slices"

	"grapevine/gateway/endpoints"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/tokens"
	"grapevine/internal/feature/demand"
)

// maxStandbys limits the standbys of a service. A deploy has one.
const maxStandbys = 8

// Standby is a group of instances whose definition has lost the election. While the winner has no usable instance, they serve the
// requests that both definitions match. It is immutable.
type Standby struct {
	leader    *Instance
	route     *spec.Route
	matcher   *routing.Trie
	endpoints *endpoints.Table // nil if they accept all requests
	samePath  bool             // as the winner's
	tokens    *tokens.Rule     // nil if they require none
}

// standbyFor returns the standby of an instance that disagrees with the winner, or nil if it can't replace the winner.
func (f *Fleet) standbyFor(i, winner *Instance) *Standby {
	removed := func(i *Instance) int { return len(i.Spec.PathRemovePrefix.Template().Segments) }
	sharesRequests := removed(i) == removed(winner) && i.Spec.Path.Template().Overlaps(winner.Spec.Path.Template())
	if !sharesRequests || (i.readOnly() && !winner.readOnly()) {
		return nil
	}
	for _, s := range f.standbys {
		if s.leader.shape == i.shape && s.leader.Spec.EndpointsDigest == i.Spec.EndpointsDigest {
			return s
		}
	}
	if len(f.standbys) == maxStandbys {
		return nil
	}
	s := &Standby{leader: i, route: i.route(), samePath: i.Spec.Path.Template().Shape() == winner.Spec.Path.Template().Shape()}
	edit := s.matcher.Edit()
	edit.Insert(routing.NewRule(f.ID, s.route, nil))
	s.matcher = edit.Done()
	if list := f.EndpointsOf(i); list != nil {
		s.endpoints = endpoints.NewTable([]*endpoints.List{list})
	}
	if requiresToken(s.route) {
		s.tokens = &tokens.Rule{Mode: spec.ModeRequired, Claims: i.Spec.Claims}
	}
	f.standbys = append(f.standbys, s)
	return s
}

// requiresToken takes an announced route.
func requiresToken(r *spec.Route) bool { return r.RequireAuth || r.Auth != nil }

// Matches reports whether the standby's definition has the host and the path of a request.
func (s *Standby) Matches(q *routing.Request) bool { return s.matcher.Match(q).Rule != nil }

// IsCoveredBy reports whether a route checks the tokens that the standby requires.
func (s *Standby) IsCoveredBy(r *Route) bool {
	return s.tokens == nil || r.meets(&Cluster{claims: s.tokens.Claims})
}

// WithStandby returns an announced route as it serves the requests that a standby Matches: with the access rules of both.
// r may be the result for another standby. Without a provider of tokens, it returns r.
func (p *Plan) WithStandby(r *Route, s *Standby) *Route {
	both, rare := *r, r.parts()
	rare.standbys = append(slices.Clip(rare.standbys), s)
	both.rare = &rare
	if s.IsCoveredBy(r) {
		return &both
	}
	if p.Settings.Auth == nil || p.Settings.Auth.Default() == "" {
		return r
	}
	own := *s.tokens
	own.Provider = string(p.Settings.Auth.Default())
	both.Tokens = bothRules(&own, r.Tokens)
	both.defaultTokens = false
	return &both
}

// Accepts reports whether the standby may receive a forwarded request that has passed the checks of a route and of the winner's
// endpoint. Both may be nil.
func (s *Standby) Accepts(r *Route, passed *endpoints.Endpoint, method string, target []byte) bool {
	if r == nil || !s.IsCoveredBy(r) || !s.isFor(r) {
		return false
	}
	if s.endpoints == nil {
		return true
	}
	own, _, err := s.endpoints.Match(method, target)
	if own == nil || err != nil {
		return false
	}
	if !own.NeedsToken() || r.OverridesEndpoints() {
		return true
	}
	var checked tokens.Rule
	if r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired {
		checked = *r.Tokens
	}
	if passed != nil && passed.NeedsToken() {
		checked.Mode, checked.Claims = spec.ModeRequired, slices.Concat(checked.Claims, passed.Claims)
	}
	return checked.Mode == spec.ModeRequired && demand.HasClaims(checked.Claims, own.Claims)
}

func (s *Standby) isFor(r *Route) bool {
	if r.Layer != LayerAnnounced { // it ignores the hosts of both definitions
		return s.samePath
	}
	return slices.ContainsFunc(r.parts().standbys, func(matched *Standby) bool { return matched.leader.shape == s.leader.shape })
}

// Standbys returns those of the cluster's instances. c may be nil.
func (c *Cluster) Standbys() []*Standby {
	if c == nil || c.fleet == nil {
		return nil
	}
	return c.fleet.standbys
}
