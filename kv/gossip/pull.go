package gossip

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// This file pulls the changes of a stream that this node lacks. When another member shows a newer head, which identifies the latest
// change of its stream, the puller connects to a member and sends this node's head. The response is the changes after it, called a
// delta, or a whole snapshot if a delta is not possible.

const (
	// pullTime is the time limit of a pull of changes, so that a faulty member can't occupy the puller forever. The next
	// pull continues after the last complete frame. A snapshot can't be continued, and comes from a voter, so it has no
	// limit while it makes progress.
	pullTime = 10 * time.Minute
	// pullIdleTimeout is how long a pull may receive nothing before another member is tried as well. After packet
	// loss, a TCP connection may stall for many seconds.
	pullIdleTimeout = 500 * time.Millisecond
	// pushGrace is how long to wait for a push when only a head showed that changes are missing. The head has
	// most likely overtaken the push, which is much cheaper than a pull.
	pushGrace = 40 * time.Millisecond
	// minPause is the pause after the first failed pull. It doubles up to failedPause. If the other side is
	// busy, the maximum is longer by busyPerMember for each member, so that of a thousand nodes that all need a
	// snapshot, about 200 retry per second.
	minPause      = 25 * time.Millisecond
	failedPause   = 500 * time.Millisecond
	busyPerMember = 5 * time.Millisecond
)

var (
	errBusy     = errors.New("the other side serves too many pulls")
	errNotVoter = errors.New("only a voter can send a snapshot")
)

// puller fetches missing changes: one pull of a stream and one of a plane at a time.
type puller struct {
	peer        *Peer
	wakeStreams chan struct{} // signals that there may be a stream to pull
	wakePlanes  chan struct{} // the same for planes

	mu     sync.Mutex                   // guards all below
	wanted map[StreamID]*missingChanges // the streams that lack changes
	planes map[*planeState]Member       // members that may have more of a plane
}

// missingChanges describes what this node lacks of one stream.
type missingChanges struct {
	head    kv.Head           // the newest head that another member has shown; its signature is verified
	last    NodeID            // last member that was ahead; tried first
	urgent  bool              // no push will deliver all changes
	sources map[NodeID]Member // the members that have shown a newer head
	// votersFirst means that voters are tried first, because another member could not help.
	votersFirst bool
}

func newPuller(p *Peer) *puller {
	return &puller{
		peer: p, wakeStreams: make(chan struct{}, 1), wakePlanes: make(chan struct{}, 1),
		wanted: map[StreamID]*missingChanges{}, planes: map[*planeState]Member{},
	}
}

// want schedules a pull up to head, which the member from has and the caller has verified. If urgent is false, the changes may
// already be on their way in a push, so the pull first waits for about pushGrace.
func (q *puller) want(from Member, s Stream, head kv.Head, urgent bool) {
	q.mu.Lock()
	w := q.wanted[s.ID()]
	if w == nil {
		w = &missingChanges{sources: map[NodeID]Member{}}
		q.wanted[s.ID()] = w
	}
	switch relate(w.head, head) {
	case newer, first, higherEpoch:
		w.head = head
	}
	w.urgent = w.urgent || urgent
	if !from.ReadOnly {
		w.last = from.ID
	}
	if from.Address != "" {
		w.sources[from.ID] = from
	}
	q.mu.Unlock()
	notify.Wake(q.wakeStreams)
}

// run pulls whenever changes of a stream are wanted.
func (q *puller) run() {
	pauses := sleep.Backoff{Least: minPause}
	for {
		s, source := q.next()
		if q.mayBePushed(s) {
			if !sleep.For(q.peer.ctx, jitter(pushGrace)) {
				return
			}
			s, source = q.next()
		}
		busy := true
		switch {
		case s == nil:
			pauses.Reset()
			if !sleep.On(q.peer.ctx, q.wakeStreams) {
				return
			}
			continue
		case source.ID == "":
			// No member has the changes now.
		default:
			err := q.pull(s, source)
			if err == nil {
				pauses.Reset()
				continue
			}
			busy = errors.Is(err, errBusy)
		}
		pauses.Most = failedPause
		if busy {
			pauses.Most += time.Duration(len(q.peer.others())) * busyPerMember
		}
		if !q.waitAfterFailure(source, busy, pauses.Next()) {
			return
		}
	}
}

// mayBePushed reports whether a push may still deliver what a stream lacks, because only a head showed the
// gap. It returns true once; after that, the pull is urgent.
func (q *puller) mayBePushed(s Stream) bool {
	if s == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.wanted[s.ID()]
	if w == nil || w.urgent {
		return false
	}
	w.urgent = true
	return true
}

// waitAfterFailure waits after a failed pull from a member. Unless that member was busy, the pause ends early
// when there is another member to try: after a partition, no node should wait because of earlier failures. It
// returns false when the peer is closed.
func (q *puller) waitAfterFailure(tried Member, busy bool, d time.Duration) bool {
	elapsed := time.After(d)
	for busy || !q.hasOtherSource(tried) {
		select {
		case <-q.wakeStreams:
		case <-elapsed:
			return true
		case <-q.peer.ctx.Done():
			return false
		}
	}
	return sleep.For(q.peer.ctx, jitter(minPause))
}

// hasOtherSource reports whether the next pull would go to a member other than the given one.
func (q *puller) hasOtherSource(than Member) bool {
	_, source := q.next()
	return source.ID != "" && source.ID != than.ID
}

