package usage

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

// sharing exchanges the counts of a Set or of Quotas with the other nodes, and saves them.
type sharing struct {
	counts  counts
	what    string // what the counts are for, in log lines
	began   time.Time
	changed notify.Signal // a table was added or removed
	nodes   atomic.Int64  // living nodes, including this one; 0 while Exchange doesn't run
	unsaved atomic.Bool
	// due and urgent wake the reports, and stale wakes the repairs.
	due, urgent, stale chan struct{}

	reporting sync.Mutex // is held during a round
	mu        sync.Mutex // guards peers
	peers     peer.Senders[receiver]
}

// counts is what sharing needs of a Set or of Quotas.
type counts interface {
	// tableIDs returns the values of Query.Table. There are none while nothing is counted.
	tableIDs() []uint64
	// isEmpty reports whether another node could fetch nothing from this one.
	isEmpty() bool
	// takeDue passes the counts that are to be reported to send, in parts of about fullMessage bytes.
	takeDue(send func(data []byte))
	merge(c Counts) error
	save(path string) (size int, err error)
}

func (s *sharing) init(c counts, what string) {
	s.counts = c
	s.what = what
	s.began = time.Now()
	s.due = make(chan struct{}, 1)
	s.urgent = make(chan struct{}, 1)
	s.stale = make(chan struct{}, 1)
}

// clock returns the milliseconds since the counts were created. Nodes need not agree on the time of day.
func (s *sharing) clock(at time.Time) int64 { return at.Sub(s.began).Milliseconds() }

func (s *sharing) now() int64 { return s.clock(time.Now()) }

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
func (s *sharing) Receive(r Report) error {
	s.mu.Lock()
	if p := s.peers.Of[r.Incomplete]; p != nil { // an unknown node is asked when it becomes known
		s.markStale(p)
	}
	s.mu.Unlock()
	return s.counts.merge(r.Counts)
}

// receiver is another node. The mu of sharing guards the fields after wake.
type receiver struct {
	id   string
	wake chan struct{}

	unsent  [][]byte // blocks, which all peers share
	size    int      // of unsent
	sending bool     // a report is on its way
	dropped bool     // the node may lack reports
	failing bool     // the last report has not arrived
	stale   bool     // this node may lack its reports
	// fetching is set while they are fetched.
	fetching bool
}

// Exchange shares the counts with the other nodes until ctx is done. Without tables, it sends nothing.
func (s *sharing) Exchange(ctx context.Context, link Link, logger *slog.Logger) {
	ctx = peer.Periodic(ctx)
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
		if len(s.counts.tableIDs()) > 0 {
			self, living, nodesChanged = link.Nodes()
		}
		others := xslices.Except(living, self)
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
func (s *sharing) newReceiver(id string) *receiver {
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
func (s *sharing) report(ctx context.Context) {
	var spent time.Time // urgent rounds have used their allowance up to this time
	for {
		if !sleep.On(ctx, s.due) {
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
		over := time.After(pause)
		sleep.For(ctx, min(max(time.Until(spent.Add(pause)), urgentPause), pause))
		select {
		case <-over:
		case <-s.urgent:
			spent = spent.Add(pause)
		case <-ctx.Done():
		}
	}
}

func (s *sharing) round() {
	s.reporting.Lock()
	defer s.reporting.Unlock()
	s.counts.takeDue(s.enqueue)
}

// Flush returns when the living nodes have received all reports, or ctx is done.
func (s *sharing) Flush(ctx context.Context) {
	s.round()
	for s.isSending() && sleep.For(ctx, urgentPause) {
	}
}

func (s *sharing) isSending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers.Of {
		if p.sending || p.size > 0 {
			return true
		}
	}
	return false
}

func (s *sharing) enqueue(data []byte) {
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
		p.unsent = nil
		p.size = 0
		p.dropped = true
	}
	p.unsent = append(p.unsent, data)
	p.size = p.size + len(data)
}

// send sends the reports for one node, so that a node that hangs delays no other.
func (s *sharing) send(ctx context.Context, link Link, self string, p *receiver, logger *slog.Logger) {
	for failures := 0; ; {
		if !sleep.On(ctx, p.wake) {
			return
		}
		s.mu.Lock()
		unsent, dropped := p.unsent, p.dropped
		p.unsent = nil
		p.size = 0
		p.dropped = false
		p.sending = len(unsent) > 0
		s.mu.Unlock()
		if len(unsent) == 0 && (!dropped || s.counts.isEmpty()) {
			continue
		}
		r := Report{Counts: Counts{Clock: s.now(), Data: slices.Concat(unsent...)}}
		if dropped {
			r.Incomplete = self
		}
		err := link.Report(ctx, p.id, r)
		s.mu.Lock()
		p.sending = false
		p.failing = err != nil
		if err != nil {
			p.add(r.Data)
			p.dropped = p.dropped || dropped
		}
		s.mu.Unlock()
		if err == nil {
			failures = 0
			continue
		}
		failures++
		if failures == warnAfter {
			logger.Warn("a node doesn't receive the counts of "+s.what+", so it may admit too many requests", "to", p.id, "err", err)
		}
		notify.Wake(p.wake)
		sleep.For(ctx, retryPause)
	}
}
