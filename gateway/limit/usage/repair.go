package usage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// Query asks for the counts of a table, from a position on.
type Query struct {
	Table uint64 `json:"table,string"`
	From  int    `json:"from,omitempty"`
	// OnlyOwn leaves out what the node knows about other nodes.
	OnlyOwn bool `json:"onlyOwn,omitempty"`
	// Consumer asks Quotas only for the current counts of this consumer.
	Consumer string `json:"consumer,omitempty"`
	// Lacks asks Quotas only whether the node with this id lacks some of its counts.
	Lacks string `json:"lacks,omitempty"`
}

// Page is the response to a Query.
type Page struct {
	Counts
	// Next is the position of the next page, or 0 if this is the last one.
	Next int `json:"next,omitempty"`
	// Withheld is the answer to Query.Lacks.
	Withheld bool `json:"withheld,omitempty"`
}

// Page responds to the query of another node. An unknown table has no counts.
func (s *Set) Page(q Query) (p Page, err error) {
	if q.From < 0 || q.From >= shards {
		return p, fmt.Errorf("the position %d is not between 0 and %d", q.From, shards-1)
	}
	if t := (*s.tables.Load())[q.Table]; t != nil {
		for p.Next = q.From; p.Next < shards && len(p.Data) < fullMessage; p.Next++ {
			p.Data = t.appendShard(p.Data, p.Next, q.OnlyOwn)
		}
	}
	p.Clock = s.now()
	p.Next = p.Next % shards
	return p, nil
}

// markStale has the counts of a node fetched. The caller holds s.mu.
func (s *sharing) markStale(p *receiver) {
	p.stale = true
	notify.Wake(s.stale)
}

const (
	// completeFetches is how many nodes are asked for all that they know, which includes the counts of processes that have
	// ended. The others are asked only for their own counts.
	completeFetches = 2
	// pagePause keeps a repair from using all of the network and a processor.
	pagePause = 20 * time.Millisecond
)

// repair fetches the counts of the nodes whose reports may have been missed, from one node at a time.
func (s *sharing) repair(ctx context.Context, link Link) {
	for {
		if !sleep.On(ctx, s.stale) {
			return
		}
		s.mu.Lock()
		peers := slices.Collect(maps.Values(s.peers.Of))
		s.mu.Unlock()
		fetched := 0
		failed := false
		for _, p := range peers {
			s.mu.Lock()
			stale := p.stale && s.peers.Of[p.id] == p
			p.stale = false
			p.fetching = stale
			s.mu.Unlock()
			if !stale {
				continue
			}
			readOnly, err := s.fetch(ctx, link, p.id, fetched >= completeFetches)
			s.mu.Lock()
			p.fetching = false
			switch {
			case err != nil:
				failed = true
				s.markStale(p)
			case !readOnly: // the counts of other nodes are not accepted from it
				fetched++
			}
			s.mu.Unlock()
		}
		if failed && !sleep.For(ctx, retryPause) {
			return
		}
	}
}

func (s *sharing) fetch(ctx context.Context, link Link, node string, onlyOwn bool) (readOnly bool, err error) {
	for _, id := range s.counts.tableIDs() {
		if readOnly, err = s.fetchTable(ctx, link, node, Query{Table: id, OnlyOwn: onlyOwn}); err != nil {
			return false, err
		}
	}
	return readOnly, nil
}

func (s *sharing) fetchTable(ctx context.Context, link Link, node string, q Query) (readOnly bool, _ error) {
	for {
		page, err := link.Fetch(ctx, node, q)
		err = errors.Join(err, s.counts.merge(page.Counts))
		if err != nil {
			return false, err
		}
		if page.Next <= q.From || page.Next >= max(shards, quotaShards) {
			return page.ReadOnly, nil
		}
		q.From = page.Next
		sleep.For(ctx, pagePause)
	}
}
