package plan

import (
	"slices"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file handles standbys. The instances of a service may announce different definitions (hosts, path, prefix and access rules),
// and an election picks one: the winner. For example, during a deploy the old instances announce /shop/{**rest}, and the new ones
// add requireAuth. The instances that lose are standbys. They get a request only while no elected instance is usable, and only if
// the request also meets their definition, here by having a token. For the requests that only their definition matches, see side_routes.go.

// maxStandbys limits the standbys of a service. A deploy has one.
const maxStandbys = 8

// Standby is a group of instances with the same definition, which has lost the election. While the winner has no usable instance,
// they serve the requests that both definitions match. It is immutable.
type Standby struct {
	Side      *Side           // set if their definition has a side route
	Endpoints *endpoints.List // nil if they accept all requests
	onlySide  bool            // they get no requests but those of the side route

	leader    *Instance        // the first instance, which represents the group
	route     *spec.Route      // the route that they announce
	matcher   *routing.Trie    // contains only that route
	endpoints *endpoints.Table // made from Endpoints
	samePath  bool             // they announce the same path as the winner
	tokens    *jwtauth.Rule    // nil if they require no token

	extraSegments int    // how many more segments the winner's pathRemovePrefix has; negative if it has fewer
	extraPrefix   string // the part of the standby's pathRemovePrefix beyond the winner's
}

// mayReplace reports whether an instance that disagrees with the winner can be a standby. Their paths must overlap, and an instance
// on a read-only node can stand in only for another such instance.
func (i *Instance) mayReplace(winner *Instance) bool {
	return !i.isLessTrusted(winner) && i.Spec.Path.Template().Overlaps(winner.Spec.Path.Template())
}

func (i *Instance) isLessTrusted(other *Instance) bool { return i.readOnly() && !other.readOnly() }

// addStandby makes the member m a standby destination and appends note to m.Why, unless the service has too many standbys.
func (f *Service) addStandby(m *Member, winner *Instance, note string) {
	d := m.destination()
	d.Version = m.Spec.Version
	d.Standby, d.Priority = f.standbyFor(m.Instance, winner), 1
	if d.Standby != nil {
		f.standbyMembers = append(f.standbyMembers, d)
		m.Why += note
	}
}

// standbyFor returns the Standby with the definition and endpoints of i, and creates it if necessary. It returns nil if that would
// exceed maxStandbys.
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
	s.extraSegments = segmentsOf(winner.Spec.PathRemovePrefix) - segmentsOf(i.Spec.PathRemovePrefix)
	s.extraPrefix = string(extraPrefix(i.Spec.PathRemovePrefix, winner.Spec.PathRemovePrefix))
	edit := s.matcher.Edit()
	edit.Insert(routing.NewRule(f.ID, s.route, nil))
	s.matcher = edit.Done()
	if s.Endpoints = f.EndpointsOf(i); s.Endpoints != nil {
		s.endpoints = endpoints.NewTable([]*endpoints.List{s.Endpoints})
	}
	if requiresToken(s.route) {
		s.tokens = &jwtauth.Rule{Mode: spec.ModeRequired, Claims: i.Spec.Claims}
	}
	f.standbys = append(f.standbys, s)
	return s
}

// requiresToken reports whether an announced route requires a token.
func requiresToken(r *spec.Route) bool { return r.RequireAuth || r.Auth != nil }

// Matches reports whether the standby may stand in for the elected instances, and its definition has the host and the path of a request.
func (s *Standby) Matches(q *routing.Request) bool {
	return !s.onlySide && s.matcher.Match(q).Rule != nil
}

// IsCoveredBy reports whether a route checks the tokens that the standby requires.
func (s *Standby) IsCoveredBy(r *Route) bool {
	return s.tokens == nil || r.meets(&Cluster{claims: s.tokens.Claims})
}

// WithStandby returns a copy of the announced route r for the requests that the standby s matches. The copy removes the standby's
// prefix, and requires the tokens of both. r may itself be such a copy for another standby. It returns r if the standby needs a
// token, but there is no default provider to check it.
func (p *Plan) WithStandby(r *Route, s *Standby) *Route {
	both, rare := *r, r.parts()
	rare.standbys = append(slices.Clip(rare.standbys), s)
	both.rare = &rare
	if s.HasOwnPrefix() && r.followsPrefix() {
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

// Accepts reports whether the standby may receive a request with this method and target. The request has passed the checks of the
// route r, and of passed, which is the winner's endpoint for it. These checks must include all that the standby's endpoint requires.
// r and passed may be nil.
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

// serves reports whether the standby may get requests of the route r: they have the path that the standby expects, and r has checked
// the tokens that it requires. r may be nil.
func (s *Standby) serves(r *Route) bool {
	switch {
	case r == nil || !s.IsCoveredBy(r):
		return false
	case r.side() != nil:
		return r.side().leader.shape == s.leader.shape
	case s.onlySide:
		return false
	case r.followsPrefix(), r.Layer == LayerAnnounced && !s.HasOwnPrefix():
		return slices.ContainsFunc(r.parts().standbys, s.hasShapeOf) || s.appearedFor(r)
	case s.HasOwnPrefix(): // a configured route keeps its prefix, so that must be the standby's
		onlyRemoves := r.Spec.PathPrefix == "" && r.Spec.Rewrite == nil
		isCopy := r.Spec.Path.Template().Shape() == s.route.Path.Template().Shape() && s.HasPrefixOf(r) && onlyRemoves
		isDirect := r.Cluster != nil && r.Cluster.Named && r.Cluster.ID == string(s.route.Cluster) // and not through a split or a mirror
		return s.samePath && isCopy && isDirect
	default: // a configured route has its own hosts, so only the announced paths must agree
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

// appearedFor reports whether the standby has appeared after the announced route r was built, and has the same hosts, path and
// prefix as r. A request of r that is still waiting may then go to the standby.
func (s *Standby) appearedFor(r *Route) bool {
	isNew := s.route.Cluster == r.Spec.Cluster && !slices.ContainsFunc(r.parts().service.standbys, s.hasShapeOf)
	return isNew && s.HasPrefixOf(r) && matchesAsMuch(s.route, r.Spec)
}
