package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/queue"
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
		MaxConnections: p.MaxConnections, MaxConcurrent: p.MaxConcurrent, Shared: p.Queue.Scope == "cluster", OwnerRegion: p.Queue.OwnerRegion,
		Size: cmp.Or(p.Queue.Size, defaultQueueSize), Timeout: plan.FirstSet(defaultQueueTimeout, p.Queue.Timeout),
	})
	c.state.monitor.queue.Store(q)
	return q
}

const (
	defaultQueueSize    = 1000
	defaultQueueTimeout = 30 * time.Second
)

// queued has the request of an exchange in the queue of the last cluster that it was sent to.
var queued exchange.Slot[*queue.Request]

// queuedHook closes a request in a queue.
type queuedHook queue.Request

func (r *queuedHook) Finished(*exchange.Exchange, error) { (*queue.Request)(r).Close() }

// inQueue returns the request of an exchange in the cluster's queue, and adds one if it has none.
func (c *Cluster) inQueue(x *exchange.Exchange) *queue.Request {
	r := queued.Get(x)
	if r == nil || r.Queue() != c.queue {
		r = c.queue.Enter()
		queued.Set(x, r)
		x.OnFinish((*queuedHook)(r))
	}
	return r
}

// awaitTurn waits for a slot, and returns the cluster that is the newest by then. So a destination that appears or
// recovers receives the requests that wait. If that cluster has another queue or none, the request has no slot in it.
func (c *Cluster) awaitTurn(x *exchange.Exchange, w *Policy) (*Cluster, error) {
	now, preferred := c, queue.Destination(0)
	err := c.wait(x, w, func() queue.Need {
		now = c.newestFor(w)
		if now.queue != c.queue || now.breaker != nil && now.breaker.Wait() > 0 {
			return queue.Need{}
		}
		need := queue.Need{Slot: true}
		if l := now.destinationSetFor(&x.Request, w.route); l != nil && now.Planned.Policy.MaxConnections > 0 {
			need.Destinations = now.choices(l, &x.Request, preferred)
			if trial := now.trialFor(l, &x.Request); trial >= 0 {
				need.Destinations = slices.Insert(need.Destinations, 0, now.idOf(trial))
			}
		}
		if len(need.Destinations) > 0 {
			preferred = need.Destinations[0]
		}
		return need
	})
	return now, err
}

// wait is Request.Wait for an exchange. Its error either satisfies isQueueError, or comes from an attempt.
func (c *Cluster) wait(x *exchange.Exchange, w *Policy, need func() queue.Need) error {
	if w.includesWait {
		x.TimeLimit = time.Since(x.Started) + w.total - x.Queued - x.Upstream
	}
	ctx := x.Context()
	if left, ok := x.TimeLeft(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, left)
		defer cancel()
	}
	r := c.inQueue(x)
	before, waited := r.Waited, false
	r.MayWait = func() bool {
		waited = c.beginWait(x)
		return waited
	}
	err := r.Wait(ctx, func() queue.Need {
		if c.isUnderMaintenance(x, w) {
			return queue.Need{}
		}
		return need()
	})
	x.Queued += max(r.Waited-before, 1)
	if waited {
		c.endWait(x, w)
	}
	if x.Queued < w.total/10 { // the destination has nearly all of its time, so a timeout is its failure
		x.TimeLimit = 0
	}
	switch {
	case err == nil && c.isUnderMaintenance(x, w):
		return errMaintenance
	case err == nil || isQueueError(err):
		return err
	case x.Context().Err() == nil:
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: errDeadline}
	}
	return &exchange.AttemptError{Phase: x.Ended(), Err: err}
}

func isQueueError(err error) bool {
	return err == queue.ErrFull || err == queue.ErrTimeout || err == errMaintenance
}

func (c *Cluster) failInQueue(x *exchange.Exchange, err error) {
	switch err {
	case queue.ErrFull:
		failure.Unavailable(x, errcode.QueueFull, fmt.Sprintf("Cluster %s is busy, and its queue is full.", c.ID))
	case queue.ErrTimeout:
		failure.Unavailable(x, errcode.QueueTimeout, fmt.Sprintf("Cluster %s had no free slot for the request in time.", c.ID))
	case errMaintenance:
		interrupted.Set(x, true)
	default:
		failAttempt(x, err)
	}
}

// choices returns the destinations at which a request's first attempt may take a slot. They begin with preferred, which
// may be 0, if the balancer still uses that. A request that belongs to a destination waits for that one.
func (c *Cluster) choices(l *destinationSet, x *exchange.Request, preferred queue.Destination) []queue.Destination {
	if own := c.own(l, x); own >= 0 {
		return []queue.Destination{c.idOf(own)}
	}
	first := c.indexOf(l, preferred)
	if first < 0 || slices.Contains(l.rest, first) {
		first = c.first(l, x)
	}
	return c.choicesAfter(l, first, nil)
}

