package upstream

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/balance"
)

// This file tells the reads in flight (see exchange.Request.IsRead) from the other exchanges, because a maintenance with allowReads
// neither waits for reads nor ends them.

// reader marks a cluster as the owner of a read, and readStream as the owner of an event stream in answer to a read.
type (
	reader     Cluster
	readStream Cluster
)

// OwnsReads implements exchange.ReadOwner.
func (*reader) OwnsReads() {}

// OwnsReads implements exchange.ReadOwner.
func (*readStream) OwnsReads() {}

// Finished implements exchange.Hook.
func (s *readStream) Finished(*exchange.Exchange, error) { s.state.readStreams.Add(-1) }

// OwnerOf returns the argument of Exchange.Hold for an exchange that the cluster serves.
func (c *Cluster) OwnerOf(x *exchange.Exchange) any {
	if x.Request.IsRead() {
		return (*reader)(c)
	}
	return c
}

// NonReadsInFlight is like InFlight, but leaves out the reads.
func (r *Registry) NonReadsInFlight(id string) int64 {
	return r.countInFlight(id, func(l *balance.Load) int64 { return int64(l.NonReads.Load()) })
}

// ReadStreams counts a cluster's open event streams in answer to reads.
func (r *Registry) ReadStreams(id string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.states[id]; s != nil {
		return s.readStreams.Load()
	}
	return 0
}
