package plan

import (
	"bytes"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/base/xslices"
)

// This file handles standbys that announce another pathRemovePrefix than the elected instances of their service.
//
// For example, a deploy changes the prefix of a service with the path /shop/api/{**rest}. The elected instances remove /shop,
// and the new instances remove /shop/api. A request for /shop/api/cart must reach an elected instance as /api/cart, but a new
// instance as /cart.
//
// The route removes the prefix before a destination is chosen, so a request can't simply fail over from one group to the other,
// as it does to an ordinary standby. The new instances therefore become standbys only while the announcements themselves say
// that no elected instance can serve: each has weight 0, reports that it is unhealthy, or is draining. Failed health checks
// of the gateway are not enough. The comments below refer to this example.

// otherPrefixNote is appended to Member.Why for an instance that can be a standby with another prefix.
const otherPrefixNote = "; it is a standby, and gets requests whenever all elected instances have weight 0 or report that they are unhealthy"

// segmentsOf returns the number of segments in a prefix: 2 for /shop/api.
func segmentsOf(prefix spec.Path) int { return len(prefix.Template().Segments) }

// removeSamePrefix reports whether two routes remove the same number of segments. For a request that matches both routes, they then
// remove the same prefix.
func removeSamePrefix(a, b *spec.Route) bool {
	return segmentsOf(a.PathRemovePrefix) == segmentsOf(b.PathRemovePrefix)
}

// extraPrefix returns the segments that prefix has beyond the length of other: /api for the prefix /shop/api and the other prefix
// /shop. The result is empty if prefix is not longer than other.
func extraPrefix(prefix, other spec.Path) []byte {
	return httpsyntax.CutSegments([]byte(prefix), segmentsOf(other))
}

// canRestore reports whether a path from which the prefix from was removed can be converted to the path that removing the prefix to
// would have given. That fails if a segment that has to be put back is a parameter. For example, after /shop/{tenant} was removed,
// the tenant is lost, and the path for the prefix /shop can't be built.
func canRestore(from, to spec.Path) bool { return !bytes.ContainsRune(extraPrefix(from, to), '{') }

// declines reports whether the instance has announced that it wants no requests, by the weight 0 or by the status unhealthy.
func (d Destination) declines() bool { return d.Weight == 0 || d.Status == StatusUnhealthy }

// electedCanServe reports whether at least one elected instance accepts new requests, according to its announcement.
func (f *Service) electedCanServe() bool {
	return slices.ContainsFunc(f.destinations, func(d Destination) bool { return !d.declines() && d.Status != StatusDraining })
}

// addPrefixStandbys handles the members that may replace winner, the instance whose definition was elected, but remove another
// prefix. They become standbys if no elected instance can serve, and are listed in IdleStandbys otherwise. A member is skipped if
// it declines requests, or if the winner's path can't be restored from the member's path, which ElectedTarget needs.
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

// HasOwnPrefix reports whether the standby removes a different prefix than the elected instances do.
func (s *Standby) HasOwnPrefix() bool { return s.extraSegments != 0 }

// HasPrefixOf reports whether the route r removes the same prefix as the standby has announced.
func (s *Standby) HasPrefixOf(r *Route) bool { return removeSamePrefix(s.route, r.Spec) }

// ElectedTarget converts the request target for the standby into the target that an elected instance would receive: /cart becomes
// /api/cart in the example. Callers need it to check endpoints and requirements, which are written for the paths of the elected
// instances. If s is nil, it returns target.
func (s *Standby) ElectedTarget(target []byte) []byte {
	if s == nil {
		return target
	}
	return replaceSegments(target, s.extraSegments, []byte(s.extraPrefix))
}

// replaceSegments removes a number of segments from the beginning of target's path, puts prefix in their place, and keeps the
// query. It removes nothing if segments is negative. If no path remains after the removal, "/" is used as the rest.
func replaceSegments(target []byte, segments int, prefix []byte) []byte {
	path, _, _ := bytes.Cut(target, []byte("?"))
	rest := httpsyntax.CutSegments(path, segments)
	if len(rest) == 0 {
		rest = []byte("/")
	}
	return slices.Concat(prefix, rest, target[len(path):])
}

