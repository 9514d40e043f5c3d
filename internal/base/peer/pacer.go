package peer

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// lateFor is how long the connection of a call is kept after its time limit, and maxLate for how many calls to one node.
	lateFor = 30 * time.Second
	maxLate = 4
	// These are the bounds of the time for which a late node gets no periodic calls.
	leastBackoff, mostBackoff = time.Second, 16 * time.Second
	// forgetAfter is the time without calls after which the state of a node is dropped.
	forgetAfter = 10 * time.Minute
)

// urgency divides the calls, so that periodic ones can't use up the dials of those that somebody waits for.
type urgency int

const (
	urgent urgency = iota
	periodic
	urgencies
)

// maxDials limits the pending dials. An urgent call to all nodes must not wait for the dead ones.
var maxDials = [urgencies]struct{ each, total int }{
	urgent:   {each: 4, total: AllNodes},
	periodic: {each: 1, total: 8},
}

// maxStarvedDials replaces the total of periodic dials on a starved node. Its dials then become rarer as its handshakes get slower.
const maxStarvedDials = 2

type (
	urgencyKey struct{}
	callKey    struct{}
)

// Periodic returns a context for calls that are repeated anyway, and that nobody waits for. They fail at once while their node
// is late.
func Periodic(ctx context.Context) context.Context {
	return context.WithValue(ctx, urgencyKey{}, periodic)
}

var errBackoff = errors.New("the node has not answered earlier calls in time")

// Pacer keeps late answers from causing more work, above all handshakes, which would make an overload last. See
// docs/design/cluster.md#calls-between-nodes. A nil Pacer changes no call.
type Pacer struct {
	// Starvation lowers the limits of pending dials while this node is short of CPU time. The other calls then mostly get a connection
	// that has become free. It may be nil, and must be set before the first use.
	Starvation *sleep.Starvation

	dials        [urgencies]chan struct{}
	starvedDials chan struct{} // replaces the periodic dials while this node is starved

	mu       sync.Mutex // guards the fields below
	callees  map[string]*callee
	forgotAt time.Time
}

// callee is the state of the node at an address.
type callee struct {
	dials       [urgencies]chan struct{}
	starvedDial chan struct{} // replaces the urgent dials while this node is starved
	late        atomic.Int32  // calls that still wait for their answer, although their callers don't

	// Pacer.mu guards the fields below.
	backoff  sleep.Backoff
	resumeAt time.Time // when periodic calls go on
	calledAt time.Time
}

// pacedCall is one exchange, which may outlive its caller.
type pacedCall struct {
	to      *callee
	urgency urgency
	running context.Context // done when the exchange has ended
	sent    atomic.Bool
}

// NewPacer returns a pacer for all clients of one node.
func NewPacer() *Pacer {
	p := &Pacer{callees: map[string]*callee{}, starvedDials: make(chan struct{}, maxStarvedDials)}
	for u, most := range maxDials {
		p.dials[u] = make(chan struct{}, most.total)
	}
	return p
}

// Heard ends the backoff of the node at an address, because there is news that it works.
func (p *Pacer) Heard(address string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.callees[address]; c != nil {
		c.backoff.Reset()
		c.resumeAt = time.Time{}
	}
}

// Dial runs the dial of a call when the limits allow it. net/http lets a dial outlive its call, and keeps the connection for the
// next one. But a dial that has not begun by then is dropped.
func (p *Pacer) Dial(ctx context.Context, dial func() (net.Conn, error)) (net.Conn, error) {
	call, isPaced := ctx.Value(callKey{}).(*pacedCall)
	if !isPaced { // a stream, or an operator's request to another node
		return dial()
	}
	each, total := call.to.dials[call.urgency], p.dials[call.urgency]
	if p.Starvation.IsStarved() {
		if call.urgency == urgent {
			each = call.to.starvedDial
		} else {
			total = p.starvedDials
		}
	}
	for _, places := range []chan struct{}{each, total} {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
		case <-call.running.Done():
			return nil, call.running.Err()
		}
	}
	return dial()
}

// run returns the result of exchange, or an error when ctx is done. An exchange that has been sent and is only late goes on
// for a while, because HTTP/1.1 can cancel it only by closing its connection.
func (p *Pacer) run(ctx context.Context, address string, exchange func(context.Context) answer) answer {
	if p == nil || ctx.Err() != nil {
		return exchange(ctx)
	}
	u, _ := ctx.Value(urgencyKey{}).(urgency)
	to, backsOff := p.begin(address)
	if backsOff && u == periodic {
		return answer{err: errBackoff}
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	call := &pacedCall{to: to, urgency: u, running: running}
	answers := make(chan answer, 1)
	go func() {
		defer cancel()
		a := exchange(call.context())
		if a.err == nil {
			p.Heard(address)
		}
		answers <- a
	}()
	select {
	case a := <-answers:
		return a
	case <-ctx.Done():
	}
	isLate := errors.Is(context.Cause(ctx), context.DeadlineExceeded)
	if isLate {
		p.backOff(to)
	}
	if (isLate || u == periodic) && call.sent.Load() {
		call.keep(cancel)
	} else {
		cancel()
	}
	return answer{err: context.Cause(ctx)}
}

func (p *Pacer) begin(address string) (to *callee, backsOff bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.forgotAt) > forgetAfter {
		maps.DeleteFunc(p.callees, func(_ string, c *callee) bool { return now.Sub(c.calledAt) > forgetAfter })
		p.forgotAt = now
	}
	to = p.callees[address]
	if to == nil {
		to = &callee{backoff: sleep.Backoff{Least: leastBackoff, Most: mostBackoff}, starvedDial: make(chan struct{}, 1)}
		for u, most := range maxDials {
			to.dials[u] = make(chan struct{}, most.each)
		}
		p.callees[address] = to
	}
	to.calledAt = now
	return to, now.Before(to.resumeAt)
}

func (p *Pacer) backOff(c *callee) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if !now.Before(c.resumeAt) { // concurrent calls count once
		c.resumeAt = now.Add(c.backoff.Next())
	}
}

// context returns the context for the call's request.
func (c *pacedCall) context() context.Context {
	return httptrace.WithClientTrace(context.WithValue(c.running, callKey{}, c), &httptrace.ClientTrace{
		GetConn:      func(string) { c.sent.Store(false) }, // net/http may try another connection
		WroteRequest: func(httptrace.WroteRequestInfo) { c.sent.Store(true) },
	})
}

// keep calls cancel after lateFor, or at once if the node has too many late calls.
func (c *pacedCall) keep(cancel context.CancelFunc) {
	if c.to.late.Add(1) > maxLate {
		cancel()
	}
	timer := time.AfterFunc(lateFor, cancel)
	context.AfterFunc(c.running, func() {
		timer.Stop()
		c.to.late.Add(-1)
	})
}
