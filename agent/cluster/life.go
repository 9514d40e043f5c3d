package cluster

import (
	"time"

	"grapevine/kv/ephemeral"
)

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
	// silentTime is how long the address of an orphaned key may be unreachable before the key is hidden.
	silentTime = 30 * time.Second
)

// presence is an owner's state in the membership list.
type presence int

const (
	noMember presence = iota // not a member, and never was one
	presentNow
	absent
	departed
)

// life is the state that this node derives from an owner's presence.
type life struct {
	state ephemeral.State
	// waited is how long the owner has been in this state, without times that don't count.
	waited time.Duration
	lost   bool // an active owner that has disappeared
	purge  bool
}

// next returns the state after a period in which an owner had this presence. restarting means that the owner has
// announced a restart, and frozen that this node may be cut off.
func (l life) next(seen presence, restarting, frozen bool, passed time.Duration) life {
	switch seen {
	case presentNow:
		return life{state: ephemeral.Active}
	case departed:
		return life{state: ephemeral.Hidden, purge: true}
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
		return life{state: ephemeral.Orphaned}
	case ephemeral.Unlisted:
		if seen == absent || l.waited >= unlistedTime {
			return life{state: ephemeral.Orphaned}
		}
	case ephemeral.Orphaned:
		if frozen { // when the network is back, the owner needs time to return
			l.waited = 0
		}
		if l.waited >= orphanTTL {
			return life{state: ephemeral.Hidden}
		}
	case ephemeral.Hidden:
		l.purge = l.waited >= hiddenTime
	}
	return l
}
