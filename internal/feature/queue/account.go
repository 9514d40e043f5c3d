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
	maxName = 256 // bytes of a session or a queue
	// maxWeight limits the sum of the loans' weights, which are about their size in bytes.
	maxWeight  = 128 << 20
	loanWeight = 512
)

// account is the tickets of one link at their owner. It outlives a broken stream for a short time, because the requests
// of its node may still be at their destinations. The owner's mu guards its fields.
type account struct {
	owner   *owner
	session string
	loans   map[uint64]*loan
	weight  int
	stream  *stream     // nil while it has none
	expiry  *time.Timer // drops the account after a silence
}

// loan is a ticket of another node.
type loan struct {
	entry
	id, version uint64
	book        *book
	weight      int
	// stale means that the current stream has not confirmed the ticket yet.
	stale bool
}

// stream is the owner's end of one stream. The owner's mu guards replies.
type stream struct {
	end     func()
	wake    chan struct{}
	replies []reply
	synced  bool // the tickets that existed when it was opened have arrived
}

func (o *owner) serve(ctx context.Context, conn io.ReadWriteCloser) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &stream{end: cancel, wake: make(chan struct{}, 1)}
	unnamed := time.AfterFunc(2*patience, cancel)
	defer unnamed.Stop()
	var a *account // guarded by o.mu
	var halves sync.WaitGroup
	halves.Go(func() {
		defer cancel()
		readEach(conn, func(u update) bool {
			o.mu.Lock()
			defer o.mu.Unlock()
			if a == nil && ctx.Err() == nil && len(u.Session) <= maxName {
				unnamed.Stop()
				a = o.attach(u.Session, s)
				return true
			}
			return a != nil && a.stream == s && a.receive(u)
		})
	})
	halves.Go(func() {
		defer cancel()
		s.write(ctx, o, conn, &a)
	})
	<-ctx.Done()
	conn.Close()
	halves.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	if a != nil && a.stream == s {
		a.detach()
	}
}

// write sends the replies, and reports on the account's queues with each beat. *a is nil before the first update.
func (s *stream) write(ctx context.Context, o *owner, conn io.Writer, a **account) {
	out, beats := bufio.NewWriter(conn), time.NewTicker(beat)
	defer beats.Stop()
	for {
		beaten := false
		select {
		case <-s.wake:
		case <-beats.C:
			beaten = true
		case <-ctx.Done():
			return
		}
		o.mu.Lock()
		if beaten && *a != nil {
			(*a).reportQueues()
		}
		replies := s.replies
		s.replies = nil
		o.mu.Unlock()
		if writeAll(out, replies, o.sent) != nil {
			return
		}
	}
}

// attach returns the account of a session, with a new stream.
func (o *owner) attach(session string, s *stream) *account {
	a := o.accounts[session]
	if a == nil {
		a = &account{owner: o, session: session, loans: map[uint64]*loan{}}
		a.expiry = time.AfterFunc(patience, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			a.drop()
		})
		o.accounts[session] = a
	}
	a.detach()
	a.stream = s
	a.expiry.Reset(patience)
	return a
}

// detach ends the account's stream, if it has one. Its requests keep their places, but can't receive new ones.
func (a *account) detach() {
	if a.stream != nil {
		a.stream.end()
		a.stream = nil
	}
	for _, l := range a.loans {
		l.stale = true
		l.book.replace(&l.entry, claim{Slot: l.Slot, At: l.At})
	}
}

// drop returns all places of the account, and forgets it.
func (a *account) drop() {
	a.detach()
	a.expiry.Stop()
	for _, l := range a.loans {
		a.end(l)
	}
	if a.owner.accounts[a.session] == a {
		delete(a.owner.accounts, a.session)
	}
}

// receive handles an update. It returns false if that is beyond a limit.
func (a *account) receive(u update) bool {
	switch l := a.loans[u.ID]; {
	case u.ID == 0:
		a.sync()
	case u.Queue == "" && l != nil:
		a.end(l)
	case u.Queue == "", l != nil && !l.stale && u.Version <= l.version:
	case len(u.Queue) > maxName || len(u.Wants) > maxDestinations || a.weight > maxWeight || len(a.stream.replies) > maxWeight/loanWeight:
		return false
	default:
		a.apply(l, u)
	}
	if len(a.loans) > 0 {
		a.expiry.Reset(patience)
	} else {
		a.expiry.Reset(2 * idleAfter)
	}
	return true
}

// sync ends the tickets that were closed while the account had no stream.
func (a *account) sync() {
	if a.stream.synced {
		return
	}
	a.stream.synced = true
	for _, l := range a.loans {
		if l.stale {
			a.end(l)
		}
	}
}

// apply replaces the claim of a loan. l is nil for a new one.
func (a *account) apply(l *loan, u update) {
	isNew := l == nil
	if isNew {
		l = &loan{id: u.ID, book: a.owner.takeBook(u.Queue)}
		l.onGrant = func() { a.reply(l, resultGranted) }
		a.loans[u.ID] = l
	}
	waited := l.waits()
	if !waited {
		l.since = time.Now().Add(-max(0, u.Age))
	}
	a.weight -= l.weight
	l.version, l.stale, l.weight = u.Version, false, loanWeight+8*len(u.Wants)
	a.weight += l.weight
	l.book.set(&l.entry, u.claim)
	switch b := l.book; {
	case l.waits() && !waited && !b.paused && u.Size > 0 && b.waiting.Len() > u.Size:
		b.set(&l.entry, claim{Slot: l.Slot, At: l.At})
		a.reply(l, resultFull)
	case l.waits(), isNew && !u.waits():
		a.reply(l, "")
	}
}

func (a *account) end(l *loan) {
	delete(a.loans, l.id)
	a.weight -= l.weight
	l.book.set(&l.entry, claim{})
	a.owner.putBook(l.book)
}

// reportQueues replies once for each queue in which the account has tickets. The ticket that names the queue is the
// oldest, because that is least likely to be closed before the reply arrives.
func (a *account) reportQueues() {
	oldest := map[*book]*loan{}
	for _, l := range a.loans {
		if before := oldest[l.book]; before == nil || l.id < before.id {
			oldest[l.book] = l
		}
	}
	for _, l := range oldest {
		a.reply(l, "")
	}
}

func (a *account) reply(l *loan, result string) {
	if s := a.stream; s != nil {
		r := reply{ID: l.id, Waiting: l.book.waiting.Len(), Paused: l.book.paused}
		if result != "" {
			r.Version, r.Result, r.At = l.version, result, l.At
		}
		s.replies = append(s.replies, r)
		notify.Wake(s.wake)
	}
}
