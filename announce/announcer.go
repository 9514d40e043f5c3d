package announce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/reach"
)

// Announcer keeps one instance announced. It is created by Start.
type Announcer struct {
	config  Config
	dial    reach.Dial
	log     *slog.Logger
	started time.Time
	tunnel  *tunnelServer // nil if the instance has an address

	life  context.Context // canceled by Close, and when the announcement ends
	end   context.CancelFunc
	ready chan struct{} // closed when every live gateway serves the instance
	done  chan struct{} // closed when the announcement has ended
	kick  chan struct{} // capacity 1: a heartbeat is due
	close func() error  // calls drainAndEnd, only the first time

	// Only the goroutine of run uses these fields.
	outage    reach.Outage
	backoff   reach.Backoff
	attempts  int       // selects the next agent
	lostAt    time.Time // when the last lease ended
	lastToken string    // the token of the last lease
	refusal   string    // the last refusal that was logged since the last lease

	unready atomic.Bool // set by SetUnready

	updating sync.Mutex // serializes changes of status and calls of OnChange

	// mu guards the fields below. It is never held during I/O.
	mu       sync.Mutex
	changed  chan struct{} // closed and replaced when lease, trying or draining changes
	lease    *lease        // nil while there is no connection
	trying   bool          // an agent may be about to accept the announcement
	known    bool          // an agent has accepted the announcement and not rejected it since, so gateways may send requests
	draining bool          // Drain or Close was called
	drained  bool          // every gateway has confirmed the drain
	beats    bool          // heartbeats have started
	health   Health        // set by SetStatus; empty: none
	weight   *int
	status   Status
	err      error
}

// Start announces an instance and keeps it announced until Close is called or ctx ends. When ctx ends, the
// Announcer drains and closes as with Close.
//
// Start returns an error if the Config is invalid, and a *RefusedError if the agent rejects the announcement. If
// there is no agent, or it does not respond within 5 s or is not ready yet, Start returns without an error, and
// the Announcer keeps trying.
func Start(ctx context.Context, config Config) (*Announcer, error) {
	return start(ctx, config, reach.DialAddress)
}

func start(ctx context.Context, config Config, d reach.Dial) (*Announcer, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	a := newAnnouncer(ctx, config, d)
	l, err := a.connect(ctx)
	var refused *RefusedError
	switch {
	case errors.As(err, &refused) && refused.Status < http.StatusInternalServerError:
		a.end()
		return nil, err
	case err != nil && ctx.Err() != nil:
		a.end()
		return nil, ctx.Err()
	}
	if config.Tunnel != nil {
		a.tunnel = startTunnelServer(&a.config, a.log)
	}
	go a.run(ctx, l, err)
	return a, nil
}

func newAnnouncer(ctx context.Context, config Config, d reach.Dial) *Announcer {
	logger := cmp.Or(config.Logger, slog.Default())
	a := &Announcer{
		config: config, dial: d, log: logger.With("component", "announce", "route", config.Route), started: time.Now(),
		ready: make(chan struct{}), done: make(chan struct{}), kick: make(chan struct{}, 1), changed: make(chan struct{}),
		beats: config.Heartbeat > 0, weight: config.Weight,
		status: Status{State: Connecting, Instance: config.Instance},
	}
	a.life, a.end = context.WithCancel(context.WithoutCancel(ctx))
	a.close = sync.OnceValue(a.drainAndEnd)
	return a
}

// Ready returns a channel that is closed when every live gateway serves the instance. It may stay open forever,
// so wait for Done as well.
func (a *Announcer) Ready() <-chan struct{} { return a.ready }

// Done returns a channel that is closed when the announcement ends. Err then returns the reason.
func (a *Announcer) Done() <-chan struct{} { return a.done }

// Err returns why the announcement ended: an error that wraps ErrSuperseded, ErrWithdrawn or a *RefusedError. It
// returns nil before the end, and after Close.
func (a *Announcer) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Status returns the current status.
func (a *Announcer) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

// run keeps the lease, and gets a new one when it is lost. It is the only goroutine that connects, so there is
// only one attempt at a time. l is nil if the first attempt failed with err.
func (a *Announcer) run(ctx context.Context, l *lease, err error) {
	unbind := context.AfterFunc(ctx, func() { a.close() })
	defer unbind()
	for a.life.Err() == nil {
		if err == nil {
			err = a.keep(l)
		}
		if a.life.Err() != nil || a.givesUp(err) {
			break
		}
		a.lost(err)
		a.update(func(s *Status) { s.State, s.Applied, s.Of = Connecting, 0, 0 })
		if !a.pause() {
			break
		}
		l, err = a.connect(a.life)
	}
	if err == nil && l != nil { // the agent accepted it just before Close
		l.close()
	}
	a.finish(err)
}

// finish records err as the reason why the announcement ended. After Close, finish records no reason.
func (a *Announcer) finish(err error) {
	if a.life.Err() != nil {
		err = nil
	}
	a.end()
	if a.tunnel != nil {
		_ = a.tunnel.stop() // ServeTunnel returns the error
	}
	a.mu.Lock()
	a.err, a.lease = err, nil
	a.mu.Unlock()
	if err != nil {
		a.log.Error("the announcement ended", "instance", a.Status().Instance, "err", err)
	}
	a.update(func(s *Status) { s.State, s.Applied, s.Of = Ended, 0, 0 })
	close(a.done)
}

// isFinal reports whether err ends an announcement without Config.Retry.
func isFinal(err error) bool {
	var refused *RefusedError
	if errors.As(err, &refused) {
		return refused.isFinal()
	}
	return errors.Is(err, ErrSuperseded) || errors.Is(err, ErrWithdrawn)
}

