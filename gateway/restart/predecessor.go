package restart

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	// Orders are sent every ordersEvery, and up to every minOrdersGap while somebody waits for a report.
	ordersEvery  = 250 * time.Millisecond
	minOrdersGap = 20 * time.Millisecond
	// silentAfter is how long a report may take. A process that doesn't answer counts as busy.
	silentAfter = time.Second
	// killAfter is the time after its own limit at which the old process is killed.
	killAfter = 10 * time.Second
)

// Gateway is what a restart needs of a gateway. abort is the method Abort of its servers.
type Gateway interface {
	// These are for the successor.
	Maintenance() []Window
	Blocks() (ends map[netip.Prefix]time.Time, changed <-chan struct{})

	// These are for the old process. Obey may only be called once the gateway builds no more tables.
	Waiting(abort Abort) int
	Memory() Memory
	Obey(o Orders, abort Abort) Report
}

// Abort visits the exchanges of a server, see http1.Server.
type Abort func(match func(by any, client netip.Addr) bool) int

// Predecessor is the process that has started this one. A nil Predecessor is valid, and has no exchanges.
type Predecessor struct {
	state   State
	process *os.Process
	link    *pair
	// main and stop are closed at these messages, and gone at the end of the process.
	main, stop, gone chan struct{}
	wake             chan struct{}
	reported         notify.Signal

	mu             sync.Mutex // guards the fields below
	sent, received int        // numbers of orders and reports
	sentAt         time.Time
	last           Report
	draining       map[string]bool // by instance; true if its subscriptions must end
	stopping       bool
	until          time.Time   // when it aborts its exchanges; zero while it is the main process
	kill           *time.Timer // nil while until is zero
}

func newPredecessor(state State, link *pair) (*Predecessor, error) {
	process, err := os.FindProcess(state.PID)
	if err != nil {
		return nil, err
	}
	p := &Predecessor{
		state: state, process: process, link: link, draining: map[string]bool{},
		main: make(chan struct{}), stop: make(chan struct{}), gone: make(chan struct{}), wake: make(chan struct{}, 1),
	}
	go p.listen() // until one of the two processes ends
	return p, nil
}

func (p *Predecessor) listen() {
	isMain := sync.OnceFunc(func() { close(p.main) })
	mustStop := sync.OnceFunc(func() { close(p.stop) })
	for m, ok := p.link.receive(); ok; m, ok = p.link.receive() {
		switch {
		case m.Main:
			p.limitTo(p.state.Drain)
			isMain()
		case m.Stop:
			mustStop()
		case m.Report != nil:
			p.mu.Lock()
			p.last = *m.Report
			p.received++
			p.mu.Unlock()
			p.reported.Notify()
		}
	}
	p.link.Close()
	close(p.gone)
	isMain()
	p.reported.Notify()
}

// limitTo kills the process if it hangs, so that it doesn't count as busy for good.
func (p *Predecessor) limitTo(limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	until := time.Now().Add(limit)
	if p.kill != nil {
		if p.until.Before(until) {
			return
		}
		p.kill.Stop()
	}
	p.until = until
	p.kill = time.AfterFunc(limit+killAfter, func() {
		if !p.isGone() {
			_ = p.process.Kill() // it may just have ended
		}
	})
}

func (p *Predecessor) isGone() bool { return p == nil || notify.IsClosed(p.gone) }

// Runs reports whether there is such a process, and it has not ended.
func (p *Predecessor) Runs() bool { return !p.isGone() }

// State returns what the process has passed on.
func (p *Predecessor) State() State {
	if p == nil {
		return State{}
	}
	return p.state
}

// MayReturn reports whether the old program would still be started again if this process failed.
func (p *Predecessor) MayReturn() bool { return p != nil && !notify.IsClosed(p.main) }

// Fail tells the process why this one can't start. err may be nil.
func (p *Predecessor) Fail(err error) {
	if err != nil && p.MayReturn() {
		p.link.send(message{Failed: err.Error()})
	}
}

// TakeOver reports that this process is ready, and waits until it is the main process, or ctx is done. p must not be nil.
func (p *Predecessor) TakeOver(ctx context.Context) bool {
	p.link.send(message{Ready: true})
	return sleep.On(ctx, p.main)
}

// ServiceStops returns a channel that is closed if the signal to stop the service has reached only the old process.
func (p *Predecessor) ServiceStops() <-chan struct{} {
	if p == nil {
		return nil
	}
	return p.stop
}

