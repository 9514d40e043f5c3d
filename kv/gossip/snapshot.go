package gossip

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"grapevine/kv"
)

// This file receives snapshots. A snapshot is the whole state of a stream, which a member sends in response to a pull in place of
// single changes. It arrives as one frame with the snapshot's head (its revision, hash and signature), then chunks of
// zstd-compressed data, and then an end frame.

const (
	// maxSnapshotBytes is the maximum size of an unpacked snapshot.
	maxSnapshotBytes = 1 << 30
	// maxWindow limits the memory of the zstd decoder, whatever a snapshot declares.
	maxWindow = 8 << 20
)

// receiveSnapshot reads a snapshot that the member from sends on c, and replaces the state of the stream s with it. body is the
// snapshot's first frame, which the caller has already read. The signature of the head does not cover the snapshot's entries, so a
// snapshot is accepted only from a node that may be a voter.
func (p *Peer) receiveSnapshot(c *connection, from Member, s Stream, body []byte) error {
	at, err := decodePoint(body)
	if err != nil {
		return err
	}
	if !p.provesVoter(c, from) {
		return errNotVoter
	}
	if err := p.mayRestore(s, at.head); err != nil {
		return err
	}
	if err := s.Verify(at.head); err != nil {
		p.alarms.raise(Forged, from, s.ID(), s.Head(), at.head, err)
		return err
	}
	unpacked, err := zstd.NewReader(&chunkReader{c: c}, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxSnapshotBytes))
	if err != nil {
		return err
	}
	defer unpacked.Close()
	// Restore calls the function after it has read the whole snapshot. Other changes are blocked only from then on, because the
	// snapshot may arrive slowly or never. The head is checked again, because the stream may have advanced meanwhile.
	locked := false
	err = s.Restore(io.LimitReader(unpacked, maxSnapshotBytes), func(head kv.Head) error {
		if err := p.lockApply(); err != nil {
			return err
		}
		locked = true
		return p.mayRestore(s, head)
	})
	if locked {
		defer p.unlockApply()
	}
	if err != nil {
		return err
	}
	p.count(&p.counts.Snapshots, 1)
	head := s.Head()
	p.applyBuffered(s)
	p.knows(from, s.ID(), head)
	p.log.Info("snapshot restored", "from", string(from.ID), "stream", int(s.ID()), "rev", head.Rev.String())
	return nil
}

// provesVoter reports whether the node at the other end of c is authenticated as a node that may be a voter. Without
// Options.Identify, the role that the member states is trusted.
func (p *Peer) provesVoter(c *connection, from Member) bool {
	if p.o.Identify == nil {
		return maySendSnapshot(from)
	}
	_, voter, err := p.o.Identify(c.Conn)
	return err == nil && voter
}

// mayRestore returns an error unless a snapshot at this head may replace the current state.
func (p *Peer) mayRestore(s Stream, theirs kv.Head) error {
	ours := s.Head()
	if v := decide(ours, theirs, p.raftState()); v != replace && v != pull {
		return fmt.Errorf("a snapshot at revision %s must not replace revision %s", theirs.Rev, ours.Rev)
	}
	return nil
}

// chunkReader is an io.Reader of a snapshot's compressed data. It reads the chunk frames from c, up to the end frame.
type chunkReader struct {
	c    *connection
	rest []byte // the unread part of the current frame
	end  bool   // the end frame has arrived
}

func (r *chunkReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.end {
			return 0, io.EOF
		}
		kind, body, err := r.c.read(idleTime)
		switch {
		case err != nil:
			return 0, err
		case kind == frameEnd:
			r.end = true
		case kind != frameChunk:
			return 0, fmt.Errorf("frame of kind %d within a snapshot", kind)
		}
		r.rest = body
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
