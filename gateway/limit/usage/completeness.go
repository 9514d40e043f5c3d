package usage

import (
	"context"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// Lacking returns the ids of the living gateways from which this node may lack counts, apart from their latest report. It asks
// them all, because a node doesn't notice that reports fail to arrive.
func (q *Quotas) Lacking(ctx context.Context, link Link) (lacking []string) {
	if !q.IsOn() {
		return nil
	}
	self, living, _ := link.Nodes()
	others := xslices.Except(living, self)
	query := Query{Lacks: self, From: quotaShards - 1, OnlyOwn: true} // the smallest page of a node that ignores Lacks
	lacks := peer.Map(others, peer.AllNodes, func(id string) bool {
		page, err := link.Fetch(ctx, id, query)
		return err != nil || page.Withheld || q.awaits(id)
	})
	for i, id := range others {
		if lacks[i] {
			lacking = append(lacking, id)
		}
	}
	return lacking
}

// owes reports whether a node may have missed reports of this one.
func (q *Quotas) owes(node string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.peers.Of[node]
	mayHaveMissed := p == nil || p.dropped || p.failing
	return mayHaveMissed && !q.isEmpty()
}

// awaits reports whether the counts of a node are still to be fetched.
func (q *Quotas) awaits(node string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.peers.Of[node]
	return p == nil || p.stale || p.fetching
}
