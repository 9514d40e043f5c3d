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

// Trusted returns the announcement of a member that serves and doesn't belong to a read-only edge, or nil. All members
// that serve have the same hosts and path.
func (f *Service) Trusted() *spec.Instance {
	for _, m := range f.Members {
		if m.Why == "" && !m.readOnly() {
			return m.Spec
		}
	}
	return nil
}
