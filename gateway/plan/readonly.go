package plan

import "slices"

// A read-only edge may add instances. It chooses their versions and start times itself, so these must not let it displace
// the instances of other nodes.

func (i *Instance) readOnly() bool { return i.Ownership.Mark.ReadOnly() }

// preferTrusted returns the instances that don't belong to read-only edges, or all if there are none.
func preferTrusted(instances []*Instance) []*Instance {
	if !slices.ContainsFunc(instances, (*Instance).readOnly) {
		return instances
	}
	if trusted := slices.DeleteFunc(slices.Clone(instances), (*Instance).readOnly); len(trusted) > 0 {
		return trusted
	}
	return instances
}
