package plan

import (
	"bytes"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/base/xslices"
)

// A request loses its prefix before a destination is chosen, so it can't move between instances that remove different prefixes.
// Such an instance is therefore a standby only while the announcements themselves say that no elected instance can serve.

const otherPrefixNote = "; it is a standby, and gets requests whenever all elected instances have weight 0 or report that they are unhealthy"

func segmentsOf(prefix spec.Path) int { return len(prefix.Template().Segments) }

func removeSamePrefix(a, b *spec.Route) bool {
	return segmentsOf(a.PathRemovePrefix) == segmentsOf(b.PathRemovePrefix)
}

// extraPrefix returns the segments that prefix has beyond the length of other.
func extraPrefix(prefix, other spec.Path) []byte {
	return httpsyntax.CutSegments([]byte(prefix), segmentsOf(other))
}

// canRestore reports whether the target for one prefix follows from that for another. The value of a removed parameter is lost.
func canRestore(from, to spec.Path) bool { return !bytes.ContainsRune(extraPrefix(from, to), '{') }

func (d Destination) declines() bool { return d.Weight == 0 || d.Status == StatusUnhealthy }

// electedCanServe reports whether an elected instance asks for new requests.
func (f *Service) electedCanServe() bool {
	return slices.ContainsFunc(f.destinations, func(d Destination) bool { return !d.declines() && d.Status != StatusDraining })
}

// addPrefixStandbys takes the members that may replace the winner, but remove another prefix.
func (f *Service) addPrefixStandbys(members []*Member, winner *Instance) {
	needed := !f.electedCanServe()
	for _, m := range members {
		switch {
		case m.destination().declines():
		case !canRestore(m.Spec.PathRemovePrefix, winner.Spec.PathRemovePrefix):
		case needed:
			f.addStandby(m, winner, otherPrefixNote)
		default:
			m.Why += otherPrefixNote
			f.IdleStandbys = append(f.IdleStandbys, m.ID)
		}
	}
}

// HasOwnPrefix reports whether the standby removes another prefix than the elected instances.
func (s *Standby) HasOwnPrefix() bool { return s.kept != 0 }

// HasPrefixOf reports whether a route removes the prefix that the standby has announced.
func (s *Standby) HasPrefixOf(r *Route) bool { return removeSamePrefix(s.route, r.Spec) }

// ElectedTarget returns the target that the elected instances would receive instead of the standby's. Their endpoints and
// requirements refer to that one. If s is nil, it returns target.
func (s *Standby) ElectedTarget(target []byte) []byte {
	if s == nil {
		return target
	}
	return replaceSegments(target, s.kept, []byte(s.extraPrefix))
}

func replaceSegments(target []byte, segments int, prefix []byte) []byte {
	path, _, _ := bytes.Cut(target, []byte("?"))
	rest := httpsyntax.CutSegments(path, segments)
	if len(rest) == 0 {
		rest = []byte("/")
	}
	return slices.Concat(prefix, rest, target[len(path):])
}

// PrefixStandby returns a standby with its own prefix for which a route prepares its requests, or nil. Only standbys with that
// prefix may receive them. c and r may be nil.
func (c *Cluster) PrefixStandby(r *Route) *Standby {
	for _, s := range c.Standbys() {
		if s.HasOwnPrefix() && s.serves(r) {
			return s
		}
	}
	return nil
}

// KeepsPrefix reports whether the destinations of c, a newer version of before, expect the path that a route has prepared.
func (c *Cluster) KeepsPrefix(before *Cluster, r *Route) bool {
	switch {
	case !r.isAnnouncedBy(c):
		return true
	case c.service == nil:
		return len(c.Destinations) == 0 || before.PrefixStandby(r) == nil
	}
	return removeSamePrefix(c.service.route, r.Spec) || c.PrefixStandby(r) != nil
}

func (r *Route) isAnnouncedBy(c *Cluster) bool {
	return r != nil && r.Layer == LayerAnnounced && r.ID == c.ID
}

// WithCurrentPrefix returns a copy of an older route with the prefix of the instances that serve now, and the same access rules.
// It returns nil if r, which may be nil, needs no change or these instances have announced another path.
func (c *Cluster) WithCurrentPrefix(r *Route) *Route {
	if !r.isAnnouncedBy(c) || c.service == nil {
		return nil
	}
	to, rare := c.service.route, r.parts()
	rare.standbys = nil
	if !c.service.electedCanServe() {
		for _, s := range slices.Backward(c.Standbys()) { // so that the first one wins
			if s.serves(r) {
				return nil
			}
			if s.IsCoveredBy(r) && matchesAsMuch(s.route, r.Spec) {
				to, rare.standbys = s.route, []*Standby{s}
			}
		}
	}
	unchanged := rare.standbys == nil && removeSamePrefix(to, r.Spec)
	if unchanged || to.Path.Template().Shape() != r.Spec.Path.Template().Shape() || !canRestore(r.Spec.PathRemovePrefix, to.PathRemovePrefix) {
		return nil
	}
	current := *r
	current.rare = &rare
	current.Spec = new(*r.Spec)
	current.Spec.PathRemovePrefix = to.PathRemovePrefix
	return &current
}

// Retarget converts a target that r has prepared to that for a result of WithCurrentPrefix. asked is the client's target.
func (r *Route) Retarget(current *Route, target, asked []byte) []byte {
	from, to := r.Spec.PathRemovePrefix, current.Spec.PathRemovePrefix
	target = replaceSegments(target, segmentsOf(to)-segmentsOf(from), extraPrefix(from, to))
	path, _, _ := bytes.Cut(target, []byte("?"))
	asked, _, _ = bytes.Cut(asked, []byte("?"))
	if len(path) == 1 || bytes.HasSuffix(asked, []byte("/")) {
		return target
	}
	return slices.Concat(bytes.TrimSuffix(path, []byte("/")), target[len(path):]) // r has left a slash in place of an empty path
}

// PrefixNotice names the keys that depend on a service's prefix, while its instances disagree on that. Otherwise it returns nil.
func (p *Plan) PrefixNotice(id string) spec.Faults {
	f := p.serviceOf(id)
	differs := func(m Member) bool { return m.Problem == "" && !removeSamePrefix(m.route(), f.route) }
	if !f.hasDestinations() || !slices.ContainsFunc(f.Members, differs) {
		return nil
	}
	var keys []string
	for _, r := range p.Requirements() {
		if slices.Contains(r.Clusters, spec.ClusterID(id)) && len(r.Paths)+len(r.ExceptPaths) > 0 {
			keys = append(keys, r.Key)
		}
	}
	for key, v := range p.Results.Under(RoutePrefix) {
		if slices.ContainsFunc(v.Route.Forwards(), func(c *ClusterRef) bool { return c.ID == id }) && v.Route.Layer != LayerAnnounced {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil
	}
	const text = "the instances remove different prefixes, and requirements or routes depend on the path that they receive; " +
		"list both spellings in a requirement's paths and exceptPaths, and update a route's pathRemovePrefix when the new instances take over"
	notices := spec.Faults{{Key: InstancePrefix + id, Problem: text}}
	for _, key := range xslices.First(keys, 20) { // one each, because a team may see only those of its own keys
		notices = append(notices, spec.Fault{Key: key, Problem: "depends on the prefix of service " + id})
	}
	return notices
}
