package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"grapevine/internal/base/notify"
)

// This file keeps the list of members, which memberlist updates through its callbacks. A boot is one run of a node's process. Each
// boot has its own entry under its full name, "ID-BOOT", so a restarted node has several entries until the old ones expire. A
// shunned node is one that Peer.Shun has excluded: whatever it sends is ignored.

// Nodes that are gone stay in the list of members for a limited time and up to a maximum number. Serf keeps
// failed nodes equally long (its ReconnectTimeout).
const (
	keepDead = 24 * time.Hour
	keepLeft = time.Hour
	maxGone  = 4096
	// maxMembers is the maximum number of living members. Anyone with the gossip key could invent any number.
	maxMembers = 10_000
)

var (
	// ErrUnknownMember is returned for an unknown node id.
	ErrUnknownMember = errors.New("no such member")
	// ErrMemberAlive is returned when forgetting a member that may be alive.
	ErrMemberAlive = errors.New("member is not dead")
)

// members holds all nodes by their full names. memberlist calls it while holding its own lock, so these methods
// must never call memberlist.
type members struct {
	log     *slog.Logger
	self    string // the full name of this node
	changed notify.Signal
	// appliedChanged fires when a node reports something new.
	appliedChanged notify.Signal

	mu            sync.Mutex // guards all below
	entries       map[string]*entry
	joins         uint64            // number of joins so far, which orders them
	living        uint64            // hash of the living members
	alive         int               // number of living members
	livingChanged time.Time         // last change of living
	shunned       map[NodeID]bool   // the nodes that count as gone, whatever they send
	bestCache     map[NodeID]*entry // the result of best; nil: to be rebuilt
	sortedCache   []Member          // the result of sorted; nil: to be rebuilt
	othersCache   []Member          // the result of others; nil: to be rebuilt
	nameCache     map[uint64]string // full names by nameSum; nil: to be rebuilt
	// packetsLost is the number of consecutive probes, of any member, that were answered only over TCP.
	packetsLost int
	packetAt    time.Time // when a member last responded to a probe over UDP
}

// entry is one boot of a node.
type entry struct {
	Member
	join     uint64    // position in the order of joining
	sum      uint64    // hash of its name and metadata
	since    time.Time // when Status last changed
	leaving  bool      // it announced that it leaves, or an operator removed it
	answered time.Time // when mayAnswer last allowed an immediate response to it
	report   report    // what it last reported to have applied
	// packetsLost is the number of its consecutive probes that were answered only over TCP. udpLogged means that
	// the log has a line about it.
	packetsLost int
	udpLogged   bool
	// provenReadOnly is set by Peer.MarkReadOnly. The member then counts as read-only, whatever its metadata says.
	provenReadOnly bool
}

// NotifyAlive makes memberlist ignore nodes with invalid metadata.
func (m *members) NotifyAlive(n *memberlist.Node) error {
	meta, err := decodeMeta(n.Meta)
	if err != nil {
		return err
	}
	if boot, ok := strings.CutPrefix(n.Name, string(meta.ID)+"-"); !ok || boot == "" || len(boot) > maxBootBytes {
		return fmt.Errorf("name %.150q does not match node id %q", n.Name, string(meta.ID))
	}
	return m.admit(meta.ID, n.Name)
}

// admit rejects shunned nodes, and new nodes when there are maxMembers.
func (m *members) admit(id NodeID, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.shunned[id] {
		return fmt.Errorf("node %s is shunned", id)
	}
	if e := m.entries[name]; m.alive >= maxMembers && (e == nil || !e.alive()) {
		return fmt.Errorf("node %s is refused: there are %d living members already", id, m.alive)
	}
	return nil
}

func (m *members) NotifyJoin(n *memberlist.Node) { m.note(n, "member joined") }

func (m *members) NotifyUpdate(n *memberlist.Node) { m.note(n, "member changed") }

// note creates or updates the entry of a living node from its metadata, and logs event.
func (m *members) note(n *memberlist.Node, event string) {
	meta, err := decodeMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has refused it
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.shunned[meta.ID] {
		return // shunned after NotifyAlive accepted it
	}
	e := m.entries[n.Name]
	if e != nil && e.alive() {
		m.toggleLiving(e)
	} else {
		m.joins++
		m.alive++
		kept := report{}
		if e != nil {
			kept = e.report
		}
		e = &entry{join: m.joins, since: time.Now(), report: kept}
		m.entries[n.Name] = e
	}
	e.Member = Member{
		ID: meta.ID, Name: meta.Name, Address: n.Address(), Peer: cmp.Or(meta.Peer, n.Address()), Status: e.Status,
		Role: meta.Role, Version: meta.Version, Region: meta.Region, NoGateway: meta.NoGateway,
		boot: strings.TrimPrefix(n.Name, string(meta.ID)+"-"),
	}
	if meta.ReadOnly || e.provenReadOnly {
		e.ReadOnly, e.Role = true, Edge
	}
	e.sum = nameSum(n.Name + string(n.Meta))
	m.toggleLiving(e)
	m.log.Info(event, "member", string(e.ID), "name", e.Name, "address", e.Address, "role", e.Role.String(), "version", e.Version)
	m.notifyChanged()
}

func (m *members) NotifyLeave(n *memberlist.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[n.Name]
	if e == nil {
		return
	}
	status := Dead
	if e.leaving {
		status = Left
	}
	m.set(e, status)
}

// set changes a status. The caller holds mu.
func (m *members) set(e *entry, status Status) {
	if e.Status == status {
		return
	}
	if e.alive() && status > Suspect {
		m.toggleLiving(e)
		m.alive--
	}
	m.log.Info("member is "+status.String(), "member", string(e.ID), "name", e.Name, "address", e.Address)
	e.Status, e.since = status, time.Now()
	m.notifyChanged()
}

