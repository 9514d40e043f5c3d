package gossip

import (
	"slices"
	"time"

	"grapevine/internal/base/sleep"
)

// This file decides when a link pushes the changes of a plane. Usually it does so at once. In a burst, such as a deploy, the changes
// that can wait (Options.CanWait) travel in batches, because a packet and its wake-up cost more than the change in it. All other
// changes are urgent: they never wait, and take the earlier ones with them.

const (
	// A plane has a burst while burstChanges changes that can wait have been pushed to this node within burstTime.
	burstChanges = 4
	burstTime    = time.Second
	// A link of the first tree pushes a batch every batchPause. The other links mostly carry copies, and push every sparePause.
	batchPause = sleep.Beat
	sparePause = time.Second
	// burstPullPause is the time before each pull that digests start during a burst, in which all digests differ.
	burstPullPause = 10 * time.Second
	// maxForwardedPull is the size, in bytes, up to which a node treats changes that it pulls during a burst as pushed. The pull has
	// overtaken their batch, so the neighbours would otherwise miss them, and pull too.
	maxForwardedPull = 64 << 10
)

// deferrable returns the set of those changes that can wait. Call it before the changes are applied.
func (p *Peer) deferrable(list [][]byte) map[string]bool {
	set := map[string]bool{}
	for _, change := range list {
		if p.o.CanWait != nil && p.o.CanWait(change) {
			set[string(change)] = true
		}
	}
	return set
}

// hasBurst reports whether any plane has a burst.
func (p *Peer) hasBurst() bool {
	return slices.ContainsFunc(p.planes, func(c *planeState) bool { return c.flood.hasBurst() })
}

// pushPlanes sends the new changes of the planes, except those that wait for a batch. If there are such changes, it returns a channel
// that says when the batch is due. due is the result of the previous call.
func (l *link) pushPlanes(s *session, due <-chan time.Time) (<-chan time.Time, error) {
	if l.owesChange((*flood).urgentEnd) || !l.peer.hasBurst() {
		return nil, l.flushPlanes(s)
	}
	if due != nil || !l.owesChange((*flood).end) {
		return due, nil
	}
	if l.isSpare.Load() {
		return sleep.After(sparePause), nil
	}
	return sleep.After(batchPause), nil
}

// flushPlanes sends all new changes of the planes.
func (l *link) flushPlanes(s *session) error {
	for _, c := range l.peer.planes {
		if err := l.pushPlane(s, c); err != nil {
			return err
		}
	}
	return nil
}

// owesChange reports whether the link has yet to push a change before the given position in the flood of a plane.
func (l *link) owesChange(position func(*flood) uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.peer.planes, func(c *planeState) bool { return l.cursors[c.ID()] < position(&c.flood) })
}
