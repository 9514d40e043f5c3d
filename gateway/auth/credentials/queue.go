package credentials

import (
	"context"
	"net/netip"
	"slices"
	"sync"
)

// maxWaiting is the maximum number of waiting checks of one client address, separately for suspects.
const maxWaiting = 16

// queue limits the password checks that run at the same time. The checks of suspects start only when no check of
// another client is waiting. Among suspects, and among other clients, the client addresses take turns. The newest
// check of an address comes first. So a client that tries many passwords hardly delays other clients, even if they
// share its address.
type queue struct {
	mu    sync.Mutex // guards the fields below
	free  int        // checks that can start at once; if it is above 0, none is waiting
	lines [2]line    // of others, and of suspects
}

// line contains waiting checks. Each has a channel that gets one value: whether the check may start.
type line struct {
	waiting map[netip.Prefix][]chan bool
	turns   []netip.Prefix // the addresses in waiting, in the order of their turns
}

func newQueue(atOnce int) *queue {
	q := &queue{free: atOnce}
	for i := range q.lines {
		q.lines[i].waiting = map[netip.Prefix][]chan bool{}
	}
	return q
}

// enter waits until a check for a client may start. It returns false if ctx is done, or if too many newer checks of
// the same address are waiting. If enter returns true, the caller must call leave after the check.
func (q *queue) enter(ctx context.Context, client netip.Prefix, suspect bool) bool {
	q.mu.Lock()
	if q.free > 0 {
		q.free--
		q.mu.Unlock()
		return true
	}
	l := &q.lines[0]
	if suspect {
		l = &q.lines[1]
	}
	turn := l.add(client)
	q.mu.Unlock()
	select {
	case admitted := <-turn:
		return admitted
	case <-ctx.Done():
	}
	q.mu.Lock()
	waited := l.remove(client, turn)
	q.mu.Unlock()
	if !waited && <-turn { // it was started in the meantime
		q.leave()
	}
	return false
}

// leave ends a check, and starts the next one.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.lines {
		if q.lines[i].start() {
			return
		}
	}
	q.free++
}

func (l *line) add(client netip.Prefix) chan bool {
	turn := make(chan bool, 1)
	waiting := append(l.waiting[client], turn)
	if len(waiting) == 1 {
		l.turns = append(l.turns, client)
	}
	if len(waiting) > maxWaiting {
		waiting[0] <- false
		waiting = slices.Delete(waiting, 0, 1)
	}
	l.waiting[client] = waiting
	return turn
}

// start starts the next check. It returns false if none is waiting.
func (l *line) start() bool {
	if len(l.turns) == 0 {
		return false
	}
	client := l.turns[0]
	l.turns = slices.Delete(l.turns, 0, 1)
	waiting := l.waiting[client]
	last := len(waiting) - 1
	waiting[last] <- true
	if last == 0 {
		delete(l.waiting, client)
		return true
	}
	l.waiting[client] = slices.Delete(waiting, last, last+1)
	l.turns = append(l.turns, client)
	return true
}

// remove removes a waiting check. It returns false if the check was no longer waiting.
func (l *line) remove(client netip.Prefix, turn chan bool) bool {
	waiting := l.waiting[client]
	at := slices.Index(waiting, turn)
	switch {
	case at < 0:
		return false
	case len(waiting) == 1:
		delete(l.waiting, client)
		l.turns = slices.DeleteFunc(l.turns, func(c netip.Prefix) bool { return c == client })
	default:
		l.waiting[client] = slices.Delete(waiting, at, at+1)
	}
	return true
}

// networkOf returns the addresses that belong to one client: an IPv4 address, or a /64 network, because an IPv6 client
// can choose any address in its network.
func networkOf(client netip.Addr) netip.Prefix {
	client = client.Unmap()
	bits := client.BitLen()
	if client.Is6() {
		bits = 64
	}
	network, _ := client.Prefix(bits) // the zero Prefix for an unknown address
	return network
}
