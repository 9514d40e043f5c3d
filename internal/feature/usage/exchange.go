package usage

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// Link reaches the other nodes. Its calls have a time limit.
type Link interface {
	// Nodes returns the ids of this node and of the living nodes that serve requests, and a channel that is closed when
	// these may have changed.
	Nodes() (self string, living []string, changed <-chan struct{})
	// Report calls Set.Receive on a node, and Fetch calls Set.Page.
	Report(ctx context.Context, node string, r Report) error
	Fetch(ctx context.Context, node string, q Query) (Page, error)
}

// Report has the counts of a node that have changed.
type Report struct {
	Counts
	// Incomplete is the sender's id if the receiver may have missed earlier reports, and should fetch them.
	Incomplete string `json:"incomplete,omitempty"`
}

// Receive merges the report of another node.
func (s *Set) Receive(r Report) error {
	s.mu.Lock()
	if p := s.peers.Of[r.Incomplete]; p != nil { // an unknown node is asked when it becomes known
		s.markStale(p)
	}
	s.mu.Unlock()
	return s.mergeMessage(r.Counts)
}

// receiver is another node. The Set's mu guards the fields after wake.
type receiver struct {
	id   string
	wake chan struct{}

	unsent  [][]byte // blocks, which all peers share
	size    int      // of unsent
	dropped bool     // the node may lack reports
	stale   bool     // this node may lack its reports
}

// Exchange shares the counts with the other nodes until ctx is done. Without tables, it sends nothing.
func (s *Set) Exchange(ctx context.Context, link Link, logger *slog.Logger) {
	var workers sync.WaitGroup
	defer workers.Wait()
	defer s.peers.Wait()
	workers.Go(func() { s.report(ctx) })
	workers.Go(func() { s.repair(ctx, link) })
	for ctx.Err() == nil {
		tablesChanged := s.changed.Next()
		var self string
		var living []string
		var nodesChanged <-chan struct{}
		if len(*s.tables.Load()) > 0 {
			self, living, nodesChanged = link.Nodes()
		}
		others := slices.DeleteFunc(slices.Clone(living), func(id string) bool { return id == self })
		s.mu.Lock()
		s.peers.Update(ctx, others, s.newReceiver, func(ctx context.Context, _ string, p *receiver) { s.send(ctx, link, self, p, logger) })
		s.nodes.Store(int64(len(s.peers.Of) + 1))
		s.mu.Unlock()
		select {
		case <-tablesChanged:
		case <-nodesChanged:
		case <-ctx.Done():
		}
	}
}

// newReceiver returns the state of a node that may lack all reports, and whose own this node may lack. The caller holds mu.
func (s *Set) newReceiver(id string) *receiver {
	p := &receiver{id: id, wake: make(chan struct{}, 1), dropped: true}
	s.markStale(p)
	notify.Wake(p.wake)
	return p
}

const (
	// A round sends a report to each node. The pause between two rounds grows with the cluster, so that a node makes at
	// most 50 calls a second.
	pausePerNode = 20 * time.Millisecond
	// Urgent counts end a pause after urgentPause. That may happen once for each pause, and urgentRounds times in a row.
	urgentPause  = time.Millisecond
	urgentRounds = 64
	// retryPause follows a failed call.
	retryPause = time.Second
	// warnAfter is the number of failed reports in a row that is logged. Fewer are usual when a node restarts.
	warnAfter = 10
)

// report passes the counts that are due to all peers, in rounds.
func (s *Set) report(ctx context.Context) {
	var spent time.Time // urgent rounds have used their allowance up to this time
	for {
		select {
		case <-s.due:
		case <-ctx.Done():
			return
		}
		select {
		case <-s.urgent: // this round includes it
		default:
		}
		s.round()
		pause := time.Duration(s.nodes.Load()) * pausePerNode
		if oldest := time.Now().Add(-urgentRounds * pause); spent.Before(oldest) {
			spent = oldest
		}
		over := time.NewTimer(pause)
		sleep.For(ctx, min(max(time.Until(spent.Add(pause)), urgentPause), pause))
		select {
		case <-over.C:
		case <-s.urgent:
			spent = spent.Add(pause)
		case <-ctx.Done():
		}
		over.Stop()
	}
}

func (s *Set) round() {
	for _, t := range *s.tables.Load() {
		for more := true; more; {
			var data []byte
			data, more = t.appendDue(nil)
			if len(data) > 0 {
				s.enqueue(data)
			}
		}
	}
}

func (s *Set) enqueue(data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers.Of {
		p.add(data)
		notify.Wake(p.wake)
	}
}

// add queues blocks. If they don't fit into one message, the node is told to fetch the counts instead.
func (p *receiver) add(data []byte) {
	if p.size+len(data) > maxMessage {
		p.unsent, p.size, p.dropped = nil, 0, true
	}
	p.unsent, p.size = append(p.unsent, data), p.size+len(data)
}

// send sends the reports for one node, so that a node that hangs delays no other.
func (s *Set) send(ctx context.Context, link Link, self string, p *receiver, logger *slog.Logger) {
	for failures := 0; ; {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		unsent, dropped := p.unsent, p.dropped
		p.unsent, p.size, p.dropped = nil, 0, false
		s.mu.Unlock()
		if len(unsent) == 0 && !dropped {
			continue
		}
		r := Report{Counts: Counts{Clock: s.now(), Data: slices.Concat(unsent...)}}
		if dropped {
			r.Incomplete = self
		}
		err := link.Report(ctx, p.id, r)
		if err == nil {
			failures = 0
			continue
		}
		failures++
		if failures == warnAfter {
			logger.Warn("a node doesn't receive the counts of rate limits, so it may admit too many requests", "to", p.id, "err", err)
		}
		s.mu.Lock()
		p.add(r.Data)
		p.dropped = p.dropped || dropped
		s.mu.Unlock()
		notify.Wake(p.wake)
		sleep.For(ctx, retryPause)
	}
}
