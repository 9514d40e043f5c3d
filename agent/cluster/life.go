package cluster

import (
	"time"

	"grapevine/kv/ephemeral"
)

// This file has the rules by which an owner, which is a node with ephemeral keys, moves from state to state. An owner that dies is
// first orphaned, and its keys are still used. It is then hidden, and its keys are kept but not used. Finally its keys are dropped:
//
//	Active ──dies──► Orphaned ──orphanTTL──► Hidden ──hiddenTime──► keys dropped
//
// An owner is Unlisted while its keys have arrived but gossip doesn't list it as a member. Any owner that is alive again is Active.

// How long the ephemeral keys of a missing node are kept. Times are measured by this node's monotonic clock and
// are never sent to others.
const (
	// unlistedTime is how long the keys of an owner that is not a member stay hidden.
	unlistedTime = 10 * time.Second
	// restartGrace is how long the keys of a node that announced a restart remain unchanged.
	restartGrace = 30 * time.Second
	// orphanTTL is how long the keys of an unreachable node are shown.
	orphanTTL = 60 * time.Second
	// hiddenTime is how long they are then kept, in case the node comes back unchanged.
	hiddenTime = time.Hour
	// silentTime is how long an announced instance of an orphaned owner may fail probes of its address before its key is hidden.
	silentTime = 30 * time.Second
)

// presence is an owner's status in gossip's list of members.
type presence int

const (
	noMember presence = iota // not in the list
	present                  // alive or suspect
	absent                   // in the list, but neither alive nor left
	departed                 // has left the cluster, or was removed
)

// ownerState is the state that this node derives from an owner's presence over time.
type ownerState struct {
	state ephemeral.State
	// waited is how long the owner has been in this state or, if lost is set, missing. Time doesn't count while this node may be
	// cut off from the others.
	waited time.Duration
	// lost means that the owner has disappeared, but stays active because it has announced a restart.
	lost bool
	// purge means that the owner's keys are to be dropped.
	purge bool
}

// next returns the state after the time passed, during which the owner had the presence seen. restarting means that the owner has
// announced a restart. frozen means that this node may be cut off, so that the time doesn't count.
func (l ownerState) next(seen presence, restarting, frozen bool, passed time.Duration) ownerState {
	switch seen {
	case present:
		return ownerState{state: ephemeral.Active}
	case departed:
		return ownerState{state: ephemeral.Hidden, purge: true}
	}
	if frozen {
		passed = 0
	}
	l.waited += passed
	switch l.state {
	case ephemeral.Active:
		if !l.lost {
			l.lost, l.waited = true, 0
		}
		if restarting && l.waited < restartGrace {
			return l
		}
		return ownerState{state: ephemeral.Orphaned}
	case ephemeral.Unlisted:
		if seen == absent || l.waited >= unlistedTime {
			return ownerState{state: ephemeral.Orphaned}
		}
	case ephemeral.Orphaned:
		if frozen { // when the network is back, the owner needs time to return
			l.waited = 0
		}
		if l.waited >= orphanTTL {
			return ownerState{state: ephemeral.Hidden}
		}
	case ephemeral.Hidden:
		l.purge = l.waited >= hiddenTime
	}
	return l
}
