package cluster

import (
	"bytes"
	"context"
	"slices"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// This file keeps the list of recent members: the nodes that are alive, or that were alive and whose keys this node still shows. The
// list is on disk, so that a node which restarts during a partition still knows how many members it should reach. deaths.go uses the
// list to decide whether this node is cut off.

const (
	// recentTime is how long a missing member counts as recently alive, unless its keys are hidden earlier. It limits
	// how long the keys are kept after most members have really died.
	recentTime = 24 * time.Hour
	// maxGoneAsked is the maximum number of owners in a call of callGone.
	maxGoneAsked = 4096
	// localRecent, followed by the id of a recent member, is the name of a local (not replicated) value in the store. The value is
	// settledMark if the member's death is settled, which means that a majority has confirmed it. Otherwise it is empty.
	localRecent = "cluster/recent/"
	settledMark = "settled"
)

// callGone sends a node a list of owners, and returns the owners in it whose keys that node has hidden or dropped.
var callGone = peer.Post[[]kv.OwnerID, []kv.OwnerID]("/node/gone")

// recentMember is a member that this node has seen alive, and whose keys it still shows.
type recentMember struct {
	seenAlive bool      // it has been alive since this node started
	lost      time.Time // since when it is missing; zero if it is alive
}

// loadRecent restores the recent members, and hides the keys of other stored owners. The stored list includes this
// node, so it is empty only if an earlier release wrote the store.
func (o *owners) loadRecent(now time.Time) {
	_, listed := o.store.Local(localRecent + string(o.self))
	for _, status := range o.store.Owners() {
		mark, stored := o.store.Local(localRecent + string(status.Owner))
		if string(mark) == settledMark {
			o.settled[status.Owner] = now
		}
		switch {
		case status.Owner == o.self, status.Purged, status.State != ephemeral.Orphaned:
		case stored, !listed && !status.Held:
			o.recent[status.Owner] = recentMember{lost: now}
		case listed:
			o.store.SetOwner(status.Owner, ephemeral.Hidden)
		}
	}
}

// saveRecent stores the changes of the recent members.
func (o *owners) saveRecent() error {
	changes := map[string][]byte{localRecent + string(o.self): {}}
	o.mu.Lock()
	for owner := range o.recent {
		changes[localRecent+string(owner)] = []byte{}
		if o.isSettled(owner) {
			changes[localRecent+string(owner)] = []byte(settledMark)
		}
	}
	o.mu.Unlock()
	for name, stored := range o.store.LocalUnder(localRecent) {
		if wanted, stays := changes[name]; !stays {
			changes[name] = nil
		} else if bytes.Equal(wanted, stored) {
			delete(changes, name)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return o.store.SetLocals(changes)
}

// noteRecent updates the recent members with an owner's presence and state. The caller holds mu.
func (o *owners) noteRecent(owner kv.OwnerID, seen presence, now time.Time) {
	r, recent := o.recent[owner]
	switch {
	case seen == present:
		if !recent || !r.lost.IsZero() {
			o.pacer.Heard(byID(owner))
		}
		o.recent[owner] = recentMember{seenAlive: true}
		delete(o.settled, owner)
	case !recent:
	case r.lost.IsZero() && seen != departed:
		o.recent[owner] = recentMember{seenAlive: true, lost: now}
		notify.Wake(o.died)
	case o.states[owner].state == ephemeral.Hidden, now.Sub(r.lost) >= recentTime:
		delete(o.recent, owner)
	}
}

// missing returns the recent members that gossip lists neither as alive nor as left. unmet are those among them that have not been
// alive since this node started.
func (o *owners) missing() (all, unmet []kv.OwnerID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for owner, r := range o.recent {
		if member, listed := o.find(string(owner)); listed && presenceOf(member) != absent {
			continue
		}
		all = append(all, owner)
		if !r.seenAlive {
			unmet = append(unmet, owner)
		}
	}
	return all, unmet
}

// stopped returns the owners whose last message was that they stop. Their absence says nothing about the network.
func (o *owners) stopped() map[kv.OwnerID]bool {
	stopped := map[kv.OwnerID]bool{}
	for _, status := range o.store.Owners() {
		if status.Held {
			stopped[status.Owner] = true
		}
	}
	return stopped
}

// countRecent returns the number of members that are living, or missing without having stopped. A member that was
// found dead during the probe is in both lists, and counts once.
func countRecent(living []gossip.Member, missing []kv.OwnerID, stopped map[kv.OwnerID]bool) int {
	counted := map[kv.OwnerID]bool{}
	for _, member := range living {
		counted[kv.OwnerID(member.ID)] = true
	}
	for _, owner := range missing {
		if !stopped[owner] {
			counted[owner] = true
		}
	}
	return len(counted)
}

// forgetGone asks another node about the missing members that have not been alive since this node started. Those that the other node
// has hidden or dropped are removed from the recent members.
func (o *owners) forgetGone(ctx context.Context, node string) {
	_, unmet := o.missing()
	if len(unmet) == 0 {
		return
	}
	gone, err := callGone.Within(probeTime).Do(ctx, o.client, byID(node), xslices.First(unmet, maxGoneAsked))
	if err != nil {
		return // the next round asks another node
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, owner := range gone {
		if !o.recent[owner].seenAlive {
			delete(o.recent, owner)
		}
	}
}

// serveGone responds to callGone. It returns those of the given owners that are not recent members, and are hidden or unknown here.
func (o *owners) serveGone(_ context.Context, asked []kv.OwnerID) ([]kv.OwnerID, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(xslices.First(asked, maxGoneAsked), func(owner kv.OwnerID) bool {
		_, recent := o.recent[owner]
		l, known := o.states[owner]
		return recent || known && l.state != ephemeral.Hidden
	}), nil
}

// freeze stops or resumes the expiry of orphaned keys. attrs are added to the log line about a change. The caller holds mu.
func (o *owners) freeze(frozen bool, attrs ...any) {
	if frozen == o.counts.Frozen {
		return
	}
	o.counts.Frozen = frozen
	if frozen {
		o.counts.Freezes++
		o.log.Warn("this node may be cut off: keeping the ephemeral keys of failed members until it reaches more than half of all", attrs...)
		return
	}
	o.log.Info("the ephemeral keys of failed members expire again", attrs...)
}
