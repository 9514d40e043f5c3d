package http2

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/sleep"
)

// Errors that an *exchange.AttemptError of an Upstream may wrap.
var (
	// ErrHTTP1Required means that the destination has not executed the request, and asks for it over HTTP/1.1.
	ErrHTTP1Required = errors.New("the destination requires HTTP/1.1 for this request")
	// ErrLost means that the connection has ended before the response. The destination may have executed the request.
	ErrLost = errors.New("the connection was lost")
	// ErrNoHTTP2 means that the destination does not support HTTP/2. It is an exchange.Refused.
	ErrNoHTTP2 error = refusalFor(errcode.NoHTTP2, "the backend does not speak HTTP/2: enable it there, or, except for gRPC, set http2 of the cluster to auto")
)

// Upstream sends exchanges to one destination over HTTP/2. Requests share a connection, and more are opened if it is
// full. It is safe for concurrent use.
type Upstream struct {
	o           UpstreamOptions
	destination string // the origin's host, for errors
	host        []byte // the authority of requests without one
	secure      bool
	epoch       time.Time
	conns       atomic.Pointer[[]*clientConn] // the oldest is first; replaced under mu

	// mu guards the fields below. It is locked before the mu of a connection.
	mu      sync.Mutex
	waiters int // requests that wait for a connection
	alone   int // the waiters that may need a connection to themselves
	dials   map[*context.CancelFunc]struct{}
	next    *dialResult // of the next dial that ends; nil if nobody has waited for it
	streams int         // how many requests the last connection has accepted at a time
	closed  bool
}

type dialResult struct {
	done chan struct{}
	err  error // valid when done is closed
}

// UpstreamOptions are options for NewUpstream.
type UpstreamOptions struct {
	// Dial opens a connection on which HTTP/2 can begin, so after a TLS handshake, if any. When current is done, the
	// connection gets no new requests; it may be nil. Required.
	Dial func(ctx context.Context) (conn net.Conn, current context.Context, err error)
	// IdleTimeout is how long a connection without requests stays open. Zero means exchange.IdleFor.
	IdleTimeout time.Duration
	// PingAfter is how long a connection may be silent before it gets a PING. It is closed after PingTimeout without
	// a frame. Zero means that no PINGs are sent, because gRPC servers close connections with too many. A connection then
	// gets no new requests after one has ended without any sign of the destination.
	PingAfter, PingTimeout time.Duration
	// ReportLost returns ErrLost even if the request could be sent again.
	ReportLost bool
}

// NewUpstream returns an upstream for an origin such as https://10.0.0.5:8443. The origin only provides the scheme of
// requests, and the default for their authority.
func NewUpstream(origin *url.URL, options UpstreamOptions) *Upstream {
	options.IdleTimeout = cmp.Or(options.IdleTimeout, exchange.IdleFor)
	u := &Upstream{
		o: options, destination: origin.Host, host: []byte(origin.Host), secure: origin.Scheme == "https",
		epoch: time.Now(), dials: map[*context.CancelFunc]struct{}{}, streams: maxCalls,
	}
	u.conns.Store(new([]*clientConn))
	return u
}

// RoundTrip sends x's request and fills in the head of x's response. Its body, if any, must be closed exactly once,
// which x.Finish does. After that, the response's slices are invalid. x.Request.Upgrade is ignored.
//
// The error is an *exchange.AttemptError. If its phase is PhaseConnect, the destination has not executed the request,
// and x.Request.Body begins with its first byte again. A request that the destination refuses (RFC 9113 §8.7) is sent
// again until b.Connect has passed. If a used connection ends before the response, an idempotent request without a body
// is sent once more.
//
// A body that is not completely in memory is read by another goroutine. The rest of it is given up with
// x.Request.Abandon after a status of 400 or more, and at the end of the response.
func (u *Upstream) RoundTrip(x *exchange.Exchange, b exchange.Bounds) error {
	exchange.WillBlock(x.Context())
	r := takeOutgoing(u, x, b)
	phase, err := r.run()
	r.release()
	if err == nil {
		return nil
	}
	return &exchange.AttemptError{Phase: phase, Destination: u.destination, Err: err}
}

// Close closes each connection as soon as it is idle. RoundTrip still works after it.
func (u *Upstream) Close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	u.cancelUnwantedDials()
	for _, c := range *u.conns.Load() {
		c.retire()
	}
}