// Run reports that this process serves. Then it passes on the restrictions of g, which may be nil, until the old process has
// ended or ctx is done. p must not be nil.
func (p *Predecessor) Run(ctx context.Context, g Gateway) {
	defer context.AfterFunc(ctx, func() { _ = p.link.SetWriteDeadline(time.Now()) })()
	p.link.send(message{Serving: true})
	var blocksChanged <-chan struct{}
	for ctx.Err() == nil && !p.isGone() {
		orders, number := p.nextOrders()
		if g != nil {
			orders.Maintenance = g.Maintenance()
			if number == 1 || notify.IsClosed(blocksChanged) {
				orders.Blocks, blocksChanged = g.Blocks()
			}
		}
		p.link.send(message{Orders: &orders})
		p.awaitReport(ctx, number)
		sleep.For(ctx, minOrdersGap)
		select {
		case <-p.wake:
		case <-time.After(ordersEvery):
		case <-ctx.Done():
		}
	}
}

func (p *Predecessor) nextOrders() (_ Orders, number int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent++
	p.sentAt = time.Now()
	draining := slices.Collect(maps.Keys(p.draining))
	unsubscribe := xslices.Without(draining, func(instance string) bool { return !p.draining[instance] })
	return Orders{Draining: draining, Unsubscribe: unsubscribe, Stop: p.stopping}, p.sent
}

// awaitReport returns an empty report if the process has ended, and false if ctx is done first.
func (p *Predecessor) awaitReport(ctx context.Context, number int) (r Report, ok bool) {
	err := sleep.Until(ctx, p.reported.Next, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		r = p.last
		return p.received >= number || p.isGone()
	})
	if p.isGone() {
		return Report{}, true
	}
	return r, err == nil
}

// ask returns a report that was counted after this process's present restrictions took effect there. If the process is silent,
// it returns the last report and false.
func (p *Predecessor) ask() (_ Report, ok bool) {
	if p.isGone() {
		return Report{}, true
	}
	p.mu.Lock()
	next, since := p.sent+1, time.Now()
	if p.received < p.sent {
		since = p.sentAt
	}
	p.mu.Unlock()
	notify.Wake(p.wake)
	ctx, cancel := context.WithDeadline(context.Background(), since.Add(silentAfter))
	defer cancel()
	return p.awaitReport(ctx, next)
}

// InFlight counts the exchanges with a cluster, or with "" all. It is never 0 for a process that doesn't answer.
func (p *Predecessor) InFlight(cluster string) int64 {
	report, ok := p.ask()
	if !ok {
		return max(report.Clusters[cluster], 1)
	}
	return report.Clusters[cluster]
}

// NonReadsInFlight is like InFlight, but leaves out the reads if the process has counted them separately.
func (p *Predecessor) NonReadsInFlight(cluster string) int64 {
	report, ok := p.ask()
	n, counted := report.NonReads[cluster]
	if !counted {
		n = report.Clusters[cluster]
	}
	if !ok {
		return max(n, 1)
	}
	return n
}

// Destinations returns that field of the last report, which the caller must not change. It only waits for the first one.
func (p *Predecessor) Destinations() map[string]map[string]int64 {
	if p.isGone() {
		return nil
	}
	p.mu.Lock()
	report, received := p.last, p.received
	p.mu.Unlock()
	if received == 0 {
		report, _ = p.ask()
	}
	return report.Destinations
}

// Drain stops the use of an instance, and counts the exchanges with it like InFlight. busy is as for gateway.ErrBusy.
func (p *Predecessor) Drain(instance string) (open int64, busy bool) {
	if p.isGone() {
		return 0, false
	}
	p.mu.Lock()
	if _, isKnown := p.draining[instance]; !isKnown {
		p.draining[instance] = false
	}
	p.mu.Unlock()
	report, ok := p.ask()
	if !ok {
		return max(report.Instances[instance], 1), false
	}
	if report.Instances[instance] == 0 { // it stays unused there
		p.mu.Lock()
		delete(p.draining, instance)
		p.mu.Unlock()
	}
	if open, counted := report.Instances[instance]; counted || p.isGone() {
		return open, slices.Contains(report.Busy, instance)
	}
	return 1, false // another call has just taken the instance out of the orders
}

// Unsubscribe makes the process end its subscriptions to an instance, if a drain waits for some exchanges there.
func (p *Predecessor) Unsubscribe(instance string) {
	if p.isGone() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, isKnown := p.draining[instance]; isKnown {
		p.draining[instance] = true // the drain's next question sends it
	}
}

// Stop makes the process stop as after SIGTERM, and waits for its end, or until ctx is done. While it is the main process, Stop
// does nothing.
func (p *Predecessor) Stop(ctx context.Context) {
	if p.isGone() || p.MayReturn() {
		return
	}
	p.mu.Lock()
	p.stopping = true
	p.mu.Unlock()
	p.limitTo(p.state.StopTimeout)
	notify.Wake(p.wake)
	sleep.On(ctx, p.gone)
}