// PrefixStandby returns the standby for which the route r prepares its requests, if that standby removes a different prefix than
// the elected instances. Only standbys with that prefix may receive these requests. It returns nil if there is no such standby. c
// and r may be nil.
func (c *Cluster) PrefixStandby(r *Route) *Standby {
	for _, s := range c.Standbys() {
		if s.HasOwnPrefix() && s.serves(r) {
			return s
		}
	}
	return nil
}

// KeepsPrefix reports whether the destinations of c still expect the path that the route r has prepared. It is for a request that
// has waited while its cluster changed from before to c. Only the announced route of the cluster takes its prefix from the
// instances, so the result is true for every other route.
func (c *Cluster) KeepsPrefix(before *Cluster, r *Route) bool {
	switch {
	case !r.isAnnouncedBy(c):
		return true
	case c.service == nil:
		return len(c.Destinations) == 0 || before.PrefixStandby(r) == nil
	}
	return removeSamePrefix(c.service.route, r.Spec) || c.PrefixStandby(r) != nil
}

// isAnnouncedBy reports whether r is the route that the instances of c have announced, with their prefix. r may be nil.
func (r *Route) isAnnouncedBy(c *Cluster) bool {
	return r != nil && r.followsPrefix() && r.ID == c.ID
}

// WithCurrentPrefix is for a held request, whose announced route r may be outdated. It returns a copy of r that has the same access
// rules, but removes the prefix that the instances which serve now expect. In the example, a request is held with the prefix /shop
// while the elected instances stop, and the copy removes /shop/api. Route.Retarget then converts the request's target.
//
// It returns nil if r needs no change, if those instances have announced another path, or if the target can't be converted (see
// canRestore). r may be nil.
func (c *Cluster) WithCurrentPrefix(r *Route) *Route {
	if !r.isAnnouncedBy(c) || c.service == nil || c.SideOf(r) != nil {
		return nil
	}
	to, rare := c.service.route, r.parts()
	rare.standbys = nil
	if !c.service.electedCanServe() {
		for _, s := range slices.Backward(c.Standbys()) { // backward, so that the first suitable standby wins
			if s.serves(r) {
				return nil
			}
			if !s.onlySide && s.IsCoveredBy(r) && matchesAsMuch(s.route, r.Spec) {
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

// Retarget converts target, from which r has removed its prefix, into the target for current, which is a result of
// Cluster.WithCurrentPrefix. In the example, /api/cart becomes /cart. original is the target that the client has sent. It tells
// whether a slash at the end of the path is the client's, or only stands for an empty path.
func (r *Route) Retarget(current *Route, target, original []byte) []byte {
	from, to := r.Spec.PathRemovePrefix, current.Spec.PathRemovePrefix
	target = replaceSegments(target, segmentsOf(to)-segmentsOf(from), extraPrefix(from, to))
	path, _, _ := bytes.Cut(target, []byte("?"))
	original, _, _ = bytes.Cut(original, []byte("?"))
	if len(path) == 1 || bytes.HasSuffix(original, []byte("/")) {
		return target
	}
	return slices.Concat(bytes.TrimSuffix(path, []byte("/")), target[len(path):]) // r has left a slash in place of an empty path
}

// PrefixNotice returns warnings for a service whose instances announce different prefixes, if other configuration depends on the
// path that the instances receive: requirements that list paths, and configured routes that forward to the service. The first
// warning is about the service, and up to 20 more name the dependent keys. It returns nil if there is nothing to warn about.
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
		if slices.ContainsFunc(v.Route.Forwards(), func(c *ClusterRef) bool { return c.ID == id }) && !v.Route.followsPrefix() {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil
	}
	const text = "the instances remove different prefixes, and requirements or routes depend on the path that they receive; " +
		"list both spellings in a requirement's paths and exceptPaths, and update a route's pathRemovePrefix when the new instances take over"
	notices := spec.Faults{{Key: InstancePrefix + id, Problem: text}}
	for _, key := range xslices.First(keys, 20) { // one notice for each key, because a team may see only the notices about its keys
		notices = append(notices, spec.Fault{Key: key, Problem: "depends on the prefix of service " + id})
	}
	return notices
}
