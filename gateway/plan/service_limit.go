package plan

import (
	"cmp"
	"slices"

	"grapevine/internal/base/xslices"
)

// This file limits the number of services that are remembered without instances.

const (
	// maxAbsent limits the records of such services. On each node, it also limits the dormant services, and those that are down
	// without a record.
	maxAbsent = 1000
	// newestAbsent is how many of the latest are never forgotten, because clients have had no time to ask for them.
	newestAbsent = 100
)

// absence is a service that may be forgotten.
type absence struct {
	id    string
	since int64 // orders the services by their end
	asked int64 // as life.asked; released if its requests are not kept from other routes
}

// surplus returns the ids of the services beyond maxAbsent: those that clients have not asked for the longest. It reorders its argument.
func surplus(all []absence) []string {
	if len(all) <= maxAbsent {
		return nil
	}
	slices.SortStableFunc(all, func(a, b absence) int { return cmp.Compare(a.since, b.since) })
	slices.SortStableFunc(all[:len(all)-newestAbsent], func(a, b absence) int { return cmp.Compare(a.asked, b.asked) })
	return xslices.Map(all[:len(all)-maxAbsent], func(a absence) string { return a.id })
}

// forgetSurplus chooses the services to forget among those that are down without a record, as on an embedded gateway. It returns
// their keys.
func (p *planner) forgetSurplus() (keys []string) {
	if p.announced.due.Len()-p.dormant <= maxAbsent {
		return nil
	}
	var down []absence
	for key := range p.announced.due.Under(InstancePrefix) {
		if f := p.before.serviceOf(IDOf(key)); f != nil && f.state == ServiceDown && f.keeps == keepState && !f.hasInstances() {
			down = append(down, absence{f.ID, f.since.UnixNano(), f.asked.Load()})
		}
	}
	p.forgotten = map[string]bool{}
	for _, id := range surplus(down) {
		p.forgotten[id] = true
		keys = append(keys, InstancePrefix+id)
	}
	return keys
}
