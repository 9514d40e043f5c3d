package cluster

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"grapevine/kv"
	"grapevine/kv/gossip"
)

// epochs records the epoch of each voter, as the voter last reported it. An epoch is one history of writes; agent raft recover begins
// a new one. After a recovery, gossip also lists the voters of the abandoned epoch. They may have a leader, but this node must not
// send writes to it.
type epochs struct {
	store *kv.Store

	mu sync.Mutex               // guards the map below
	of map[gossip.NodeID]string // the epoch id of each voter, in hex
}

// epochOf returns the store's epoch id, in hex.
func epochOf(store *kv.Store) string {
	id := store.View().Head().EpochID
	return hex.EncodeToString(id[:])
}

// isOurs reports whether an id names this node's epoch. A node with an empty store accepts any.
func (e *epochs) isOurs(epoch string) bool {
	return epoch != "" && (epoch == epochOf(e.store) || e.store.View().Rev().Rev == 0)
}

// note records the epoch id that a node has reported; "" means that it is unknown.
func (e *epochs) note(node gossip.NodeID, epoch string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.of[node] = epoch
}

// retainVoters forgets all nodes except the voters among members.
func (e *epochs) retainVoters(members []gossip.Member) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.of, func(node gossip.NodeID, _ string) bool {
		return !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.ID == node && m.Role == gossip.Voter })
	})
}

// reported returns the epoch id that a voter has last reported, or "" if it is unknown.
func (e *epochs) reported(m gossip.Member) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.of[m.ID]
}

// shares reports whether a voter is known to be in this node's epoch.
func (e *epochs) shares(m gossip.Member) bool { return e.isOurs(e.reported(m)) }

// differs reports whether a voter is known to be in another epoch than this node.
func (e *epochs) differs(m gossip.Member) bool {
	epoch := e.reported(m)
	return epoch != "" && !e.isOurs(epoch)
}

// ownVoter returns a random living voter, except this node, that is known to be in this node's epoch.
func (r *roster) ownVoter() (gossip.Member, bool) {
	return anyOf(slices.DeleteFunc(r.otherVoters(), func(m gossip.Member) bool { return !r.epochs.shares(m) }))
}

// anyVoter returns a random living voter, except this node. It prefers a voter in this node's epoch, accepts a voter whose epoch is
// unknown, and never returns a voter of another epoch.
func (r *roster) anyVoter() (gossip.Member, bool) {
	if voter, ok := r.ownVoter(); ok {
		return voter, true
	}
	return anyOf(slices.DeleteFunc(r.otherVoters(), r.epochs.differs))
}

// anyOf returns a random member of the list, or false if the list is empty.
func anyOf(members []gossip.Member) (gossip.Member, bool) {
	if len(members) == 0 {
		return gossip.Member{}, false
	}
	return members[rand.IntN(len(members))], true
}