// notifyChanged notifies waiters that the members changed. The caller holds mu.
func (m *members) notifyChanged() {
	m.bestCache, m.sortedCache, m.othersCache, m.nameCache = nil, nil, nil, nil
	m.changed.Notify()
}

// toggleLiving adds a node to the hash of the living members, or removes it.
func (m *members) toggleLiving(e *entry) {
	m.living ^= e.sum
	m.livingChanged = time.Now()
}

// sum returns a hash that is equal on nodes that see the same members alive with the same metadata. It also
// returns the time since its last change.
func (m *members) sum() (uint64, time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.living, time.Since(m.livingChanged)
}

// suspect records that a member did not respond to a probe.
func (m *members) suspect(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[name]; e != nil && e.Status == Alive {
		m.set(e, Suspect)
	}
}

// heard records a sign of life from a member, and returns it. It returns false for unknown and shunned ones.
func (m *members) heard(name string) (Member, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	if e == nil || m.shunned[e.ID] {
		return Member{}, false
	}
	if e.Status == Suspect {
		m.set(e, Alive)
	}
	return e.Member, true
}

// markLeaving records that a node leaves or has left permanently. It reports whether that is new.
func (m *members) markLeaving(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	if e == nil || e.leaving {
		return false
	}
	e.leaving = true
	if e.Status == Dead {
		m.set(e, Left)
	}
	return true
}

// forget marks every dead boot of a node as left, and returns their full names.
func (m *members) forget(id NodeID) ([]string, error) {
	if e := m.find(id); e.ID == "" {
		return nil, fmt.Errorf("node %s: %w", id, ErrUnknownMember)
	} else if e.alive() {
		return nil, fmt.Errorf("node %s at %s is %s: %w", id, e.Address, e.Status, ErrMemberAlive)
	}
	m.mu.Lock()
	names := []string{}
	for name, e := range m.entries {
		if e.ID == id && !e.alive() {
			names = append(names, name)
		}
	}
	m.mu.Unlock()
	for _, name := range names {
		m.markLeaving(name)
	}
	return names, nil
}

// shun treats a node as gone, whatever it sends from now on.
func (m *members) shun(id NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shunned[id] = true
	for _, e := range m.entries {
		if e.ID == id {
			e.leaving = true
			m.set(e, Left)
		}
	}
}

func (m *members) shuns(id NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shunned[id]
}

// mayAnswer reports whether a member may get an immediate response: at most one in each pause.
func (m *members) mayAnswer(name string, pause time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	if e == nil || time.Since(e.answered) < pause {
		return false
	}
	e.answered = time.Now()
	return true
}

// tidy removes members that have been gone for long, and the oldest if there are too many.
func (m *members) tidy(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := slices.DeleteFunc(slices.Collect(maps.Values(m.entries)), (*entry).alive)
	slices.SortFunc(gone, func(a, b *entry) int { return b.since.Compare(a.since) })
	for i, e := range gone {
		keep := keepDead
		if e.Status == Left {
			keep = keepLeft
		}
		if i >= maxGone || now.Sub(e.since) > keep {
			delete(m.entries, e.fullName())
			m.notifyChanged()
		}
	}
}

// best returns the boot that represents each node. A living boot has precedence; among equals, the boot that joined last wins. The
// caller holds mu.
func (m *members) best() map[NodeID]*entry {
	if m.bestCache != nil {
		return m.bestCache
	}
	best := map[NodeID]*entry{}
	for _, e := range m.entries {
		other := best[e.ID]
		if other == nil || e.alive() && !other.alive() || e.alive() == other.alive() && e.join > other.join {
			best[e.ID] = e
		}
	}
	if self := m.entries[m.self]; self != nil && self.alive() { // it hears of its own earlier boot after it has joined
		best[self.ID] = self
	}
	m.bestCache = best
	return best
}

// all returns every node once, sorted by id.
func (m *members) all() []Member { return slices.Clone(m.sorted()) }

// sorted returns every node once, sorted by id. Callers must not modify the result.
func (m *members) sorted() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sortedLocked()
}

// sortedLocked returns the same as sorted. The caller holds mu.
func (m *members) sortedLocked() []Member {
	if m.sortedCache == nil {
		best := m.best()
		m.sortedCache = make([]Member, 0, len(best))
		for _, id := range slices.Sorted(maps.Keys(best)) {
			member := best[id].Member
			member.UDPBlocked = m.blocked(best[id])
			m.sortedCache = append(m.sortedCache, member)
		}
	}
	return m.sortedCache
}

// find returns the member with an id, or the zero Member.
func (m *members) find(id NodeID) Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.best()[id]; e != nil {
		member := e.Member
		member.UDPBlocked = m.blocked(e)
		return member
	}
	return Member{}
}

// count returns the number of living members.
func (m *members) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.alive
}

// others returns the living members except self. The result is cached, so self must be the same in all calls, and callers must not
// modify it.
func (m *members) others(self NodeID) []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.othersCache == nil {
		sorted := m.sortedLocked()
		m.othersCache = make([]Member, 0, len(sorted))
		for _, member := range sorted {
			if member.ID != self && member.alive() {
				m.othersCache = append(m.othersCache, member)
			}
		}
	}
	return m.othersCache
}

// addresses returns the addresses of the living members, the dead ones, and those that left, latest first.
func (m *members) addresses() (living, dead, left []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := slices.SortedFunc(maps.Values(m.entries), func(a, b *entry) int { return cmp.Compare(b.join, a.join) })
	for _, e := range entries {
		switch {
		case e.alive():
			living = append(living, e.Address)
		case e.Status == Left:
			left = append(left, e.Address)
		default:
			dead = append(dead, e.Address)
		}
	}
	return living, dead, left
}
