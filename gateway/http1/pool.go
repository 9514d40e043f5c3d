package http1

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/protocol/eventloop"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/percpu"
)

// The idle connections to a destination follow the recent load, because opening one costs as much as several requests.
// Up to keptIdle of them stay open for exchange.IdleFor, and further ones for surplusIdleFor. The pool never holds more
// connections than were in use at once.
const (
	keptIdle       = 1024
	surplusIdleFor = 5 * time.Second
)

// linkPool holds the connections to one destination. It is safe for concurrent
// use. Its sweeper runs as long as there is a connection, idle or in use.
type linkPool struct {
	// tick counts sweeps. It is a clock that costs nothing to read.
	tick atomic.Int64
	// clock is the time since epoch at the latest sweep. Unlike tick, it stays correct if a sweep is late.
	clock atomic.Int64
	epoch time.Time
	// dedicated means that idle links never expire, see UpstreamOptions.
	dedicated bool
	// wake makes the sweeper check whether it is still needed. A buffer of one is enough, because one check
	// serves all earlier requests.
	wake chan struct{}

	idle percpu.Shards[idleList]
	// closed is set before the idle links are removed, and read with the lock of their list.
	closed atomic.Bool

	// mu guards the fields below.
	mu       sync.Mutex
	all      map[*link]struct{}
	sweeping bool
}

// idleList is the idle links of one loop or processor, or of all.
type idleList struct {
	mu    sync.Mutex
	links []idleLink   // the most recently used one is last
	size  atomic.Int32 // len(links), for readers without the lock
}

// idleLink stores a link's loop next to the link, so that pop can search the list without following pointers.
type idleLink struct {
	*link
	loop eventloop.ID
}

func newLinkPool() *linkPool {
	return &linkPool{wake: make(chan struct{}, 1), all: map[*link]struct{}{}, epoch: time.Now()}
}

// add returns the link for a new connection. It is in use.
func (p *linkPool) add(conn net.Conn) *link {
	l := newLink(p, conn)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all[l] = struct{}{}
	if !p.sweeping {
		p.sweeping = true
		p.clock.Store(int64(time.Since(p.epoch)))
		go p.sweep()
	}
	return l
}

// take returns an idle link as pop does, or nil. A link that received data while it was idle is closed:
// the data is the end of the connection, or would be mistaken for the next response. If fresh is set, the link
// must have been in use a moment ago. Otherwise take closes it and returns nil, because all other links have
// been idle for longer; the caller then opens a new connection.
func (p *linkPool) take(in eventloop.ID, fresh bool) *link {
	for {
		l := p.pop(in, fresh)
		if l == nil {
			return nil
		}
		if stale := fresh && !l.isFresh(); stale || !l.isQuiet() {
			p.drop(l)
			if stale {
				return nil
			}
			continue
		}
		return l
	}
}

// listOf returns the idle list of a loop, or the idle list of the calling processor for the zero ID. Loops change their processors,
// and moving a link to another loop takes two system calls.
func (p *linkPool) listOf(in eventloop.ID) *idleList {
	if number, ok := in.Number(); ok {
		return p.idle.Of(number)
	}
	return p.idle.Local()
}

// pop removes and returns an idle link, or nil if there is none. It prefers the links in the caller's own list.
func (p *linkPool) pop(in eventloop.ID, fresh bool) *link {
	local := p.listOf(in)
	if l := local.pop(in, fresh); l != nil {
		return l
	}
	for other := range p.idle.All {
		if other == local {
			continue
		}
		if l := other.pop(in, fresh); l != nil {
			return l
		}
	}
	return nil
}

// pop prefers the most recently used link of the given loop. If the loop has no suitable link, pop returns the most
// recently used of all links. If fresh is set, only a link that was in use a moment ago is suitable.
func (s *idleList) pop(in eventloop.ID, fresh bool) *link {
	if s.size.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.links) - 1
	if last < 0 {
		return nil
	}
	i := last
	for i >= 0 && s.links[i].loop != in {
		i--
	}
	if i < 0 || i < last && fresh && !s.links[i].isFresh() {
		i = last
	}
	l := s.links[i].link
	s.links = slices.Delete(s.links, i, i+1)
	s.size.Store(int32(last))
	return l
}

// removeIdle removes the idle links for which ends returns true, and appends them to ended.
func (p *linkPool) removeIdle(ended []*link, ends func(*link) bool) []*link {
	for s := range p.idle.All {
		s.mu.Lock()
		s.links = slices.DeleteFunc(s.links, func(l idleLink) bool {
			over := ends(l.link)
			if over {
				ended = append(ended, l.link)
			}
			return over
		})
		s.size.Store(int32(len(s.links)))
		s.mu.Unlock()
	}
	return ended
}

// put returns a link that can be used for another request.
func (p *linkPool) put(l *link) {
	l.idleSince = p.clock.Load()
	if !p.push(l) {
		p.drop(l)
	}
}

// push returns false if the link must be closed.
func (p *linkPool) push(l *link) bool {
	s := p.listOf(l.socket.Loop())
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.closed.Load() || l.drained.Load() {
		return false
	}
	s.links = append(s.links, idleLink{l, l.socket.Loop()})
	s.size.Store(int32(len(s.links)))
	return true
}

// drop closes a link that is in use.
func (p *linkPool) drop(l *link) {
	_ = l.conn.Close() // the connection is gone, even if this fails
	l.socket.Leave()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.all, l)
	if len(p.all) == 0 {
		p.wakeSweeper()
	}
}

// close closes the idle links. Links in use are closed when they are returned.
func (p *linkPool) close() {
	p.closed.Store(true)
	for _, l := range p.removeIdle(nil, func(*link) bool { return true }) {
		p.drop(l)
	}
}

// drain closes the idle links for whose remote address keep returns false. Links in use are closed when they are
// returned. open is the number of links left.
func (p *linkPool) drain(keep func(end net.Addr) bool) (open int) {
	p.mu.Lock()
	for l := range p.all {
		if !keep(l.conn.RemoteAddr()) {
			l.drained.Store(true)
		}
	}
	ended := p.removeIdle(nil, func(l *link) bool { return l.drained.Load() })
	open = len(p.all) - len(ended)
	p.mu.Unlock()
	for _, l := range ended {
		p.drop(l)
	}
	return open
}

func (p *linkPool) wakeSweeper() {
	notify.Wake(p.wake)
}
