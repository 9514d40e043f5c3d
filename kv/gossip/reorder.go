package gossip

import (
	"slices"
	"sync"
)

// Limits for all buffered changes together.
const (
	maxBuffered      = 256
	maxBufferedBytes = 1 << 20
)

// reorderBuffer keeps changes that were pushed before their predecessors, because a packet overtook another, or because a
// neighbour is ahead. Then only the gap is pulled. The buffered changes have not been verified.
type reorderBuffer struct {
	mu    sync.Mutex // guards all below
	list  []changes
	bytes int
}

// add buffers changes, unless the limits are reached.
func (b *reorderBuffer) add(c changes) {
	size := 0
	for _, change := range c.list {
		size += len(change)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	there := slices.ContainsFunc(b.list, func(other changes) bool {
		return other.stream == c.stream && other.since == c.since && other.upTo == c.upTo
	})
	if there || len(b.list) >= maxBuffered || b.bytes+size > maxBufferedBytes {
		return
	}
	b.list = append(b.list, c)
	b.bytes += size
}

// following removes and returns the changes that follow a stream's head. It drops those that the stream has.
func (b *reorderBuffer) following(s Stream) (next changes, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	head := s.Head()
	b.bytes = 0
	b.list = slices.DeleteFunc(b.list, func(c changes) bool {
		switch {
		case c.stream != s.ID():
		case relate(head, c.upTo) != newer:
			return true
		case !ok && follows(relate(head, c.since)):
			next, ok = c, true
			return true
		}
		for _, change := range c.list {
			b.bytes += len(change)
		}
		return false
	})
	return next, ok
}

// applyBuffered applies the buffered changes that follow the head. The caller must have the right to apply, see
// lockApply. Changes that can't be applied are dropped: valid ones will be pulled.
func (p *Peer) applyBuffered(s Stream) {
	for {
		c, ok := p.reorder.following(s)
		if !ok {
			return
		}
		if err := s.Apply(c.list); err != nil {
			p.log.Debug("can't apply buffered changes", "stream", int(s.ID()), "rev", c.upTo.Rev.String(), "err", err)
		}
	}
}
