package purge

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	// compareEvery is the interval at which a node with a cache asks a random other one for purges that it has missed.
	compareEvery = time.Second
	retryAfter   = 250 * time.Millisecond
)

// Link is the way to the other nodes.
type Link interface {
	// Gateways returns the names of the live nodes with a gateway by id, and a channel that is closed when they change.
	Gateways() (nodes map[string]string, changed <-chan struct{})
	// Absent returns the names of the gateways that don't count as alive. cutOff means that they are probably alive, and so
	// count as missing.
	Absent() (names []string, cutOff bool)
	// Relays reports whether a node passes on the purges of others.
	Relays(node string) bool
	// Call passes a message to Log.Answer on a node. It has a time limit.
	Call(ctx context.Context, node string, m Message) (Message, error)
}

// Spreader sends the purges of a node to all others, and fetches theirs.
type Spreader struct {
	log  *Log
	self string
	link Link

	added, confirmed notify.Signal

	mu    sync.Mutex // guards peers and its elements
	peers peer.Senders[progress]
}

// progress is how far another node has got.
type progress struct {
	has uint64 // how many of this process's purges it has confirmed
	at  time.Time
}

// Receipt says which nodes have applied a purge.
type Receipt = peer.Receipt

// NewSpreader returns the Spreader of the node with the id self. It sends nothing until Run.
func NewSpreader(log *Log, self string, link Link) *Spreader {
	return &Spreader{log: log, self: self, link: link}
}

// Purge applies a valid purge on this node. It returns when the receipt is enough, or ctx is done. The other nodes get
// the purge in any case.
func (s *Spreader) Purge(ctx context.Context, p Purge, enough func(Receipt) bool) Receipt {
	seq := s.log.add(p)
	s.added.Notify()
	s.log.save()
	hasPurge := func(id string) (time.Time, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if p := s.peers.Of[id]; p != nil && p.has >= seq {
			return p.at, true
		}
		return time.Time{}, id == s.self
	}
	wait := peer.Wait{
		Gateways: s.link.Gateways, Absent: s.link.Absent, Enough: enough,
		Progress: func(map[string]string) (peer.Confirmed, <-chan struct{}) { return hasPurge, s.confirmed.Next() },
	}
	return wait.Run(ctx)
}

// Run sends this node's purges to each node until it has confirmed them. It returns when ctx is done.
func (s *Spreader) Run(ctx context.Context) {
	defer s.peers.Wait()
	for {
		added := s.added.Next()
		var changed <-chan struct{}
		if s.log.made.Load() > 0 {
			var nodes map[string]string
			nodes, changed = s.link.Gateways()
			others := xslices.Except(slices.Collect(maps.Keys(nodes)), s.self)
			s.mu.Lock()
			s.peers.Update(ctx, others, func(string) *progress { return new(progress) }, s.send)
			s.mu.Unlock()
		}
		select {
		case <-added:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Spreader) send(ctx context.Context, id string, p *progress) {
	for ctx.Err() == nil && sleep.Until(ctx, s.added.Next, func() bool { return p.has < s.log.made.Load() }) == nil {
		made := s.log.made.Load()
		if s.sync(ctx, id) != nil {
			sleep.For(ctx, retryAfter)
			continue
		}
		s.mu.Lock()
		p.has, p.at = made, time.Now()
		s.mu.Unlock()
		s.confirmed.Notify()
	}
}

func (s *Spreader) sync(ctx context.Context, id string) error {
	return s.log.sync(func(m Message) (Message, error) { return s.link.Call(ctx, id, m) })
}

// Compare fetches missed purges from random nodes until ctx is done. That covers purges whose node has stopped.
func (s *Spreader) Compare(ctx context.Context) {
	isUseless := func(id string) bool { return id == s.self || !s.link.Relays(id) }
	for sleep.For(ctx, retryAfter) {
		nodes, changed := s.link.Gateways()
		if others := slices.DeleteFunc(slices.Collect(maps.Keys(nodes)), isUseless); len(others) > 0 {
			_ = s.sync(peer.Periodic(ctx), others[rand.IntN(len(others))]) // the next round asks another node
		}
		select {
		case <-time.After(compareEvery - retryAfter):
		case <-changed:
		case <-ctx.Done():
		}
	}
}
