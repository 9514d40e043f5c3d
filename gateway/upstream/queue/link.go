package queue

import (
	"bufio"
	"context"
	"crypto/rand"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// redial is the pause between two attempts to open a stream.
const redial = 200 * time.Millisecond

// link tells one owner about this node's requests in all of its queues, over one stream at a time. Its methods for requests
// do nothing for a nil link.
type link struct {
	set     *Set
	node    string
	session string
	wake    chan struct{}

	// mu guards the fields below.
	mu       sync.Mutex
	requests map[uint64]*Request
	used     time.Time  // when it last had a request
	heard    time.Time  // the last reply, or the time from which one is expected
	end      func()     // ends the current stream; nil while there is none
	changed  []*Request // since the last write on that stream
	beatDue  bool
}

func newLink(s *Set, node string) *link {
	return &link{set: s, node: node, session: rand.Text(), wake: make(chan struct{}, 1), requests: map[uint64]*Request{}}
}

func (l *link) add(r *Request) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.requests) == 0 {
		l.heard = time.Now()
	}
	l.requests[r.id] = r
}

func (l *link) remove(r *Request) {
	if l == nil {
		return
	}
	l.mu.Lock()
	delete(l.requests, r.id)
	l.used = time.Now()
	l.mu.Unlock()
	l.send(r)
}

// send makes sure that the owner learns the request's current state.
func (l *link) send(r *Request) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.end != nil { // a new stream begins with all requests
		l.changed = append(l.changed, r)
	}
	notify.Wake(l.wake)
}

func (l *link) touch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used = time.Now()
}

func (l *link) isIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.requests) == 0 && time.Since(l.used) > idleAfter
}

// run keeps a stream open while there are requests, until ctx is done or the link has been idle for long.
func (l *link) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var streams sync.WaitGroup
	defer streams.Wait()
	defer cancel()
	streams.Go(func() {
		for l.awaitRequest(ctx) {
			l.talk(ctx)
			sleep.For(ctx, redial)
		}
	})
	for sleep.For(ctx, beat) && !l.set.retire(l) {
		for q := range l.tick() {
			q.check(l)
		}
	}
}

// tick sends a sign of life, and ends a stream whose owner sends none. It returns the queues with requests.
func (l *link) tick() map[*Queue]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	queues := map[*Queue]bool{}
	for _, r := range l.requests {
		queues[r.queue] = true
	}
	if len(queues) > 0 && l.end != nil {
		l.beatDue = true
		notify.Wake(l.wake)
		if time.Since(l.heard) > waitTimeout {
			l.end()
		}
	}
	return queues
}

func (l *link) awaitRequest(ctx context.Context) bool {
	for ctx.Err() == nil {
		l.mu.Lock()
		busy := len(l.requests) > 0
		l.mu.Unlock()
		if busy {
			return true
		}
		sleep.On(ctx, l.wake)
	}
	return false
}

// talk opens a stream and uses it until it fails.
func (l *link) talk(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slow := time.AfterFunc(2*waitTimeout, cancel)
	stream, err := l.set.open(ctx, l.node)
	slow.Stop()
	if err != nil {
		return // the queues notice that their owner is silent
	}
	l.mu.Lock()
	l.end = cancel
	l.heard = time.Now()
	l.beatDue = true
	l.changed = slices.Collect(maps.Values(l.requests))
	l.mu.Unlock()
	var halves sync.WaitGroup
	halves.Go(func() {
		defer cancel()
		readEach(stream, l.receive)
	})
	halves.Go(func() {
		defer cancel()
		l.write(ctx, stream)
	})
	<-ctx.Done()
	stream.Close()
	halves.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end, l.changed = nil, nil
}

func (l *link) receive(answer reply) bool {
	l.mu.Lock()
	r := l.requests[answer.ID]
	l.heard = time.Now()
	l.mu.Unlock()
	if r != nil {
		r.queue.receive(l, answer)
	}
	return true
}

func (l *link) write(ctx context.Context, stream io.Writer) {
	out := bufio.NewWriter(stream)
	updates := []update{{Session: l.session}}
	for {
		updates = append(updates, l.takeUpdates()...)
		if writeAll(out, updates, &l.set.sent) != nil {
			return
		}
		updates = nil
		if !sleep.On(ctx, l.wake) {
			return
		}
	}
}

// takeUpdates returns what the owner doesn't know yet. Requests that wait come last, in their order of arrival, so that none
// receives a slot that another one has.
func (l *link) takeUpdates() (updates []update) {
	l.mu.Lock()
	changed, beatDue := l.changed, l.beatDue
	l.changed, l.beatDue = nil, false
	l.mu.Unlock()
	slices.SortFunc(changed, byArrival)
	var waiting []update
	for _, r := range slices.Compact(changed) {
		if u := r.updateFor(l); u.waits() {
			waiting = append(waiting, u)
		} else {
			updates = append(updates, u)
		}
	}
	updates = append(updates, waiting...)
	if beatDue {
		updates = append(updates, update{})
	}
	return updates
}

func (r *Request) updateFor(l *link) update {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	_, isFormer := r.former[l]
	if (q.link != l && !isFormer) || q.requests[r.id] == nil {
		return update{ID: r.id}
	}
	u := update{ID: r.id, Version: r.version, Queue: q.name, Region: q.settings.OwnerRegion, state: r.state}
	if isFormer {
		u.state = state{Slot: r.Slot, At: r.At}
		return u
	}
	if r.waits() {
		u.Age = time.Since(r.since)
	}
	if r.waits() && !r.admitted {
		u.Size = q.settings.Size
	}
	return u
}
