package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// peers holds the time of the last message from each server, and the end of its log.
type peers struct {
	mu   sync.Mutex // guards byID
	byID map[raft.ServerID]peerState
}

// peerState is what this node knows about another raft server.
type peerState struct {
	heard time.Time // when the last message from it arrived
	last  uint64    // index of the last entry in its log
	// unsent is why no snapshot has reached the peer since unsentSince; nil if one has, or none was needed.
	unsent      error
	unsentSince time.Time
	// silent is the time when the method silence first found the peer unreachable. It is zero if the peer is reachable.
	silent time.Time
	outage outage // its current run of failed calls
	// contact tells whether the link is slow. It counts only responses and the progress of large transfers, whereas heard
	// also counts the calls that the peer makes.
	contact contact
	// confirmedCall is the number of the latest call in which the peer has accepted the term confirmedTerm.
	confirmedCall, confirmedTerm uint64
}

func newPeers() *peers { return &peers{byID: map[raft.ServerID]peerState{}} }

// heard records that a message from a peer has arrived.
func (p *peers) heard(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[id]
	known.heard = time.Now()
	p.byID[id] = known
}

// responded records a peer's response, or progress of a large transfer to it. isSlow says that the link seems slow.
func (p *peers) responded(id raft.ServerID, isSlow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[id]
	known.contact.note(isSlow)
	known.heard = known.contact.last
	p.byID[id] = known
}

// confirmed records that a peer has accepted the term of the call with this number.
func (p *peers) confirmed(id raft.ServerID, term, call uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.byID[id]; call > known.confirmedCall {
		known.confirmedCall, known.confirmedTerm = call, term
		p.byID[id] = known
	}
}

// heardLast records a peer's response to AppendEntries: the index of the last entry in its log,
// and whether it accepted new entries.
func (p *peers) heardLast(id raft.ServerID, last uint64, accepted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[id]
	known.last = last
	if accepted {
		known.unsent = nil
	}
	p.byID[id] = known
}

// snapshotSent records that a snapshot has reached a peer (nil), or why it has not.
func (p *peers) snapshotSent(id raft.ServerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[id]
	if err != nil && known.unsent == nil {
		known.unsentSince = time.Now()
	}
	known.unsent = err
	p.byID[id] = known
}

// silence returns how long a peer has been unreachable, or 0 if it is reachable. The time counts from the first
// call of silence that finds it unreachable.
func (p *peers) silence(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[id]
	switch {
	case time.Since(known.heard) <= reachableFor:
		known.silent = time.Time{}
	case known.silent.IsZero():
		known.silent = time.Now()
	}
	p.byID[id] = known
	if known.silent.IsZero() {
		return 0
	}
	return max(time.Since(known.silent), 1)
}

// forgetTerm removes the failures that this node has found as the leader. Only a leader notices when they end, so in a later
// term they would seem to have lasted ever since.
func (p *peers) forgetTerm() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, known := range p.byID {
		known.silent = time.Time{}
		known.unsent = nil
		p.byID[id] = known
	}
}

func (p *peers) get(id raft.ServerID) peerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byID[id]
}
