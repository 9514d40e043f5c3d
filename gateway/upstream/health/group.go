package health

import (
	"sync"
	"sync/atomic"
	"unique"

	"grapevine/gateway/spec"
)

// Group is the health of a cluster's destinations. It exists as long as tables use them.
type Group struct {
	cluster string
	monitor *Monitor
	// changed is called after a member's state has changed. No lock is held then.
	changed func()
	// limit is the number of consecutive failed requests after which the group reacts. Reaching it ejects the member
	// or, if the policy never ejects, makes this node distrust its peers' results. 0 means that failures have no
	// effect.
	limit   atomic.Int32
	recheck atomic.Pointer[recheck] // the latest one, or nil

	// mu guards the fields below, and the fields of all members except their atomic fields.
	mu      sync.Mutex
	policy  unique.Handle[Policy] // most groups have the same
	members members
	begun   bool // Enter has been called
}

var noPolicy = unique.Make(Policy{})

// NewGroup returns a group without members. changed may be called from any goroutine, even without a change.
func (m *Monitor) NewGroup(cluster string, changed func()) *Group {
	return &Group{cluster: cluster, monitor: m, changed: changed, policy: noPolicy}
}

// Member returns the health of an address, which is Unknown at first. The member belongs to the group from its
// first Enter to its last Leave. The group's next checks of the address connect with dial.
func (g *Group) Member(address string, dial Dial) *Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := g.members.index(address); i >= 0 {
		g.members.all[i].dial = dial
		return g.members.all[i]
	}
	member := &Member{group: g, address: address, dial: dial}
	g.members.add(member)
	return member
}

// Enter begins a use of members. From then on, policy applies to all members of the group. Each Enter must be
// followed by one Leave with the same members.
func (g *Group) Enter(policy Policy, members []*Member) {
	g.mu.Lock()
	old := g.policy.Value()
	g.policy = unique.Make(policy)
	g.limit.Store(int32(policy.Failures))
	if policy.Failures == 0 && policy.Probers > 0 && g.monitor.peers != nil {
		g.limit.Store(spec.DefaultConsecutiveFailures)
	}
	fresh := !g.begun
	for _, member := range members {
		if member.users++; member.users == 1 {
			member.enter(fresh)
		} else if member.retargeted {
			member.applyPolicy()
		}
	}
	if old != policy {
		for _, member := range g.members.all {
			if old.TLS != policy.TLS {
				member.reconnect()
			}
			member.applyPolicy()
		}
	}
	g.resumeEjections(members) // after the first policy, whose TLS settings would end them
	g.begun = true
	g.mu.Unlock()
	g.changed()
}

// Leave ends one use of each member. The group removes a member when its last use ends.
func (g *Group) Leave(members []*Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, member := range members {
		if member.users--; member.users == 0 {
			member.leave()
			g.members.remove(member.address)
		}
	}
}

// Close permanently ends the checks and timers of all members.
func (g *Group) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endRecheck()
	for _, member := range g.members.all {
		member.leave()
	}
}

// Ejectable returns how many more members Policy.MaxPercent allows to be ejected, if the members on trial pass.
func (g *Group) Ejectable() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.placesBeside((*Member).isEjected)
}

func (g *Group) ejectable() int { return g.placesBeside((*Member).countsAsEjected) }

func (g *Group) placesBeside(hasPlace func(*Member) bool) int {
	n := g.policy.Value().MaxPercent * len(g.members.all) / 100
	for _, member := range g.members.all {
		if hasPlace(member) {
			n--
		}
	}
	return max(n, 0)
}
