package gossip

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"grapevine/kv"
)

const (
	// maxSnapshotBytes is the maximum size of an unpacked snapshot.
	maxSnapshotBytes = 1 << 30
	// maxWindow limits the memory of the zstd decoder, whatever a snapshot declares.
	maxWindow = 8 << 20
)

// takeSnapshot reads and restores the snapshot that follows. The signature of its head does not cover its
// entries, so only a voter is trusted.
func (p *Peer) takeSnapshot(c *connection, from Member, s Stream, body []byte) error {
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
	// Other changes are blocked only from here on, because the snapshot may arrive slowly or never.
	taking := false
	err = s.Restore(io.LimitReader(unpacked, maxSnapshotBytes), func(head kv.Head) error {
		if err := p.lockApply(); err != nil {
			return err
		}
		taking = true
		return p.mayRestore(s, head)
	})
	if taking {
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

// provesVoter reports whether the other end is authenticated as a possible voter.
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

// chunkReader reads the content of a snapshot's chunks.
type chunkReader struct {
	c    *connection
	rest []byte
	end  bool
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
