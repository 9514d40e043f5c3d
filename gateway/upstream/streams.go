package upstream

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
)

// stream marks a cluster as the owner of a long-lived exchange: a WebSocket or an event stream (see Exchange.Hold).
// The owner of any other exchange is a *Cluster. Reads have their own owners, see reads.go.
type stream Cluster

// BeginStream marks an exchange as a WebSocket or an event stream, and counts it until it ends.
func (c *Cluster) BeginStream(x *exchange.Exchange) {
	c.start()
	if x.Request.IsRead() {
		x.HoldStream((*readStream)(c))
		c.state.readStreams.Add(1)
		x.OnFinish((*readStream)(c))
	} else {
		x.HoldStream((*stream)(c))
	}
	c.state.streams.Add(1)
	if r := queued.Get(x); r != nil && limit.IsLongLived(&x.Request) { // as in limit.BeginStream
		r.LeaveSlot()
	}
	x.OnFinish((*streamOfCluster)(c.state))
}

// ClusterOf returns the id of the cluster that owns an exchange, or "", and whether the exchange is long-lived.
func ClusterOf(by any) (id string, isStream bool) {
	switch c := by.(type) {
	case *Cluster:
		return c.ID, false
	case *reader:
		return c.ID, false
	case *readStream:
		return c.ID, true
	case *stream:
		return c.ID, true
	case *exchange.Subscription:
		return ClusterOf(c.Owner)
	}
	return "", false
}

// streamOfCluster is a hook for exchanges. When a long-lived connection ends, it subtracts 1 from the number of the
// cluster's open connections.
type streamOfCluster clusterState

// Finished implements exchange.Hook.
func (s *streamOfCluster) Finished(*exchange.Exchange, error) { s.streams.Add(-1) }
