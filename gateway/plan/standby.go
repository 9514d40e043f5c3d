package plan

import (
	"slices"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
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
	tokens    *jwtauth.Rule    // nil if they require none

	kept        int    // segments that only the winner removes; negative if the standby removes more
	extraPrefix string // what only the standby removes
}

// mayReplace reports whether an instance that disagrees with the winner can be a standby.
func (i *Instance) mayReplace(winner *Instance) bool {
	lessTrusted := i.readOnly() && !winner.readOnly()
	return !lessTrusted && i.Spec.Path.Template().Overlaps(winner.Spec.Path.Template())
}

func (f *Service) addStandby(m *Member, winner *Instance, note string) {
	d := m.destination()
	d.Version = m.Spec.Version
	d.Standby, d.Priority = f.standbyFor(m.Instance, winner), 1
	if d.Standby != nil {
		f.standbyMembers = append(f.standbyMembers, d)
		m.Why += note
	}
}

// standbyFor returns the standby of an instance, or nil if there are too many.
func (f *Service) standbyFor(i, winner *Instance) *Standby {
	for _, s := range f.standbys {
		if s.leader.shape == i.shape && s.leader.Spec.EndpointsDigest == i.Spec.EndpointsDigest {
			return s
		}
	}
	if len(f.standbys) == maxStandbys {
		return nil
	}
	s := &Standby{leader: i, route: i.route(), samePath: i.Spec.Path.Template().Shape() == winner.Spec.Path.Template().Shape()}
	s.kept = segmentsOf(winner.Spec.PathRemovePrefix) - segmentsOf(i.Spec.PathRemovePrefix)
	s.extraPrefix = string(extraPrefix(i.Spec.PathRemovePrefix, winner.Spec.PathRemovePrefix))
	edit := s.matcher.Edit()
	edit.Insert(routing.NewRule(f.ID, s.route, nil))
	s.matcher = edit.Done()
	if list := f.EndpointsOf(i); list != nil {
		s.endpoints = endpoints.NewTable([]*endpoints.List{list})
	}
	if requiresToken(s.route) {
		s.tokens = &jwtauth.Rule{Mode: spec.ModeRequired, Claims: i.Spec.Claims}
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

// WithStandby returns an announced route as it serves the requests that a standby Matches: with its prefix, and the access
// rules of both. r may be the result for another standby. Without a provider of tokens, it returns r.
func (p *Plan) WithStandby(r *Route, s *Standby) *Route {
	both, rare := *r, r.parts()
	rare.standbys = append(slices.Clip(rare.standbys), s)
	both.rare = &rare
	if s.HasOwnPrefix() {
		both.Spec = new(*r.Spec)
		both.Spec.PathRemovePrefix = s.route.PathRemovePrefix
	}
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
	if !s.serves(r) {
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
	var checked jwtauth.Rule
	if r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired {
		checked = *r.Tokens
	}
	if passed != nil && passed.NeedsToken() {
		checked.Mode, checked.Claims = spec.ModeRequired, slices.Concat(checked.Claims, passed.Claims)
	}
	return checked.Mode == spec.ModeRequired && accessrule.HasClaims(checked.Claims, own.Claims)
}

// serves reports whether the requests of a route, which may be nil, are meant for the standby and have its tokens.
func (s *Standby) serves(r *Route) bool {
	switch {
	case r == nil || !s.IsCoveredBy(r):
		return false
	case r.Layer == LayerAnnounced:
		return slices.ContainsFunc(r.parts().standbys, s.hasShapeOf) || s.inherits(r)
	case s.HasOwnPrefix(): // a configured route keeps its prefix, so that must be the standby's
		onlyRemoves := r.Spec.PathPrefix == "" && r.Spec.Rewrite == nil
		isCopy := r.Spec.Path.Template().Shape() == s.route.Path.Template().Shape() && s.HasPrefixOf(r) && onlyRemoves
		isDirect := r.Cluster != nil && r.Cluster.Named && r.Cluster.ID == string(s.route.Cluster) // and not through a split or a mirror
		return s.samePath && isCopy && isDirect
	default: // it ignores the hosts of both definitions
		return s.samePath
	}
}

func (s *Standby) hasShapeOf(other *Standby) bool { return s.leader.shape == other.leader.shape }

// Standbys returns the standbys of the cluster's instances. c may be nil.
func (c *Cluster) Standbys() []*Standby {
	if c == nil || c.service == nil {
		return nil
	}
	return c.service.standbys
}

// inherits reports whether the standby has arisen while a request of the announced route r was waiting, and has the same hosts, path and prefix.
func (s *Standby) inherits(r *Route) bool {
	isNew := s.route.Cluster == r.Spec.Cluster && !slices.ContainsFunc(r.parts().service.standbys, s.hasShapeOf)
	return isNew && s.HasPrefixOf(r) && matchesAsMuch(s.route, r.Spec)
}
