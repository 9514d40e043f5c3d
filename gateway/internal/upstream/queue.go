package upstream

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/plan"
	"grapevine/internal/feature/queue"
)

// A cluster with a queue leaves maxConcurrent and maxConnections to it. A request waits before the adaptive limit and the
// circuit breaker, so that neither counts it. It only waits again if it needs another destination.

// queueFor returns the queue of a new cluster, or nil. The queue is kept while the cluster's id has one. The caller holds
// r.mu.
func (r *Registry) queueFor(c *Cluster) *queue.Queue {
	p := c.Planned.Policy
	if p.Queue == nil {
		r.Queues.Drop(c.state.monitor.queue.Load())
		return nil
	}
	q := r.Queues.Open(c.ID, c.state.metrics.name())
	q.Configure(queue.Settings{
		MaxConnections: p.MaxConnections, MaxConcurrent: p.MaxConcurrent, Shared: p.Queue.Scope == "cluster",
		Size: cmp.Or(p.Queue.Size, defaultQueueSize), Timeout: plan.FirstSet(defaultQueueTimeout, p.Queue.Timeout),
	})
	c.state.monitor.queue.Store(q)
	return q
}

const (
	defaultQueueSize    = 1000
	defaultQueueTimeout = 30 * time.Second
)

// tickets has the ticket of an exchange in the queue of the last cluster that it was sent to.
var tickets exchange.Slot[*queue.Ticket]

// ticketHook closes a ticket.
type ticketHook queue.Ticket

func (t *ticketHook) Finished(*exchange.Exchange, error) { (*queue.Ticket)(t).Close() }

// ticket returns the ticket of an exchange in the cluster's queue, and takes one if it has none.
func (c *Cluster) ticket(x *exchange.Exchange) *queue.Ticket {
	t := tickets.Get(x)
	if t == nil || t.Queue() != c.queue {
		t = c.queue.Enter()
		tickets.Set(x, t)
		x.OnFinish((*ticketHook)(t))
	}
	return t
}

// sendInTurn waits for a place, and sends x to the cluster that is the newest by then. So a destination that appears or
// recovers receives the requests that wait.
func (c *Cluster) sendInTurn(x *exchange.Exchange, w *Policy) {
	now, preferred := c, queue.Destination(0)
	err := wait(x, c.ticket(x), func() queue.Need {
		now = c.newestFor(w)
		if now.queue != c.queue || now.breaker != nil && now.breaker.Wait() > 0 {
			return queue.Need{}
		}
		need := queue.Need{Slot: true}
		if l := now.lineupFor(&x.Request, w.route); l != nil && now.Planned.Policy.MaxConnections > 0 {
			need.Destinations = now.choices(l, &x.Request, now.indexOf(l, preferred))
		}
		if len(need.Destinations) > 0 {
			preferred = need.Destinations[0]
		}
		return need
	})
	switch {
	case err != nil:
		c.failInQueue(x, err)
	case now.queue != c.queue:
		now.sendWithinLimit(x, w)
	default:
		now.sendAdmitted(x, w)
	}
}

// wait is Ticket.Wait for an exchange. Its error is one of package queue, or that of an attempt.
func wait(x *exchange.Exchange, t *queue.Ticket, need func() queue.Need) error {
	ctx, before := x.Context(), t.Waited
	if left, ok := x.TimeLeft(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, left)
		defer cancel()
	}
	err := t.Wait(ctx, need)
	x.Queued += max(t.Waited-before, 1)
	switch {
	case err == nil || isQueueError(err):
		return err
	case x.Context().Err() == nil:
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: errDeadline}
	}
	return &exchange.AttemptError{Phase: x.Ended(), Err: err}
}

func isQueueError(err error) bool { return err == queue.ErrFull || err == queue.ErrTimeout }

