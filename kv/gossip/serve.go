package gossip

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"grapevine/kv"
)

// This file responds to pulls, in which another node asks for the changes that it lacks. For a stream, the request has that node's
// head, which identifies its latest change. The response is a delta, the changes after that head, or a snapshot of the whole state
// if this node no longer has these changes.

// deltaBytes is the approximate size of a delta's frames.
const deltaBytes = 256 << 10

// servePull reads the request of a pull of a stream or a plane, and responds to it.
func (p *Peer) servePull(c *connection, theirs hello) error {
	kind, body, err := c.read(helloTime)
	if err != nil {
		return err
	}
	if kind == frameVector {
		return p.inTurn(c, theirs, func() error { return p.answerVector(c, p.sender(theirs.digest), body) })
	}
	if kind != framePull {
		return fmt.Errorf("unexpected frame of kind %d", kind)
	}
	asked, err := decodePoint(body)
	if err != nil {
		return err
	}
	s := p.stream(asked.stream)
	if s == nil {
		return c.write(frameRefusal, fmt.Appendf(nil, "stream %d is unknown", asked.stream))
	}
	return p.inTurn(c, theirs, func() error { return p.answerPull(c, p.sender(theirs.digest), s, asked.head) })
}

// inTurn calls answer if the limits of concurrent pulls allow it. Otherwise it responds that this node is busy.
func (p *Peer) inTurn(c *connection, theirs hello, answer func() error) error {
	if !p.beginPull(theirs.digest.id) {
		p.count(&p.counts.PullsBusy, 1)
		return c.write(frameBusy, nil)
	}
	defer p.endPull(theirs.digest.id)
	p.count(&p.counts.PullsServed, 1)
	return answer()
}

// beginPull takes a slot for a node's pull. A node gets one slot, so that a node that doesn't read its response
// can't block others. It gets a second one while half of all slots are free, for a retry beside a stalled pull.
func (p *Peer) beginPull(id NodeID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.serving >= maxPullsServed || p.pulling[id] > 1 || p.pulling[id] == 1 && p.serving >= maxPullsServed/2 {
		return false
	}
	p.serving++
	p.pulling[id]++
	return true
}

func (p *Peer) endPull(id NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serving--
	if p.pulling[id]--; p.pulling[id] == 0 {
		delete(p.pulling, id)
	}
}

// answerPull sends a delta or a snapshot to a member whose head of the stream s is since. It sends only the end frame if this node
// has nothing newer.
func (p *Peer) answerPull(c *connection, from Member, s Stream, since kv.Head) error {
	switch relate(s.Head(), since) {
	case older:
		return p.sendDelta(c, from, s, since)
	case blank, lowerEpoch:
		return p.sendSnapshot(c, s)
	}
	return c.write(frameEnd, nil)
}

// sendDelta sends changes until the other side is up to date.
func (p *Peer) sendDelta(c *connection, from Member, s Stream, since kv.Head) error {
	for {
		list, upTo, err := s.Delta(since, deltaBytes)
		switch {
		case errors.Is(err, kv.ErrCompacted):
			return p.sendSnapshot(c, s)
		case errors.Is(err, kv.ErrDiverged):
			p.contradicts(from, s, s.Head(), since)
			return c.write(frameDiverged, point{s.ID(), s.Head()}.encode())
		case err != nil && !errors.Is(err, kv.ErrFuture):
			return errors.Join(err, c.write(frameRefusal, []byte("the history can't be read")))
		case len(list) == 0:
			return c.write(frameEnd, nil)
		}
		if err := c.write(frameChanges, changes{stream: s.ID(), since: since, upTo: upTo, list: list}.encode()); err != nil {
			return err
		}
		since = upTo
	}
}

// sendSnapshot sends the whole state. Only voters and learners may, because receivers don't trust an edge.
func (p *Peer) sendSnapshot(c *connection, s Stream) error {
	if p.self().Role == Edge {
		return c.write(frameNotVoter, nil)
	}
	head, write := s.Snapshot()
	if err := c.write(frameSnapshot, point{s.ID(), head}.encode()); err != nil {
		return err
	}
	packed, err := zstd.NewWriter(chunkWriter{c}, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	if err := errors.Join(write(packed), packed.Close()); err != nil {
		return err
	}
	p.count(&p.counts.SnapshotsServed, 1)
	return c.write(frameEnd, nil)
}

// chunkWriter is an io.Writer that sends a snapshot's data on c, in frames of at most chunkBytes.
type chunkWriter struct{ c *connection }

var _ io.Writer = chunkWriter{}

func (w chunkWriter) Write(b []byte) (int, error) {
	written := 0
	for chunk := range slices.Chunk(b, chunkBytes) {
		if err := w.c.write(frameChunk, chunk); err != nil {
			return written, err
		}
		written += len(chunk)
	}
	return written, nil
}