func (a *Announcer) connect(ctx context.Context) (*lease, error) {
	hasCredentials := a.config.TLS != nil || a.config.Token != "" || a.config.FindToken != nil
	p, err := reach.LocateFor("Agent", a.nextAgent(), hasCredentials)
	if err != nil {
		return nil, err
	}
	address, err := a.address(ctx)
	if err != nil {
		return nil, err
	}
	it := a.try()
	it.Address = address
	l, accepted, err := a.openWithToken(ctx, p, it)
	if errors.Is(err, http.ErrSchemeMismatch) {
		err = fmt.Errorf("%w; for an address without TLS, write http://%s", err, p.Address)
	}
	if err != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.trying = false
		a.signal()
		return nil, err
	}
	a.accept(l, accepted)
	return l, nil
}

// address returns the present address of the instance.
func (a *Announcer) address(ctx context.Context) (string, error) {
	if a.config.FindAddress == nil {
		return a.config.Address, nil
	}
	ctx, cancel := context.WithTimeout(ctx, attempt)
	defer cancel()
	return a.config.FindAddress(ctx)
}

// try returns the announcement to send. It also records that the gateways may know the instance from now on,
// even if the request fails.
func (a *Announcer) try() announcement {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.trying = true
	return a.announcement()
}

func (a *Announcer) accept(l *lease, e event) {
	a.mu.Lock()
	a.lease, a.known, a.trying = l, true, false
	a.signal()
	state := Announced
	if a.draining {
		state = Draining
	}
	a.mu.Unlock()
	a.lastToken = l.token
	a.found(e.InstanceID, l.agent)
	for _, notice := range e.Notices {
		a.log.Warn("the route is not served as announced", "instance", e.InstanceID, "notice", notice)
	}
	a.update(func(s *Status) {
		s.State, s.Instance, s.Key, s.Node = state, e.InstanceID, e.Key, e.Node
		s.Effective, s.Notices = e.Effective, e.Notices
	})
}

// hold handles events from the agent until the connection of l ends, and returns why it ended. next is nil unless the token has
// changed, and a lease with the new token has replaced l.
func (a *Announcer) hold(l *lease) (next *renewal, _ error) {
	var tasks sync.WaitGroup
	tasks.Go(func() { a.beat(l) })
	if a.config.FindToken != nil {
		tasks.Go(func() { next = a.watchToken(l) })
	}
	err := a.receive(l, &tasks)
	l.close()
	tasks.Wait()
	a.setLease(nil)
	a.lostAt = time.Now()
	a.backoff.Held(time.Since(l.since))
	return next, err
}

func (a *Announcer) setLease(l *lease) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lease = l
	a.signal()
}

func (a *Announcer) receive(l *lease, tasks *sync.WaitGroup) error {
	for {
		e, err := l.next()
		if err != nil {
			return err
		}
		if e.Event == "dial" && a.tunnel != nil {
			tasks.Go(func() { a.answerDial(l, e) })
		}
		if err := a.take(e); err != nil {
			return err
		}
	}
}

// take handles an event. If it returns an error, the connection must be closed.
func (a *Announcer) take(e event) error {
	switch e.Event {
	case "applied":
		a.update(func(s *Status) { s.Applied, s.Of = e.Nodes, e.Of })
		a.checkReady(e)
	case "status":
		a.update(func(s *Status) {
			if s.Health, s.Reason = e.Status, e.Reason; !a.isDraining() {
				s.State = Announced // an operator may cancel a drain
			}
		})
	case "conflict":
		a.logConflict(e)
	case "draining":
		if !a.isDraining() {
			a.log.Info("draining", "instance", a.Status().Instance, "by", e.By, "reason", e.Reason)
		}
		a.update(func(s *Status) { s.State, s.Reason = Draining, e.Reason })
	case "superseded":
		return fmt.Errorf("announce: %w: %s", ErrSuperseded, e.Reason)
	case "withdrawn":
		err := fmt.Errorf("announce: %w: %s", ErrWithdrawn, e.Reason)
		if e.Retry {
			return retryError{err}
		}
		return err
	case "disconnected":
		return errors.New("the agent closed the connection: " + e.Reason)
	case "restarting":
		if e.Drained {
			a.forget()
			return errors.New(e.Reason)
		}
		return &restartError{e.Reason}
	}
	return nil
}

func (a *Announcer) logConflict(e event) {
	log := a.log.With("instance", a.Status().Instance)
	switch e.State {
	case "unused":
		log.Warn("the instance gets no requests", "reason", e.Reason)
	case "displacing":
		log.Warn("the instance displaces another one", "reason", e.Reason)
	case "partial":
		log.Warn("not all gateways can reach the service", "reason", e.Reason)
	case "ended":
		log.Info("the conflict has ended")
	}
}

// checkReady closes ready once all live gateways serve the instance. Without a live gateway, it stays open.
func (a *Announcer) checkReady(e event) {
	if e.Nodes == 0 || e.Nodes < e.Of {
		return
	}
	select {
	case <-a.ready:
	default:
		close(a.ready)
	}
}

// update changes the Status, and calls Config.OnChange if the result differs.
func (a *Announcer) update(change func(*Status)) {
	a.updating.Lock()
	defer a.updating.Unlock()
	before := a.Status()
	now := before
	change(&now)
	if reflect.DeepEqual(now, before) {
		return
	}
	a.mu.Lock()
	a.status = now
	a.mu.Unlock()
	if a.config.OnChange != nil {
		a.config.OnChange(now)
	}
}

// signal wakes the goroutines that wait for a change. The caller holds mu.
func (a *Announcer) signal() {
	close(a.changed)
	a.changed = make(chan struct{})
}

func (a *Announcer) isDraining() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.draining
}
