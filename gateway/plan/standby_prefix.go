package plan

import (
	"bytes"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/rawtarget"
)

// A request loses its prefix before a destination is chosen, so it can't move between instances that remove different prefixes.
// Such an instance is therefore a standby only while the announcements themselves say that no elected instance can serve.

const otherPrefixNote = "; it is a standby, and gets requests whenever all elected instances have weight 0 or report that they are unhealthy"

func segmentsOf(prefix spec.Path) int { return len(prefix.Template().Segments) }

func removeSamePrefix(a, b *spec.Route) bool {
	return segmentsOf(a.PathRemovePrefix) == segmentsOf(b.PathRemovePrefix)
}

// extraPrefix returns the part of the path that i removes and the winner keeps.
func (i *Instance) extraPrefix(winner *Instance) []byte {
	return rawtarget.CutSegments([]byte(i.Spec.PathRemovePrefix), segmentsOf(winner.Spec.PathRemovePrefix))
}

func (d Destination) declines() bool { return d.Weight == 0 || d.Status == StatusUnhealthy }

// electedCanServe reports whether an elected instance asks for new requests.
func (f *Fleet) electedCanServe() bool {
	return slices.ContainsFunc(f.destinations, func(d Destination) bool { return !d.declines() && d.Status != StatusDraining })
}

// addPrefixStandbys takes the members that may replace the winner, but remove another prefix.
func (f *Fleet) addPrefixStandbys(members []*Member, winner *Instance) {
	needed := !f.electedCanServe()
	for _, m := range members {
		switch {
		case m.destination().declines():
		case bytes.ContainsRune(m.extraPrefix(winner), '{'): // ElectedTarget can't restore the value of a parameter
		case needed:
			f.addStandby(m, winner, otherPrefixNote)
		default:
			m.Why += otherPrefixNote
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
	path, _, _ := bytes.Cut(target, []byte("?"))
	rest := rawtarget.CutSegments(path, s.kept)
	if len(rest) == 0 {
		rest = []byte("/")
	}
	return slices.Concat(s.extraPrefix, rest, target[len(path):])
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

// KeepsPrefix reports whether c can serve the requests from which an announced route has removed the prefix of a standby of before.
func (c *Cluster) KeepsPrefix(before *Cluster, r *Route) bool {
	if before.PrefixStandby(r) == nil || r.Layer != LayerAnnounced {
		return true
	}
	isElected := c.fleet != nil && removeSamePrefix(c.fleet.route, r.Spec)
	return isElected || c.PrefixStandby(r) != nil
}

// WithElectedPrefix undoes the prefix of WithStandby for a route of c, and keeps its access rules.
func (c *Cluster) WithElectedPrefix(r *Route) *Route {
	elected, rare := *r, r.parts()
	rare.standbys = nil
	elected.rare = &rare
	elected.Spec = new(*r.Spec)
	elected.Spec.PathRemovePrefix = c.fleet.route.PathRemovePrefix
	return &elected
}