func (c *Cluster) failInQueue(x *exchange.Exchange, err error) {
	switch err {
	case queue.ErrFull:
		failure.Unavailable(x, errcode.QueueFull, fmt.Sprintf("Cluster %s is busy, and its queue is full.", c.ID))
	case queue.ErrTimeout:
		failure.Unavailable(x, errcode.QueueTimeout, fmt.Sprintf("Cluster %s had no free place for the request in time.", c.ID))
	default:
		failAttempt(x, err)
	}
}

// choices returns the destinations at which a request's first attempt may take a place. preferred is the index of the
// one to begin with, or -1 for the balancer's choice. A request that belongs to a destination waits for that one.
func (c *Cluster) choices(l *lineup, x *exchange.Request, preferred int) []queue.Destination {
	if own := c.own(l, x); own >= 0 {
		return []queue.Destination{c.idOf(own)}
	}
	if preferred < 0 {
		preferred = c.first(l, x)
	}
	return c.choicesAfter(l, preferred, nil)
}

// choicesAfter returns first, and then the other usable destinations except those in tried, the balancer's before the
// rest. It returns nil if first is -1.
func (c *Cluster) choicesAfter(l *lineup, first int, tried []int) []queue.Destination {
	if first < 0 {
		return nil
	}
	choices := []queue.Destination{c.idOf(first)}
	var later []queue.Destination
	for step := 1; step < len(c.destinations); step++ {
		switch i := (first + step) % len(c.destinations); {
		case !l.keepsClients[i] || slices.Contains(tried, i):
		case l.use(i, c.destinations[i]) == UseYes:
			choices = append(choices, c.idOf(i))
		default:
			later = append(later, c.idOf(i))
		}
	}
	return append(choices, later...)
}

func (c *Cluster) idOf(i int) queue.Destination {
	return queue.DestinationAt(c.destinations[i].address)
}

// indexOf returns the index of a usable destination, or -1.
func (c *Cluster) indexOf(l *lineup, id queue.Destination) int {
	for i := 0; id != 0 && i < len(c.destinations); i++ {
		if l.keepsClients[i] && c.idOf(i) == id {
			return i
		}
	}
	return -1
}

// queuesForDestinations reports whether each attempt needs a place from the queue.
func (c *Cluster) queuesForDestinations() bool {
	return c.queue != nil && c.Planned.Policy.MaxConnections > 0
}

// maxConnections returns the limit that a destination enforces itself.
func (c *Cluster) maxConnections() int64 {
	if c.queue != nil {
		return 0
	}
	return int64(c.Planned.Policy.MaxConnections)
}

// firstWithPlace is like first, with a place from the queue if one is needed. Usually, sendInTurn has it already.
func (c *Cluster) firstWithPlace(l *lineup, x *exchange.Exchange) (int, error) {
	if !c.queuesForDestinations() {
		return c.first(l, &x.Request), nil
	}
	if held := c.indexOf(l, c.ticket(x).Destination()); held >= 0 {
		return held, nil
	}
	first := c.first(l, &x.Request)
	if own := c.own(l, &x.Request); own >= 0 {
		return c.reserve(l, x, own, []queue.Destination{c.idOf(own)})
	}
	return c.reserve(l, x, first, c.choicesAfter(l, first, nil))
}

// reserve waits for a place at one of the choices, and returns its index. first is the index of the first choice.
func (c *Cluster) reserve(l *lineup, x *exchange.Exchange, first int, choices []queue.Destination) (int, error) {
	t := c.ticket(x)
	if err := wait(x, t, func() queue.Need { return queue.Need{Destinations: choices} }); err != nil {
		return first, err
	}
	if held := c.indexOf(l, t.Destination()); held >= 0 {
		return held, nil
	}
	return first, nil
}

// vacate gives up the place of an attempt that has ended without a response for the client.
func (c *Cluster) vacate(x *exchange.Exchange) {
	if c.queue != nil {
		c.ticket(x).LeaveDestination()
	}
}
