package http1

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/epoll"
	"grapevine/internal/base/socket"
)

// States of a connection.
const (
	fresh   int32 = iota // no request received yet
	idle                 // between requests
	busy                 // a request is being served
	leaving              // closed by the server while it was fresh or idle
	parking              // idle, and its goroutine was asked to end
	parked               // idle, without a goroutine
)

// conn is a client's connection. Its goroutine or a loop serves one request after another. While it waits for a
// request, it holds no buffer.
type conn struct {
	wire
	s      *Server
	peer   netip.AddrPort
	scheme string
	secure securedConn       // nil without TLS
	now    nowReader         // nil if raw is not, or if the type of TLS connection doesn't implement it
	sni    string            // the host in the TLS handshake; "" before the first request
	cert   *x509.Certificate // the client's certificate; nil if it has none, and before the first request
	// presented is exchange.Request.TLS.
	presented *tls.ConnectionState
	shared    exchange.Conn // what its exchanges share

	state atomic.Int32
	// waits is odd while waiting for a handler or for a response's body.
	waits        atomic.Uint32
	lastWaits    uint32 // value of waits in the sweeper's previous round
	checkedWaits uint32 // value of waits when the sweeper last checked whether this idle connection's client has left
	acceptedAt   int64  // coarse time when the connection was accepted
	// The sweeper's last call of checkSilence, and whether sent data was unacknowledged then.
	silenceCheckedAt int64
	wasAwaiting      bool

	used        bool // the connection has received a request
	exchangeCtx atomic.Pointer[requestContext]
	relay       atomic.Pointer[relay] // nil unless a tunnel is open

	// parkMu guards parkedIn, and all changes of state to and from parking and parked.
	parkMu   sync.Mutex
	parkedIn *epoll.Set[*conn]
	// The sweeper counts its rounds without a request in idleRounds, and parks the connection at parkAfter.
	idleRounds, parkAfter int32
	canPark               bool

	firstCtx requestContext

	t *requestState // nil while waiting for a request
	// ready is the method value of serveReady, created once.
	ready func(fd uintptr) bool
	// next is the result of the last wait for a request.
	next nextStep
}

// securedConn is implemented by tls.Conn, and by types that embed one.
type securedConn interface{ ConnectionState() tls.ConnectionState }

// nowReader is implemented by the TLS connections of certs.Store. ReadNow doesn't block, so a connection needs no
// buffer while it waits for a request.
type nowReader interface {
	ReadNow(fd uintptr, arrived bool, p []byte) (int, error)
}

// nextStep is what a connection's goroutine does next.
type nextStep int

const (
	// closeConn: close the connection.
	closeConn nextStep = iota
	// readRequest: read a request whose first bytes have arrived.
	readRequest
	// awaitRequest: wait for another request, which may have arrived partly.
	awaitRequest
	// lingerThenClose: send no more, but read on for a while before closing, because the client may still be sending. See linger.
	lingerThenClose
	// resetConn: reset the connection, so that the client sees an error.
	resetConn
	// passToHTTP2: pass the connection to Server.HTTP2, which serves it until it ends.
	passToHTTP2
	// relayConn: respond with 101, and serve the tunnel until it ends.
	relayConn
	// beginConn: read the PROXY protocol header of a new connection, if there is one.
	beginConn
	// keepWaiting: continue an interrupted wait for a request, without restarting the idle timeout.
	keepWaiting
	// leaveParked: end the goroutine, because the connection is parked or has joined a loop.
	leaveParked
)

func newConn(s *Server, netConn net.Conn) *conn {
	c := &conn{s: s, scheme: "http", parkAfter: parkAfter}
	c.init(netConn, &s.clock)
	c.useContext(&c.firstCtx)
	c.ready = c.serveReady
	c.loop.joinAfter = minJoinAfter
	if conn, ok := netConn.(securedConn); ok {
		c.scheme, c.secure = "https", conn
		if c.poll.socket != nil {
			c.now, _ = netConn.(nowReader)
		}
	}
	// For a peer without an IP address (a unix socket), it stays the zero AddrPort.
	if tcp, ok := netConn.RemoteAddr().(*net.TCPAddr); ok {
		peer := tcp.AddrPort()
		c.peer = netip.AddrPortFrom(peer.Addr().Unmap(), peer.Port())
	}
	return c
}

