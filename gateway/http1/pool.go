package http1

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/http1/loop"
	"grapevine/internal/base/notify"
)

// maxIdle is the maximum number of idle connections to a destination. Further connections are closed when their
// response ends. The limit exceeds the number of concurrent requests of a busy gateway to one destination. A
// lower limit would close connections that are soon needed again, and opening one costs as much as several
// requests. The pool never holds more connections than were in use at once, and closes them after
// exchange.IdleFor.
const maxIdle = 1024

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

	// mu guards the fields below.
	mu       sync.Mutex
	idle     []idleLink // the most recently used one is last
	all      map[*link]struct{}
	closed   bool
	sweeping bool
}

// idleLink stores a link's loop next to the link, so that pop can search the list without following pointers.
type idleLink struct {
	*link
	loop loop.ID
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
func (p *linkPool) take(in loop.ID, fresh bool) *link {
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

// pop removes and returns an idle link, or nil if there is none. It prefers the most recently used link of the
// given loop. If the loop has no suitable link, pop returns the most recently used of all links. If fresh is set,
// only a link that was in use a moment ago is suitable.
func (p *linkPool) pop(in loop.ID, fresh bool) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	i := last
	for i >= 0 && p.idle[i].loop != in {
		i--
	}
	if i < 0 || i < last && fresh && !p.idle[i].isFresh() {
		i = last
	}
	l := p.idle[i].link
	p.idle = slices.Delete(p.idle, i, i+1)
	return l
}

// put returns a link that can be used for another request.
func (p *linkPool) put(l *link) {
	l.idleSince = p.clock.Load()
	if !p.push(l) {
		p.drop(l)
	}
}

func (p *linkPool) push(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || l.drained || len(p.idle) == maxIdle {
		return false
	}
	p.idle = append(p.idle, idleLink{l, l.socket.Loop()})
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

// close closes the idle links. Those in use are closed when they are returned.
func (p *linkPool) close() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	p.mu.Unlock()
	for _, l := range idle {
		p.drop(l.link)
	}
}

// drain closes the idle links for whose remote address keep returns false. Those in use are closed when they are
// returned. open is the number of links left.
func (p *linkPool) drain(keep func(end net.Addr) bool) (open int) {
	p.mu.Lock()
	for l := range p.all {
		l.drained = l.drained || !keep(l.conn.RemoteAddr())
	}
	var ended []*link
	p.idle = slices.DeleteFunc(p.idle, func(l idleLink) bool {
		if l.drained {
			ended = append(ended, l.link)
		}
		return l.drained
	})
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