// choicesAfter returns first, and then the destinations that are as good, except the destinations in tried. Worse destinations are for
// requests that can reach no better one, and a full destination can be reached. With overflow, other regions follow. It returns nil if first is -1.
func (c *Cluster) choicesAfter(l *destinationSet, first int, tried []int) []queue.Destination {
	if first < 0 {
		return nil
	}
	choices := []queue.Destination{c.idOf(first)}
	rank := c.rank(l, first)
	add := func(best, worst int) {
		for step := 1; step < len(c.destinations); step++ {
			i := (first + step) % len(c.destinations)
			if l.avoids(i, c.destinations[i]) { // one that fails at once always has a free slot
				continue
			}
			isCandidate := l.sticky[i] && !slices.Contains(tried, i)
			if own := c.rank(l, i); isCandidate && best <= own && own <= worst {
				choices = append(choices, c.idOf(i))
			}
		}
	}
	add(-1, rank)
	for grade := max(rank+1, gradeNeighbor); grade <= gradeHealthy && c.Planned.Policy.Queue.Overflow; grade++ {
		add(grade, grade)
	}
	return choices
}

// rank returns the grade of a destination, or -1 if the balancer uses it.
func (c *Cluster) rank(l *destinationSet, i int) int {
	if l.use(i, c.destinations[i]) == UseYes {
		return -1
	}
	return c.grade(c.destinations[i])
}

func (c *Cluster) idOf(i int) queue.Destination {
	return queue.DestinationAt(c.destinations[i].address)
}

// indexOf returns the index of a usable destination, or -1.
func (c *Cluster) indexOf(l *destinationSet, id queue.Destination) int {
	for i := 0; id != 0 && i < len(c.destinations); i++ {
		if l.sticky[i] && c.idOf(i) == id {
			return i
		}
	}
	return -1
}

// queuesForDestinations reports whether each attempt needs a slot from the queue.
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

// first is like Cluster.first, with a slot from the queue if one is needed. Usually, awaitTurn has it already.
func (t *attempting) first() (int, error) {
	c, x := t.c, t.x
	if t.l.trials != nil {
		if i := t.beginTrial(); i >= 0 {
			return i, nil
		}
	}
	if !c.queuesForDestinations() {
		return c.first(t.l, &x.Request), nil
	}
	if assigned := c.indexOf(t.l, c.inQueue(x).Destination()); assigned >= 0 {
		return assigned, nil
	}
	return t.reserve(c.first(t.l, &x.Request))
}

// errAnswered means that the request has been refused, and has its response.
var errAnswered = errors.New("the request was refused")

// reserve waits for a slot at the destination with index next, or at one that is as good and has not been tried. It returns
// the index of that destination in t.c, or -1 if none is left.
func (t *attempting) reserve(next int) (int, error) {
	c, x := t.c, t.x
	err := c.wait(x, t.policy, func() queue.Need {
		next = t.follow(next)
		switch {
		case next < 0 || t.c.queue != c.queue:
			return queue.Need{}
		case len(t.tried) == 0 && next == t.c.own(t.l, &x.Request):
			return queue.Need{Destinations: []queue.Destination{t.c.idOf(next)}}
		}
		return queue.Need{Destinations: t.c.choicesAfter(t.l, next, t.tried)}
	})
	if err != nil || next < 0 {
		return next, err
	}
	if t.c != c && !t.c.Admit(x, t.policy.route) {
		return next, errAnswered
	}
	assigned := c.inQueue(x).Destination()
	if assigned == 0 || assigned == t.c.idOf(next) || t.c.queue != c.queue {
		return next, nil
	}
	if i := t.c.indexOf(t.l, assigned); i >= 0 {
		return i, nil
	}
	return t.reserve(next) // the destination has left since it was granted
}

// follow moves the request to the newest destinations. It returns next if they are unchanged, and otherwise chooses anew.
func (t *attempting) follow(next int) int {
	r, now := &t.x.Request, t.c.newestFor(t.policy)
	l := now.destinationSetFor(r, t.policy.route)
	if l == t.l {
		return next
	}
	if l == nil {
		return -1
	}
	var tried []int
	for _, i := range t.tried {
		same := func(d *Destination) bool { return d.address == t.c.destinations[i].address && !d.isForeign() }
		if moved := slices.IndexFunc(now.destinations, same); moved >= 0 {
			tried = append(tried, moved)
		}
	}
	t.c, t.l = now, l
	t.tried = tried
	if d := t.reachable.to; d != nil {
		if moved := now.indexOf(l, queue.DestinationAt(d.address)); moved >= 0 {
			return moved
		}
	}
	next = l.after(tried, r)
	if next >= 0 && len(tried) > 0 {
		return next
	}
	return now.first(l, r)
}

// vacate gives up the place of an attempt that has ended without a response for the client.
func (c *Cluster) vacate(x *exchange.Exchange) {
	if c.queue != nil {
		c.inQueue(x).LeaveDestination()
	}
}
