// Package dpop verifies proofs that a client has the key to which its token is bound (RFC 9449), and accepts each proof once.
// See docs/design/security.md#dpop.
package dpop

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

const (
	// period is how long a nonce is issued. It is accepted for twice as long.
	period = time.Minute
	// capacity is the most proofs that a node remembers for one nonce.
	capacity = 500_000
	// A key may only add a proof while the free places are more than reserve times those that it has.
	reserve = 8
)

// digest is half of a SHA-256 hash. A collision could only refuse a proof.
type digest [16]byte

func digestOf(text string) digest {
	sum := sha256.Sum256([]byte(text))
	return digest(sum[:])
}

// Use identifies a verified proof. It has nothing with which a request could be made.
type Use struct {
	Nonce string `json:"nonce"`
	Key   digest `json:"key"` // of the thumbprint
	ID    digest `json:"id"`  // of the thumbprint and jti
}

// Decision is the result of spending a proof.
type Decision string

// The decisions. Any other value counts as Unknown.
const (
	Unknown  Decision = "" // the client needs another nonce
	Accepted Decision = "accepted"
	Replayed Decision = "replayed"
)

// Cluster connects a Ledger to the ledgers of other nodes.
type Cluster struct {
	// Self is the id of this node.
	Self string
	// Ask returns the result of Record on another node, or Unknown.
	Ask func(ctx context.Context, node string, u Use) Decision
}

// Ledger issues the nonces of one node, and remembers the proofs that have used them. The zero value is ready for use, and
// accepts only its own nonces.
type Ledger struct {
	cluster atomic.Pointer[Cluster]

	mu                sync.Mutex // guards the fields below
	current, previous generation
}

// generation is a nonce with its proofs. They are only ever dropped together.
type generation struct {
	nonce string // RANDOM.NODE
	began time.Time
	spent map[digest]struct{}
	byKey map[digest]int
}

// Join makes the ledger ask other nodes about their nonces.
func (l *Ledger) Join(c *Cluster) { l.cluster.Store(c) }

// Nonce returns a nonce that is valid for at least a minute.
func (l *Ledger) Nonce() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.current.began) >= period {
		l.previous = l.current
		l.current = generation{nonce: rand.Text(), began: time.Now(), spent: map[digest]struct{}{}, byKey: map[digest]int{}}
		if c := l.cluster.Load(); c != nil {
			l.current.nonce += "." + c.Self
		}
	}
	return l.current.nonce
}

// Spend records a proof on the node that has issued its nonce.
func (l *Ledger) Spend(ctx context.Context, u Use) Decision {
	_, node, named := strings.Cut(u.Nonce, ".")
	c := l.cluster.Load()
	if c == nil || !named || node == c.Self {
		return l.Record(u)
	}
	exchange.WillBlock(ctx)
	return c.Ask(ctx, node, u)
}

// Record is like Spend, and never asks another node.
func (l *Ledger) Record(u Use) Decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := &l.current
	if u.Nonce != g.nonce {
		g = &l.previous
	}
	_, inCurrent := l.current.spent[u.ID]
	_, inPrevious := l.previous.spent[u.ID]
	switch {
	case u.Nonce != g.nonce || time.Since(g.began) >= 2*period:
		return Unknown
	case inCurrent || inPrevious:
		return Replayed
	case g.byKey[u.Key]*reserve >= capacity-len(g.spent):
		return Unknown
	}
	g.spent[u.ID] = struct{}{}
	g.byKey[u.Key]++
	return Accepted
}