// serve runs step and the steps that follow, until the connection is parked or must be closed.
func (c *conn) serve(step nextStep) (isParked bool) {
	if step == beginConn && !c.readProxyHeader() {
		return false
	}
	for {
		switch step {
		case beginConn, awaitRequest:
			step = c.await()
		case keepWaiting:
			step = c.awaitReady()
		case readRequest:
			step = c.serveRequest()
		case lingerThenClose:
			c.t.linger()
			return false
		case resetConn:
			c.reset()
			return false
		case relayConn:
			return c.t.switchProtocols()
		case passToHTTP2:
			c.serveHTTP2()
			return false
		default:
			return step == leaveParked
		}
	}
}

func (c *conn) releaseState() {
	if c.t != nil {
		c.t.release()
		c.t = nil
	}
}

// await waits for a request's first byte. If the connection has a descriptor, requests that arrive as a whole
// are served during the wait. It ends when there is something else to do.
func (c *conn) await() nextStep {
	if c.t != nil && c.t.pending() > 0 {
		return readRequest // also during Shutdown, since the client doesn't know that the connection will close
	}
	if c.wantsLoop() {
		return c.joinLoop()
	}
	if !c.becomeIdle() {
		return closeConn
	}
	if c.raw == nil && (c.now == nil || c.state.Load() == fresh) { // the first read must do the handshake
		return c.awaitByte()
	}
	return c.awaitReady()
}

// awaitReady waits until the descriptor has data, and calls serveReady.
func (c *conn) awaitReady() nextStep {
	if c.in.due.Load() == alarmExpired { // park may have removed the deadline that reports this
		return closeConn
	}
	c.next = keepWaiting
	if err := c.poll.socket.Read(c.ready); err != nil {
		return c.park(c.next != keepWaiting)
	}
	return c.next
}

// becomeIdle makes the connection idle, to wait for a request. It returns false if no more requests are accepted.
func (c *conn) becomeIdle() bool {
	if c.state.Load() == fresh {
		c.armRead(c.s.headTimeout())
		return true
	}
	c.releaseState()
	c.armRead(c.s.idleTimeout()) // first, so that askToPark sees the kind of timeout
	c.state.Store(idle)
	return !c.s.draining.Load() // Shutdown may have checked this connection before it became idle
}

// becomeBusy makes the connection busy with a request. It returns false if the request came too late.
func (c *conn) becomeBusy() bool {
	return c.restRead() && (c.state.CompareAndSwap(idle, busy) || c.state.CompareAndSwap(fresh, busy) || c.cancelParking())
}

// awaitByte waits for a request by reading a single byte, which needs no buffer.
func (c *conn) awaitByte() nextStep {
	first := c.state.Load() == fresh
	n, _ := c.conn.Read(c.in.first[:])
	if n == 0 || !c.becomeBusy() {
		return closeConn
	}
	c.t = takeRequestState(c)
	c.t.page[0], c.t.to = c.in.first[0], 1
	if first && c.secure != nil {
		state := c.secure.ConnectionState()
		if state.NegotiatedProtocol == http2Protocol && c.s.HTTP2 != nil {
			return passToHTTP2
		}
		c.sni = state.ServerName
		if len(state.PeerCertificates) > 0 {
			c.presented = new(state)
		}
		if len(state.VerifiedChains) > 0 {
			c.cert = state.VerifiedChains[0][0]
		}
	}
	return readRequest
}

