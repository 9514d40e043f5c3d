package health

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"grapevine/gateway/upstream/balance"
)

// Peers shares the results of health checks with the other nodes, so that only a few nodes need to make them. It
// is used by one goroutine.
type Peers interface {
	// Look returns the current state of the peers.
	Look() Outlook
	// Tell sends a result to the other nodes without blocking. If it returns an error, they won't get the
	// result.
	Tell(Finding) error
	// Withdraw removes the shared result of this node, so that no node relies on it.
	Withdraw(Subject)
}

// Outlook is a node's view of its peers. It is immutable.
type Outlook struct {
	// Self is this node's id. Nodes are the ids of all live nodes that make checks, including this one.
	Self  string
	Nodes []string
	// Received contains the results of the other live nodes.
	Received map[Subject][]PeerResult
	// Partial means that Received has only the subjects that have changed since the previous Look. A subject that has lost
	// all its results has an empty list.
	Partial bool
	// NodesChanged and ReceivedChanged are closed when Nodes or Received have changed. nil means never.
	NodesChanged, ReceivedChanged <-chan struct{}
}

// Subject identifies a check of a destination in a cluster.
type Subject struct{ Cluster, Question string }

// PeerResult is a result of another node. Count increases each time it is shared again.
type PeerResult struct {
	Node  string
	Up    bool
	Count uint64
}

// Finding is a result of this node's own checks.
type Finding struct {
	Subject   Subject
	Address   string
	Up        bool
	Why       string // reason of the failure, or ""
	Good, Bad uint64 // numbers of successful and failed checks of the address
	Count     uint64
}

// id returns an identifier that is the same on all nodes for equal checks.
func (c Check) id() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %d %d %d %d", c.Address, c.Path, c.Host, c.Statuses, c.Interval, c.Timeout, c.Rise, c.Fall))
	if c.TLS != "" { // the previous release must compute the same id
		sum = sha256.Sum256(append(sum[:], c.TLS...))
	}
	if c.HTTP2 {
		sum = sha256.Sum256(append(sum[:], "h2"...))
	}
	if c.Target.Address != "" || c.Headers != "" { // the target's headers are left out, because a weak secret could be guessed from the id
		sum = sha256.Sum256(append(sum[:], c.Target.Address+c.Headers...))
	}
	if c.Target.Scope != "" {
		sum = sha256.Sum256(append(sum[:], c.Target.Scope...))
	}
	return hex.EncodeToString(sum[:12])
}

// candidates is the set of nodes that can be elected to make a check.
type candidates struct {
	self   uint64
	others []uint64
}

func newCandidates(self string, nodes []string) candidates {
	e := candidates{self: hashOf(self)}
	for _, node := range nodes {
		if node != self {
			e.others = append(e.others, hashOf(node))
		}
	}
	return e
}

func hashOf(text string) uint64 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint64(sum[:])
}

// elects reports whether this node is one of the n that make a check. It uses rendezvous hashing (Thaler and
// Ravishankar, 1998): each node gets a pseudorandom number that depends only on its id and the check, and the n
// highest are chosen. So nodes with the same view of the cluster agree, and adding or removing a node only
// affects its own checks.
func (e candidates) elects(subject uint64, n int) bool {
	mine, higher := balance.Mix(e.self^subject), 0
	for _, other := range e.others {
		if balance.Mix(other^subject) > mine {
			if higher++; higher >= n {
				return false
			}
		}
	}
	return true
}
