package rate

import (
	"fmt"
	"sync"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
)

// Connections counts a node's long-lived connections, in total and for each client, or else the requests of a route's
// clients. The zero Connections is ready to use. It must stay in use when the configuration changes, so that the counts stay correct.
type Connections struct {
	all     limit.Gate
	clients [64]clientCounts // by the client's hash, so that clients rarely wait for each other
}

type clientCounts struct {
	mu   sync.Mutex
	open map[uint64]int // no entry: 0
}

func (c *Connections) countsOf(client uint64) *clientCounts {
	return &c.clients[client%uint64(len(c.clients))]
}

// enter counts one more connection of a client, or returns false if it has reached limit.
func (c *Connections) enter(client uint64, limit int) bool {
	counts := c.countsOf(client)
	counts.mu.Lock()
	defer counts.mu.Unlock()
	if counts.open[client] >= limit {
		return false
	}
	if counts.open == nil {
		counts.open = map[uint64]int{}
	}
	counts.open[client]++
	return true
}

func (c *Connections) leave(client uint64) {
	counts := c.countsOf(client)
	counts.mu.Lock()
	defer counts.mu.Unlock()
	if counts.open[client]--; counts.open[client] == 0 {
		delete(counts.open, client)
	}
}

// clientConnection is a connection that counts for its client until it ends.
type clientConnection struct {
	connections *Connections
	client      uint64
}

// Finished implements exchange.Hook.
func (c *clientConnection) Finished(*exchange.Exchange, error) { c.connections.leave(c.client) }

// admit counts a request for a long-lived connection, or responds to it and returns false.
func (c *Connections) admit(x *exchange.Exchange, s *spec.Edge, counter Counter) bool {
	if s.MaxLongLived == 0 && s.MaxLongLivedPerClient == 0 || !limit.IsLongLived(&x.Request) {
		return true
	}
	if x.DryRun != nil {
		return c.explain(x, s)
	}
	// The limit for each client comes first, so that connections that exceed this limit don't count towards the
	// total limit.
	if most := s.MaxLongLivedPerClient; most > 0 {
		switch id, known := client(x); {
		case !known:
			counter.Unattributed(edgeName)
		case !c.enter(id, most):
			counter.Shed("long-lived")
			limit.FailLongLived(x, fmt.Sprintf(clientFull, most))
			return false
		default:
			x.OnFinish(&clientConnection{c, id})
		}
	}
	if most := int64(s.MaxLongLived); most > 0 {
		if !c.all.Enter(most) {
			counter.Shed("long-lived")
			limit.FailLongLived(x, gatewayFull)
			return false
		}
		x.OnFinish(&c.all)
	}
	return true
}

const (
	clientFull  = "The client has reached its limit of %d long-lived connections."
	gatewayFull = "The gateway has reached its limit of long-lived connections."
)

// explain is like admit for a dry run.
func (c *Connections) explain(x *exchange.Exchange, s *spec.Edge) bool {
	switch id, known := client(x); {
	case known && s.MaxLongLivedPerClient > 0 && c.openBy(id) >= s.MaxLongLivedPerClient:
		x.DryRun.GovernedBy("maxLongLivedPerClient" + inEdge)
		limit.FailLongLived(x, fmt.Sprintf(clientFull, s.MaxLongLivedPerClient))
	case s.MaxLongLived > 0 && c.all.Now() >= int64(s.MaxLongLived):
		x.DryRun.GovernedBy("maxLongLived" + inEdge)
		limit.FailLongLived(x, gatewayFull)
	default:
		return true
	}
	return false
}

func (c *Connections) openBy(client uint64) int {
	counts := c.countsOf(client)
	counts.mu.Lock()
	defer counts.mu.Unlock()
	return counts.open[client]
}

// Step returns the step that limits the concurrent requests of each client with a known address. It calls shed for each
// request that it refuses.
func (c *Connections) Step(most int, shed func()) exchange.Step {
	return exchange.Step{Name: "limit for each client", Request: func(x *exchange.Exchange) bool {
		switch id, known := client(x); {
		case !known, x.DryRun != nil && c.openBy(id) < most:
			return true
		case x.DryRun != nil:
			x.DryRun.GovernedBy("limits.maxConcurrentPerClient" + errcode.InRoute)
		case c.enter(id, most):
			x.OnFinish(&clientConnection{c, id})
			return true
		default:
			shed()
		}
		x.Fail(errcode.Overloaded.Problem(fmt.Sprintf("The client has reached its limit of %d concurrent requests.", most), failure.RetryAfter))
		return false
	}}
}