// serveReady is called when data may have arrived on the descriptor. Until it returns, no other read uses the
// descriptor. It serves requests that are already complete, and returns false to wait for more. After that it is
// called only for newly arrived data. A read that returned less than requested has emptied the socket, so
// another one is not needed. If a client closes its side together with its last request, only the sweeper
// notices it.
//
// With TLS, another request may have been read together with this one, so it tries again before it waits.
func (c *conn) serveReady(fd uintptr) (done bool) {
	c.next = closeConn
	done, again := c.serveArrived(fd, true)
	for again && c.now != nil {
		done, again = c.serveArrived(fd, false)
	}
	return done
}

// serveArrived serves one request. again means that the connection has become idle and can be read again.
func (c *conn) serveArrived(fd uintptr, arrived bool) (done, again bool) {
	if errno := c.receiveRequest(fd, arrived); c.t == nil {
		return errno != syscall.EAGAIN, false
	}
	c.out.fd, c.out.mayBatch = fd, c.raw != nil || c.below != nil
	step := c.serveReceived()
	c.out.mayBatch = false
	if step != keepWaiting {
		c.next = step
	}
	return step != keepWaiting, step == keepWaiting
}

// receiveRequest reads the beginning of a request without waiting. If there is one, it sets c.t and makes the connection
// busy. Otherwise, the connection must be closed unless the result is EAGAIN.
func (c *conn) receiveRequest(fd uintptr, arrived bool) syscall.Errno {
	t := takeRequestState(c)
	n, errno := c.receiveNow(fd, arrived, t.page)
	if errno != 0 || n == 0 || !c.becomeBusy() {
		t.release()
		return errno
	}
	c.t, t.to = t, n
	return 0
}

// serveReceived serves the request of receiveRequest if it is complete. It returns keepWaiting if the connection is
// idle again, and all data that had arrived has been read.
func (c *conn) serveReceived() nextStep {
	t := c.t
	filled := t.to == len(t.page)
	if !t.hasWholeRequest() {
		return readRequest
	}
	step := t.exchange()
	switch {
	case step != awaitRequest || filled || t.pending() > 0 || !c.loop.joined.Load() && c.wantsLoop():
		return step
	case !c.becomeIdle():
		return closeConn
	}
	return keepWaiting
}

func (c *conn) receiveNow(fd uintptr, arrived bool, p []byte) (int, syscall.Errno) {
	if c.now == nil {
		return socket.Receive(fd, p, 0)
	}
	n, err := c.now.ReadNow(fd, arrived, p)
	if err == nil {
		return n, 0
	}
	if errno, ok := err.(syscall.Errno); ok { // never wrapped
		return 0, errno
	}
	return 0, syscall.EIO // the client closed the connection or sent an invalid record
}

func (c *conn) serveRequest() nextStep {
	c.beforeBlocking()
	err := c.t.readHead()
	if err == nil {
		if c.t.asksForUpgrade() {
			c.t = c.t.shrink()
		}
		return c.t.exchange()
	}
	if err == errLateHead && c.t.pending() == 0 {
		return closeConn // only an empty line arrived, which is not a request
	}
	if refusal, is := err.(*Refusal); is { // never wrapped
		if c.beginsHTTP2(refusal) {
			return passToHTTP2
		}
		return c.t.refuse(refusal)
	}
	return closeConn
}

// beginWait and endWait are called before and after operations that may wait for the upstream. Only during these
// must the sweeper check whether the client is still connected.
func (c *conn) beginWait() { c.waits.Add(1) }
func (c *conn) endWait()   { c.waits.Add(1) }

// closeIfFresh closes the connection if it has never received a request.
func (c *conn) closeIfFresh() {
	if c.state.CompareAndSwap(fresh, leaving) {
		c.closeWaiting(c.conn)
	}
}

// cut ends the connection and its exchange, without waiting for either.
func (c *conn) cut() {
	c.exchangeCtx.Load().End()
	if r := c.relay.Load(); r != nil {
		r.close()
	}
	if c.poll.socket != nil { // Close would wait for the handler if serveReady called it
		c.shut()
		return
	}
	socket.Innermost(c.conn).Close() // closing the TLS connection would wait for current writes, in order to send an alert
}