// Drain closes the connections for whose remote address keep returns false, as soon as they are idle. open is the number
// of connections left, including the connections in use.
func (u *Upstream) Drain(keep func(end net.Addr) bool) (open int) {
	for _, c := range *u.conns.Load() {
		if !keep(c.conn.RemoteAddr()) {
			c.retire()
		}
		if c.isOpen() {
			open++
		}
	}
	return open
}

// now returns the nanoseconds since the upstream was created. The result is positive.
func (u *Upstream) now() int64 { return int64(time.Since(u.epoch)) + 1 }

// begin begins a call on the oldest connection that has room for it. It returns nil if there is none. If picky is set, it
// avoids connections on which the request would have to wait for others.
func (u *Upstream) begin(r *outgoing, picky bool) *call {
	for _, c := range *u.conns.Load() {
		if k := c.begin(r, picky); k != nil {
			return k
		}
	}
	return nil
}

// connect is like begin, but waits for a new connection.
func (u *Upstream) connect(ctx context.Context, r *outgoing) (k *call, err error) {
	timeout := time.NewTimer(r.timeToConnect())
	defer timeout.Stop()
	u.mu.Lock()
	defer u.mu.Unlock()
	alone := 0
	if r.large {
		alone = 1
	}
	u.waiters, u.alone = u.waiters+1, u.alone+alone
	defer func() {
		u.waiters, u.alone = u.waiters-1, u.alone-alone
		u.cancelUnwantedDials()
	}()
	for round := 0; ; round++ {
		if k = u.begin(r, true); k == nil && round > 0 {
			k = u.begin(r, false)
		}
		if k != nil {
			return k, nil
		}
		if err != nil {
			return nil, err
		}
		result := u.awaitDial(r.bounds.Connect, pauseBefore(round-1))
		u.mu.Unlock()
		select {
		case <-result.done:
			err = result.err
		case <-timeout.C:
			err = exchange.ErrTimeout
		case <-ctx.Done():
			u.mu.Lock()
			return nil, ctx.Err()
		}
		u.mu.Lock()
	}
}

// awaitDial returns the result of the next dial that ends. It starts a dial after a pause, unless the dials in progress are
// enough for all waiting requests. u.mu is held.
func (u *Upstream) awaitDial(timeout, pause time.Duration) *dialResult {
	if u.next == nil {
		u.next = &dialResult{done: make(chan struct{})}
	}
	if u.waiters-u.alone > (len(u.dials)-u.alone)*u.streams {
		ctx, cancel := context.WithTimeout(context.Background(), pause+timeout) // it belongs to no single request
		u.dials[&cancel] = struct{}{}
		go u.serve(ctx, &cancel, pause)
	}
	return u.next
}

// cancelUnwantedDials ends the dials of a closed upstream if nobody waits for them. u.mu is held.
func (u *Upstream) cancelUnwantedDials() {
	if u.closed && u.waiters == 0 {
		for cancel := range u.dials {
			(*cancel)()
		}
	}
}

// serve opens a connection, and reads from it until it ends.
func (u *Upstream) serve(ctx context.Context, cancel *context.CancelFunc, pause time.Duration) {
	var c *clientConn
	var err error
	if pause == 0 || sleep.For(ctx, pause) {
		c, err = u.dial(ctx)
	}
	if ctx.Err() != nil { // each request has its own time limit, and dials again if that has not passed
		err = nil
	}
	(*cancel)()
	u.add(c, err, cancel)
	if c == nil {
		return
	}
	c.serve()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns.Store(new(slices.DeleteFunc(slices.Clone(*u.conns.Load()), func(other *clientConn) bool { return other == c })))
}

func (u *Upstream) dial(ctx context.Context) (*clientConn, error) {
	conn, current, err := u.o.Dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newClientConn(u, conn, current)
	if err := c.settle(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// add passes the result of a dial to the requests that wait.
func (u *Upstream) add(c *clientConn, err error, dial *context.CancelFunc) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.dials, dial)
	if c != nil {
		u.conns.Store(new(append(slices.Clone(*u.conns.Load()), c)))
		c.mu.Lock()
		u.streams, c.brief = c.maxCalls, u.closed
		c.mu.Unlock()
		if u.closed && u.waiters == 0 {
			c.retire()
		}
	}
	if u.next != nil {
		u.next.err = err
		close(u.next.done)
		u.next = nil
	}
}
