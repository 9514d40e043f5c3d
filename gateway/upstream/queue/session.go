package queue

import (
	"bufio"
	"context"
	"io"
	"sync"
	"time"

	"grapevine/internal/base/notify"
)

// These limit the memory that one link can make its owner use.
const (
	maxName = 256 // bytes of a session, a queue or a region
	// maxWeight limits the sum of the requests' weights, which are about their size in bytes.
	maxWeight     = 128 << 20
	requestWeight = 512
)

// session has the requests of one link at their owner. It outlives a broken stream for a short time, because the requests
// of its node may still be at their destinations. The owner's mu guards its fields.
type session struct {
	owner    *owner
	id       string
	requests map[uint64]*remoteRequest
	weight   int
	stream   *stream     // nil while it has none
	expiry   *time.Timer // drops the session after a silence
}

// remoteRequest is a request of another node.
type remoteRequest struct {
	scheduled
	id, version uint64
	queue       *ownedQueue
	weight      int
	// stale means that the current stream has not confirmed the request yet.
	stale bool
}

// stream is the owner's end of one stream. The owner's mu guards replies.
type stream struct {
	end     func()
	wake    chan struct{}
	replies []reply
	synced  bool // the requests that existed when it was opened have arrived
}

func (o *owner) serve(ctx context.Context, conn io.ReadWriteCloser) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := &stream{end: cancel, wake: make(chan struct{}, 1)}
	unnamed := time.AfterFunc(2*waitTimeout, cancel)
	defer unnamed.Stop()
	var s *session // guarded by o.mu
	var halves sync.WaitGroup
	halves.Go(func() {
		defer cancel()
		readEach(conn, func(u update) bool {
			o.mu.Lock()
			defer o.mu.Unlock()
			if s == nil && ctx.Err() == nil && len(u.Session) <= maxName {
				unnamed.Stop()
				s = o.attach(u.Session, out)
				return true
			}
			return s != nil && s.stream == out && s.receive(u)
		})
	})
	halves.Go(func() {
		defer cancel()
		out.write(ctx, o, conn, &s)
	})
	<-ctx.Done()
	conn.Close()
	halves.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	if s != nil && s.stream == out {
		s.detach()
	}
}

// write sends the replies, and reports on the session's queues with each beat. *s is nil before the first update.
func (out *stream) write(ctx context.Context, o *owner, conn io.Writer, s **session) {
	buffer := bufio.NewWriter(conn)
	beats := time.Tick(beat) //vet:ticker the other node expects this pace, and it runs only while a queue is in use
	for {
		beaten := false
		select {
		case <-out.wake:
		case <-beats:
			beaten = true
		case <-ctx.Done():
			return
		}
		o.mu.Lock()
		if beaten && *s != nil {
			(*s).reportQueues()
		}
		replies := out.replies
		out.replies = nil
		o.mu.Unlock()
		if writeAll(buffer, replies, o.sent) != nil {
			return
		}
	}
}

// attach returns the session with an id, with a new stream.
func (o *owner) attach(id string, out *stream) *session {
	s := o.sessions[id]
	if s == nil {
		s = &session{owner: o, id: id, requests: map[uint64]*remoteRequest{}}
		s.expiry = time.AfterFunc(waitTimeout, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			s.drop()
		})
		o.sessions[id] = s
	}
	s.detach()
	s.stream = out
	s.expiry.Reset(waitTimeout)
	return s
}

// detach ends the session's stream, if it has one. Its requests keep their slots, but can't receive new ones.
func (s *session) detach() {
	if s.stream != nil {
		s.stream.end()
		s.stream = nil
	}
	for _, r := range s.requests {
		r.stale = true
		r.queue.replace(&r.scheduled, state{Slot: r.Slot, At: r.At})
	}
}

// drop returns all places of the session, and forgets it.
func (s *session) drop() {
	s.detach()
	s.expiry.Stop()
	for _, r := range s.requests {
		s.end(r)
	}
	if s.owner.sessions[s.id] == s {
		delete(s.owner.sessions, s.id)
	}
}

// receive handles an update. It returns false if that is beyond a limit.
func (s *session) receive(u update) bool {
	switch r := s.requests[u.ID]; {
	case u.ID == 0:
		s.sync()
	case u.Queue == "" && r != nil:
		s.end(r)
	case u.Queue == "", r != nil && !r.stale && u.Version <= r.version:
	case u.isTooLarge() || s.isFull():
		return false
	default:
		s.apply(r, u)
	}
	if len(s.requests) > 0 {
		s.expiry.Reset(waitTimeout)
	} else {
		s.expiry.Reset(2 * idleAfter)
	}
	return true
}

func (u *update) isTooLarge() bool {
	return len(u.Queue) > maxName || len(u.Region) > maxName || len(u.Wants) > maxDestinations
}

func (s *session) isFull() bool {
	return s.weight > maxWeight || len(s.stream.replies) > maxWeight/requestWeight
}

// sync ends the requests that were closed while the session had no stream.
func (s *session) sync() {
	if s.stream.synced {
		return
	}
	s.stream.synced = true
	for _, r := range s.requests {
		if r.stale {
			s.end(r)
		}
	}
}

// apply replaces the state of a request. r is nil for a new one.
func (s *session) apply(r *remoteRequest, u update) {
	isNew := r == nil
	if isNew {
		r = &remoteRequest{id: u.ID, queue: s.owner.takeQueue(u.Queue, u.Region)}
		r.onGrant = func() { s.reply(r, resultGranted) }
		s.requests[u.ID] = r
	}
	if r.queue.region != u.Region {
		r.queue.region = u.Region
		s.owner.review(r.queue)
	}
	waited := r.waits()
	if !waited {
		r.since = time.Now().Add(-max(0, u.Age))
	}
	s.weight -= r.weight
	r.version = u.Version
	r.stale = false
	r.weight = requestWeight + 8*len(u.Wants)
	s.weight += r.weight
	r.queue.set(&r.scheduled, u.state)
	q := r.queue
	beginsWait := r.waits() && !waited
	switch {
	case beginsWait && !q.paused && u.Size > 0 && q.waiting.Len() > u.Size:
		q.set(&r.scheduled, state{Slot: r.Slot, At: r.At})
		s.reply(r, resultFull)
	case r.waits(), isNew && !u.waits():
		s.reply(r, "")
	}
}

func (s *session) end(r *remoteRequest) {
	delete(s.requests, r.id)
	s.weight -= r.weight
	r.queue.set(&r.scheduled, state{})
	s.owner.putQueue(r.queue)
}

// reportQueues replies once for each queue in which the session has requests. The request that names the queue is the
// oldest, because that is least likely to be closed before the reply arrives.
func (s *session) reportQueues() {
	oldest := map[*ownedQueue]*remoteRequest{}
	for _, r := range s.requests {
		if before := oldest[r.queue]; before == nil || r.id < before.id {
			oldest[r.queue] = r
		}
	}
	for _, r := range oldest {
		s.reply(r, "")
	}
}

func (s *session) reply(r *remoteRequest, result string) {
	if out := s.stream; out != nil {
		answer := reply{ID: r.id, Waiting: r.queue.waiting.Len(), Paused: r.queue.paused}
		if result != "" {
			answer.Version = r.version
			answer.Result = result
			answer.At = r.At
		}
		out.replies = append(out.replies, answer)
		notify.Wake(out.wake)
	}
}