// next returns a stream that lacks changes, or nil if there is none, and the member to pull from.
func (q *puller) next() (Stream, Member) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.peer.o.Streams {
		w := q.wanted[s.ID()]
		if w == nil {
			continue
		}
		switch decide(s.Head(), w.head, q.peer.raftState()) {
		case replace:
			return s, q.source(w, maySendSnapshot)
		case pull:
			if m := q.source(w, maySendSnapshot); w.votersFirst && m.ID != "" {
				return s, m
			}
			return s, q.source(w, func(Member) bool { return true })
		}
		delete(q.wanted, s.ID())
	}
	return nil, Member{}
}

// maySendSnapshot reports whether a member can send whole snapshots: voters and learners.
func maySendSnapshot(m Member) bool { return m.Role != Edge }

// source returns the member to pull from, among those for which fit returns true. It prefers the member that last showed a newer
// head, then any member that has shown one, and then any living member. It returns the zero Member if there is none. The caller
// holds mu.
func (q *puller) source(w *missingChanges, fit func(Member) bool) Member {
	if m, ok := w.sources[w.last]; ok && fit(m) {
		return m
	}
	if m := anyOf(maps.Values(w.sources), fit); m.ID != "" {
		return m
	}
	return anyOf(slices.Values(q.peer.others()), fit)
}

// anyOf returns a random member for which fit returns true, or the zero Member. It copies no list, because it is called for a
// thousand members whenever a pull fails.
func anyOf(members iter.Seq[Member], fit func(Member) bool) (chosen Member) {
	n := 0
	for m := range members {
		if !fit(m) {
			continue
		}
		if n++; rand.IntN(n) == 0 {
			chosen = m
		}
	}
	return chosen
}

// pull pulls a stream from source. If that stalls, another member is tried as well.
func (q *puller) pull(s Stream, source Member) error {
	pull := func(ctx context.Context, source Member, onData func()) error {
		err := q.peer.pullFrom(ctx, s, source, onData)
		q.record(s, source, err)
		return err
	}
	return q.pullWithFallback(source, pull, func() (Member, bool) {
		wanted, source := q.next()
		return source, wanted == s
	})
}

// record records the result of a pull, so that the next one chooses a better source.
func (q *puller) record(s Stream, source Member, err error) {
	if err == nil {
		q.peer.count(&q.peer.counts.Pulls, 1)
		return
	}
	q.failed(s.ID(), source, err)
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.wanted[s.ID()]
	if w == nil {
		return
	}
	if !errors.Is(err, errBusy) {
		delete(w.sources, source.ID)
		if maySendSnapshot(source) { // another edge may have a longer history
			w.votersFirst = false
		}
	}
	if errors.Is(err, errNotVoter) {
		w.votersFirst = true
	}
}

// failed counts and logs a failed pull.
func (q *puller) failed(stream StreamID, source Member, err error) {
	q.peer.count(&q.peer.counts.PullsFailed, 1)
	q.peer.log.Debug("pull failed", "from", string(source.ID), "stream", int(stream), "err", err)
}

// pullFrom fetches the changes after this node's head from one member. It calls onData whenever data arrives.
func (p *Peer) pullFrom(ctx context.Context, s Stream, source Member, onData func()) error {
	c, theirs, err := p.openPull(ctx, source, onData)
	if err != nil {
		return err
	}
	defer c.Close()
	limit := time.AfterFunc(c.pullTime(), func() { c.Close() })
	defer limit.Stop()
	before := s.Head()
	if err := c.write(framePull, point{s.ID(), before}.encode()); err != nil {
		return err
	}
	for {
		kind, body, err := c.read(idleTime)
		if err != nil {
			return err
		}
		switch kind {
		case frameChanges:
			if p.leftToRaft() { // raft delivers changes again, and needs the bandwidth
				return nil
			}
			err = p.takeDelta(source, s, body)
		case frameSnapshot:
			limit.Stop()
			return p.receiveSnapshot(c, source, s, body)
		case frameEnd:
			if relate(before, s.Head()) == equal {
				return fmt.Errorf("node %s has nothing new", theirs.digest.id)
			}
			return nil
		case frameBusy:
			return errBusy
		case frameNotVoter:
			return errNotVoter
		case frameDiverged:
			return p.takeDivergence(source, s, body)
		case frameRefusal:
			return refusal(body)
		default:
			return fmt.Errorf("unexpected frame of kind %d", kind)
		}
		if err != nil {
			return err
		}
	}
}

// openPull connects to a member for a pull. The connection is closed when ctx is done.
func (p *Peer) openPull(ctx context.Context, source Member, onData func()) (*connection, hello, error) {
	c, theirs, err := p.open(ctx, source, toPull)
	if err != nil {
		return nil, hello{}, err
	}
	onData()
	c.onData = onData
	return c, theirs, nil
}

// takeDelta decodes and applies one frame of changes in the response to a pull.
func (p *Peer) takeDelta(from Member, s Stream, body []byte) error {
	c, err := decodeChanges(body)
	if err != nil {
		return err
	}
	if c.stream != s.ID() {
		return fmt.Errorf("changes belong to stream %d, not %d", c.stream, s.ID())
	}
	p.count(&p.counts.Received, len(c.list))
	p.knows(from, c.stream, c.upTo)
	return p.apply(from, s, c)
}

// takeDivergence handles the response that this node's head is not in the history of a node that is ahead.
func (p *Peer) takeDivergence(from Member, s Stream, body []byte) error {
	at, err := decodePoint(body)
	if err != nil {
		return err
	}
	if ours := s.Head(); relate(ours, at.head) == newer && p.verify(from, s, ours, at.head) {
		p.alarms.raise(Diverged, from, s.ID(), ours, at.head, nil)
	}
	return kv.ErrDiverged
}
