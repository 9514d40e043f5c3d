package plan

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// A read-only edge may add instances. It chooses their versions and start times itself, so these must not let it displace
// the instances of other nodes.

func (i *Instance) readOnly() bool { return i.Ownership.Mark.ReadOnly() }

// preferTrusted returns the instances that don't belong to read-only edges, or all if there are none.
func preferTrusted(instances []*Instance) []*Instance {
	if !slices.ContainsFunc(instances, (*Instance).readOnly) {
		return instances
	}
	if trusted := xslices.Without(instances, (*Instance).readOnly); len(trusted) > 0 {
		return trusted
	}
	return instances
}

// Trusted returns an announcement for the service's route r and for each of its side routes, unless only the instances of read-only
// edges serve them. All members that serve one route have the same hosts and path.
func (f *Service) Trusted(r *Route) (all []*spec.Instance) {
	at := slices.IndexFunc(f.Members, func(m Member) bool { return m.Why == "" && !m.readOnly() })
	if at < 0 {
		return nil
	}
	for _, other := range r.SideRoutes() {
		all = append(all, other.side().leader.Spec)
	}
	return append(all, f.Members[at].Spec)
}
