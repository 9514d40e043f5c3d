// Package http3 serves clients that use HTTP/3 (RFC 9114), with quic-go. It is separate from the other servers because
// HTTP/3 runs over UDP.
package http3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/stdhttp"
	"grapevine/internal/base/sleep"
)

const (
	// maxStreams is the maximum number of concurrent requests on a connection, as for HTTP/2.
	maxStreams = 250
	// keepAlivePeriod is the interval between keep-alive packets. While no other data is sent, they prevent NAT
	// routers from removing the connection's address mapping. If a client sends no packet for maxSilence, its
	// connection is closed.
	keepAlivePeriod = 20 * time.Second
	maxSilence      = time.Minute
	// maxIdle is the maximum time that a connection without requests is kept open. Opening another connection costs a
	// client little.
	maxIdle = 2 * time.Minute
	// unverified is a limit for the number of open connections. When it is reached, the server validates the
	// addresses of new clients, so that clients can't use forged addresses. The validation costs a round trip.
	unverified = 1000
)

// Server serves HTTP/3. Its fields must not be changed while it serves.
type Server struct {
	// Handler handles the requests. Required.
	Handler exchange.Handler
	// Refuse responds to invalid requests. If it is nil, x.Fail is called.
	Refuse func(x *exchange.Exchange, p exchange.Problem)
	// Limits returns the limits for clients, with the same meaning and defaults as in http1.Server. MaxConnections limits
	// the connections of this server alone. Limits is called for each connection and request. It may be nil.
	Limits func() http1.Limits
	// KeepAlive returns how long a connection without requests is kept open. The maximum, and the default, are 2 minutes.
	KeepAlive func() time.Duration
	// ResetKey lets the server tell clients that it has lost their connections (RFC 9000 §10.3). It must be secret, the same
	// after a restart, and different from the key of every other server. If it is nil, clients wait for their idle timeout.
	ResetKey *[32]byte

	exchanges stdhttp.Exchanges
	grown     atomic.Int64                  // the sum of windows.grown
	delay     atomic.Pointer[chan struct{}] // closed at the end of the last Delay

	// mu guards the fields below.
	mu       sync.Mutex
	listener *quic.Listener // nil before Serve
	conns    map[*conn]struct{}
	stopped  bool
}

func (s *Server) limits() http1.Limits {
	var l http1.Limits
	if s.Limits != nil {
		l = s.Limits()
	}
	l.HeadTimeout = cmp.Or(l.HeadTimeout, http1.DefaultHeadTimeout)
	l.BodyTimeout = cmp.Or(l.BodyTimeout, http1.DefaultBodyTimeout)
	l.WriteTimeout = cmp.Or(l.WriteTimeout, http1.DefaultWriteTimeout)
	l.MaxHead = cmp.Or(l.MaxHead, http1.MaxHead)
	return l
}

func (s *Server) idleTimeout() time.Duration {
	if s.KeepAlive != nil {
		return min(maxIdle, s.KeepAlive())
	}
	return maxIdle
}

// Serve serves clients on a UDP socket until Shutdown or Close is called, and then returns nil. It closes the
// socket. Serve can be called only once.
func (s *Server) Serve(socket net.PacketConn, config *tls.Config) error {
	defer socket.Close()
	transport := &quic.Transport{
		Conn:                withRawCalls(socket),
		VerifySourceAddress: func(net.Addr) bool { return s.Connections() >= unverified },
		ConnContext:         s.admit,
		StatelessResetKey:   (*quic.StatelessResetKey)(s.ResetKey),
	}
	defer transport.Close()
	listener, err := transport.Listen(http3.ConfigureTLSConfig(config), s.followingPressure(&quic.Config{
		HandshakeIdleTimeout: s.limits().HeadTimeout / 2, // the whole handshake may take twice as long
		MaxIdleTimeout:       maxSilence,
		KeepAlivePeriod:      keepAlivePeriod,
		MaxIncomingStreams:   maxStreams,

		AllowConnectionWindowIncrease: s.mayGrow,
	}))
	if err != nil {
		return err
	}
	if !s.begin(listener) {
		return listener.Close()
	}
	var conns sync.WaitGroup
	defer conns.Wait() // the connections must end before the transport is closed
	for {
		accepted, err := listener.Accept(context.Background())
		if errors.Is(err, quic.ErrServerClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		conns.Go(func() { s.serve(accepted) })
	}
}

func (s *Server) begin(l *quic.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listener, s.conns = l, map[*conn]struct{}{}
	return !s.stopped
}

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

var errTooMany = errors.New("too many connections")

// admit refuses a new connection if MaxConnections connections are open.
func (s *Server) admit(ctx context.Context, _ *quic.ClientInfo) (context.Context, error) {
	if ended := s.delay.Load(); ended != nil {
		<-*ended // quic-go queues the packets of other new connections meanwhile, and serves the open ones
	}
	limits := s.limits()
	if most := limits.MaxConnections; most > 0 && s.Connections() >= most {
		return nil, errTooMany
	}
	return context.WithValue(ctx, windowsKey{}, &windows{account: inflight.Account{Budget: limits.Budget}}), nil
}

func (s *Server) serve(accepted *quic.Conn) {
	c := newConn(s)
	c.windows, c.stats = windowsOf(accepted.Context()), accepted.ConnectionStats
	c.opened = time.Now()
	c.dismiss = sync.OnceFunc(func() { go c.leave(accepted.Context()) }) // it ends with the connection
	s.mu.Lock()
	s.conns[c] = struct{}{}
	stopped := s.stopped
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	}()
	if !stopped {
		_ = c.server.ServeQUICConn(accepted) // the error only concerns this client
	}
	_ = accepted.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") // only has an effect if ServeQUICConn was not called; the client can then send its requests again
}

// Abort ends exchanges. See http1.Server.Abort.
func (s *Server) Abort(match func(by any, client netip.Addr) bool) (aborted int) {
	return s.exchanges.Abort(match)
}

// Shutdown stops accepting connections, and tells the clients to send no more requests. It waits until the requests in
// progress have ended, and the clients have had time to read the responses. Two seconds after ctx has ended, it closes
// all connections. It returns ctx's error if that has aborted a request.
func (s *Server) Shutdown(ctx context.Context) error {
	open, closeAll := context.WithCancel(context.Background())
	defer closeAll()
	var aborted atomic.Bool
	stop := context.AfterFunc(ctx, func() {
		if sleep.For(open, keepForEnd) {
			aborted.Store(s.exchanges.InProgress() > 0)
			closeAll()
		}
	})
	defer stop()
	var leaving sync.WaitGroup
	for _, c := range s.stop() {
		leaving.Go(func() { c.leave(open) })
	}
	leaving.Wait()
	if aborted.Load() {
		return ctx.Err()
	}
	return nil
}

// Close ends all connections.
func (s *Server) Close() error {
	var errs []error
	for _, c := range s.stop() {
		errs = append(errs, c.server.Close())
	}
	return errors.Join(errs...)
}

// stop stops accepting connections, and returns the open connections.
func (s *Server) stop() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	if s.listener != nil {
		_ = s.listener.Close() // always returns nil
	}
	return slices.Collect(maps.Keys(s.conns))
}
