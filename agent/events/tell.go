package events

import (
	"context"
	"time"

	"grapevine/internal/base/peer"
)

// This file saves the reporter most calls to the nodes that are no replicas: such a node tells the reporter when its report has
// changed, and is then asked for it.

// askAgainAfter is how often the reporter asks a node that has told it nothing. A node tells only the reporter that has asked last.
const askAgainAfter = 30 * time.Second

// listener is a reporter that wants to be told when the report of this node no longer has a hash. The zero value stands for the
// current reporter, which may have a report from before this node's start.
type listener struct{ id, reportHash string }

// noteListener records who has asked for this node's report, and reports whether this node will tell it of a change. It can't
// without certificates, because the reporter wouldn't know who calls, or without a gateway, because it then has no rounds.
func (r *Recorder) noteListener(caller string, listens bool, reportHash string) bool {
	if !listens || caller == "" || r.o.Gateway == nil {
		r.listener.Store(nil)
		return false
	}
	r.listener.Store(&listener{caller, reportHash})
	return true
}

// notifyListener calls the listener if this node's report has changed. One call suffices, so that the reporter of a large cluster isn't
// called again by all nodes that still wait for their turn.
func (r *Recorder) notifyListener(ctx context.Context) {
	l := r.listener.Load()
	if l == nil || l.reportHash == hashOf(r.report()) {
		return
	}
	to := l.id
	if to == "" && r.o.Cluster.Leader() != "" {
		to = reporterOf(r.o.Cluster)
	}
	if to == "" {
		return
	}
	_, err := r.call(peer.Periodic(ctx), peer.Member{ID: to}, Request{Changed: true})
	if err == nil { // otherwise the next round tries again
		r.listener.CompareAndSwap(l, nil)
	}
}

// noteChanges marks the participants that have told this node of a change.
func (r *reporter) noteChanges() {
	for _, p := range r.peers {
		if _, hasTold := r.changed.LoadAndDelete(p.ID); hasTold {
			p.tells = false // until it is asked again
		}
	}
}

// mayHaveNews reports whether a node that is no replica must be asked.
func (r *reporter) mayHaveNews(p *participant) bool {
	return !p.tells || p.unmerged || !p.failingSince.IsZero() || len(r.doubts) > 0 || time.Since(p.polled) >= askAgainAfter
}
