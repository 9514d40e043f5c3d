package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/api"
	"grapevine/internal/peer"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

// awaitRequest is a request to the leader to wait until nodes serve a revision.
type awaitRequest struct {
	Epoch uint32    `json:"epoch"`
	Rev   uint64    `json:"rev"`
	Share api.Share `json:"share"`
	// Patience is how long the caller waits; 0 means until the call ends.
	Patience time.Duration `json:"patience"`
}

// Await: see api.Cluster. It calls the leader, because all nodes immediately report to it what they serve.
// Without a leader, it uses the reports that reach this node.
func (n *Node) Await(ctx context.Context, rev kv.Rev, share api.Share) api.Receipt {
	m, err := n.in()
	if err != nil {
		return api.Receipt{Of: 1, Missing: []string{n.o.Name}}
	}
	began := time.Now()
	request := awaitRequest{Epoch: rev.Epoch, Rev: rev.Rev, Share: share}
	receipt, err := m.askReceipt(ctx, request)
	if err != nil {
		receipt, _ = m.awaitHere(ctx, request)
		receipt.Took = time.Since(began)
	}
	return receipt
}

// receiptMargin is how long before the end of this node's patience the leader responds, so that the response
// arrives in time.
const receiptMargin = 100 * time.Millisecond

func (m *member) askReceipt(ctx context.Context, q awaitRequest) (api.Receipt, error) {
	if m.lead.leads() {
		return m.awaitHere(ctx, q)
	}
	to := m.lead.response()
	if to.Address == "" {
		return api.Receipt{}, &errNotLeader{}
	}
	q.Patience = peer.DefaultTimeout
	if deadline, bounded := ctx.Deadline(); bounded {
		q.Patience = max(time.Until(deadline)-receiptMargin, time.Millisecond)
	}
	receipt, err := callAwait.Do(ctx, m.client, byID(to.Node), q)
	if leader, known := m.n.facts().of[to.Node]; err == nil && known && leader.Level < absentLevel {
		m.addAbsent(&receipt)
	}
	return receipt, err
}

// absentLevel is the first feature level whose receipts include the absent gateways.
const absentLevel = 3

// addAbsent adds the gateways that don't count as alive to a receipt.
func (m *member) addAbsent(r *api.Receipt) {
	absent, cutOff := m.absentGateways()
	if !cutOff {
		r.Unreachable = nodeNames(absent)
		return
	}
	r.Of, r.Missing = r.Of+len(absent), append(r.Missing, nodeNames(absent)...)
	slices.Sort(r.Missing)
}

// awaitHere waits for the reports that reach this node.
func (m *member) awaitHere(ctx context.Context, q awaitRequest) (api.Receipt, error) {
	if q.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.Patience)
		defer cancel()
	}
	began := time.Now()
	rev := kv.Rev{Epoch: q.Epoch, Rev: q.Rev}
	seen := map[gossip.NodeID]bool{}
	var receipt api.Receipt
	enough := func() bool { return receipt.Nodes >= q.Share.Of(receipt.Of) }
	for {
		members, applied := m.gossip.Changed(), m.gossip.AppliedChanged()
		m.count(&receipt, rev, seen, began)
		if enough() || ctx.Err() != nil {
			m.addAbsent(&receipt)
		}
		if enough() && members == m.gossip.Changed() || ctx.Err() != nil { // a node that has just returned is not counted yet
			if !enough() {
				receipt.Took = time.Since(began)
			}
			slices.Sort(receipt.Missing)
			return receipt, nil
		}
		m.gossip.Pace(ctx)
		select {
		case <-members:
		case <-applied:
		case <-ctx.Done():
		}
	}
}

// count updates a receipt. seen contains the nodes counted before.
func (m *member) count(r *api.Receipt, rev kv.Rev, seen map[gossip.NodeID]bool, began time.Time) {
	applied := m.gossip.Applied()
	r.Nodes, r.Of, r.Missing, r.Unreachable = 0, 0, nil, nil
	var latest time.Time // of the reports that are counted for the first time
	for member := range m.gossip.EachMember() {
		if !serves(member) {
			continue
		}
		r.Of++
		if at := applied[member.ID].Rev; at.Compare(rev) < 0 {
			r.Missing = append(r.Missing, member.Name)
			continue
		}
		r.Nodes++
		if since := applied[member.ID].Since; !seen[member.ID] && !since.Before(latest) {
			latest, r.Slowest, r.Took = since, member.Name, time.Since(began)
		}
		seen[member.ID] = true
	}
}
