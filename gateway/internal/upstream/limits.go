package upstream

import (
	"errors"
	"fmt"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/limit"
)

// errFull means that the destination has reached maxConnections.
var errFull = errors.New("the destination has reached its request limit")

func (c *Cluster) shed(x *exchange.Exchange) {
	c.state.metrics.shed()
	failure.Unavailable(x, errcode.Overloaded, fmt.Sprintf("Cluster %s has reached its request limit.", c.ID))
}

func (c *Cluster) tooManyLongLived() string {
	return fmt.Sprintf("Cluster %s has reached its limit of %d long-lived connections.", c.ID, c.Planned.Policy.MaxLongLived)
}

// inFlight returns the number of this node's requests to the cluster.
func (c *Cluster) inFlight() (n int64) {
	for _, d := range c.destinations {
		n += d.load.Now()
	}
	return n
}

// Copies counts the unfinished copies of requests that mirrors send to the cluster.
func (c *Cluster) Copies() *limit.Gate {
	c.start()
	return &c.state.copies
}
