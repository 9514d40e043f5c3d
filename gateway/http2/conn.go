package http2

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"grapevine/gateway/overload/inflight"
	"grapevine/internal/base/socket"
)

// conn is a client's connection. One goroutine reads from it, see serve. The goroutines of its requests write to it.
type conn struct {
	s      *Server
	conn   net.Conn
	peer   netip.AddrPort
	scheme string
	cert   *x509.Certificate // the client's certificate, or nil
	// presented is exchange.Request.TLS.
	presented *tls.ConnectionState
	sni       string // the host that the client named in the TLS handshake, or ""

	direct socket.Conn     // reads from conn and writes to it if plain is set
	now    nowReader       // reads from conn without blocking; nil if the type of conn doesn't support that
	raw    syscall.RawConn // gives access to the descriptor of the TCP connection; nil if only the methods of conn can be used
	plain  bool            // conn is a TCP connection without TLS, so direct is used
	ready  func(fd uintptr) bool

	// in contains the received bytes that were not handled yet, because their frame is incomplete. It is nil if
	// there are no such bytes. have is the number of these bytes. largeIn means that the client may send large frames.
	// Only the goroutine of serve uses these fields.
	in      *part
	have    int
	largeIn bool
	// started contains the requests whose heads were received, but whose goroutines were not started yet. Only
	// the goroutine of serve uses it.
	started []*stream
	// mayHaveEnded means that no request was running after the last frames. Only the goroutine of serve uses it.
	mayHaveEnded bool

	// due is the earliest time when a timeout of the connection or of its streams may expire. It is noTimeout if
	// no timeout is set.
	due atomic.Int64

	// The session's mu guards the fields below, and some fields of the streams, see stream.
	session
	timeouts

	begun    bool   // the server's settings were sent
	prefaced bool   // the connection preface was received
	lastID   uint32 // the highest stream id that the client has used
	servedID uint32 // the highest stream id of a request that was not ignored

	streams streamTable
	running int // number of requests whose goroutines are running, including requests whose streams are closed
	quiet   sync.Cond
	cancels int64 // limits the rate of canceled requests, see countCancel

	unread   int              // received bytes of all bodies that were not read yet
	lent     int              // the part of unread that was credited to the window already, see lend
	bytes    inflight.Account // counts unread
	withheld int              // window.withheld of all request bodies

	lingering []lingering
	quietAt   int64 // when the last request ended
	blocked   int   // number of streams that wait to send
	// large is the number of large buffers that responses are using, see maxLarge.
	large atomic.Int32

	writing  bool // a goroutine is writing, or will write soon
	leaving  leaving
	delivery delivery
}

// nowReader is implemented by the TLS connections of certs.Store. ReadNow doesn't block, so a connection needs no
// buffer while it waits for data.
type nowReader interface {
	ReadNow(fd uintptr, arrived bool, p []byte) (int, error)
}

// inputSize is enough for two frames of the default length.
const inputSize = 2 * (frameHeadSize + maxFrame)

var inputs, largeInputs = newPartPool(inputSize), newPartPool(maxInput)

func newConn(s *Server, netConn net.Conn, peer netip.AddrPort) *conn {
	c := &conn{s: s, conn: netConn, peer: peer, scheme: "http"}
	c.quiet.L = &c.mu
	c.due.Store(noTimeout)
	c.ready = c.readReady
	c.init(classifier)
	if secure, ok := netConn.(interface{ ConnectionState() tls.ConnectionState }); ok {
		state := secure.ConnectionState()
		c.scheme, c.sni = "https", state.ServerName
		if len(state.PeerCertificates) > 0 {
			c.presented = new(state)
		}
		if len(state.VerifiedChains) > 0 {
			c.cert = state.VerifiedChains[0][0]
		}
	}
	c.plain = c.direct.Init(netConn)
	c.now, _ = netConn.(nowReader)
	if inner, ok := socket.Innermost(netConn).(syscall.Conn); ok && (c.plain || c.now != nil) {
		if raw, err := inner.SyscallConn(); err == nil {
			c.raw = raw
		}
	}
	return c
}

// serve reads frames until the connection ends. Then it waits until all requests have finished.
func (c *conn) serve(early []byte) {
	defer c.conn.Close()
	c.begin(len(early) > 0)
	if c.s.draining.Load() {
		c.leave()
	}
	open := true
	for len(early) > 0 && open {
		in := c.input()
		n := copy(in.b[c.have:], early)
		early = early[n:]
		open = c.receive(n)
	}
	switch {
	case !open:
	case c.raw != nil:
		_ = c.raw.Read(c.ready) // fails only if the connection was closed
	default:
		for open {
			n, err := c.conn.Read(c.input().b[c.have:])
			open = c.receive(n) && err == nil
		}
	}
	c.mu.Lock()
	c.die()
	for c.running > 0 {
		c.quiet.Wait()
	}
	c.bytes.Set(0)
	c.releaseInput()
	c.mu.Unlock()
}

// begin sends the server's settings and a window update. received reports whether the client has already sent
// something.
func (c *conn) begin(received bool) {
	limits := c.s.limits()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.begun, c.bytes.Budget = true, limits.Budget
	c.recv.init()
	c.withheld = c.toWithhold()
	c.set(&c.headDue, limits.HeadTimeout)
	c.output()
	c.out = appendSettings(c.out,
		setting{settingMaxStreams, uint32(c.s.maxStreams())},
		setting{settingWindow, uint32(firstWindow - c.withheld)},
		setting{settingMaxHead, uint32(limits.MaxHead)},
		setting{settingConnect, 1},
		setting{settingNoPriorities, 1})
	c.out = appendNumber(c.out, frameWindowUpdate, 0, firstWindow-defaultWindow)
	if !received { // otherwise receive sends these frames, together with the answer to the client's first frames
		c.startWriter()
	}
}

// input returns the buffer for received bytes. The first c.have bytes are in use, and new bytes belong after
// them.
func (c *conn) input() *part {
	pool := inputs
	if c.largeIn {
		pool = largeInputs
	}
	if c.in == nil {
		c.in, c.have = pool.Get().(*part), 0
	} else if small := c.in; small.pool != pool {
		c.in = pool.Get().(*part)
		copy(c.in.b, small.b[:c.have])
		small.release()
	}
	return c.in
}

func (c *conn) releaseInput() {
	if c.in != nil {
		c.in.release()
		c.in, c.have = nil, 0
	}
}

// readReady is called when data may have arrived on the descriptor. It reads everything, and returns false to wait for
// more. It returns true when the connection has ended.
func (c *conn) readReady(fd uintptr) (ended bool) {
	c.s.pacer.wait()
	// An end that has arrived together with the last frames causes no further call, and only another read finds it.
	for arrived := true; ; arrived = c.mayHaveEnded {
		n, err := c.receiveNow(fd, arrived, c.input().b[c.have:])
		if err == syscall.EAGAIN {
			if c.have == 0 {
				c.releaseInput()
			}
			return false
		}
		if n == 0 || !c.receive(n) {
			return true
		}
	}
}

func (c *conn) receiveNow(fd uintptr, arrived bool, p []byte) (int, error) {
	if !c.plain {
		return c.now.ReadNow(fd, arrived, p)
	}
	n, errno := socket.Receive(fd, p, 0)
	if errno != 0 {
		return 0, errno
	}
	return n, nil
}

// shut ends all reads and writes on the connection at once. serve closes the connection afterwards.
func (c *conn) shut() {
	if c.raw == nil { // closing the TLS connection would first wait for current writes, in order to send an alert
		socket.Innermost(c.conn).Close()
		return
	}
	_ = c.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) }) // fails only if the connection is closed
}

// cut ends the connection and cancels its requests. It doesn't wait until they have finished.
func (c *conn) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.die()
}

// die ends the connection and cancels its requests. Nothing can be sent to the client after that, so frames that
// were not written yet are dropped. c.mu is held.
func (c *conn) die() {
	if c.dead {
		return
	}
	c.dead = true
	c.streams.each(func(s *stream) {
		s.end()
		c.streams.remove(s, false)
	})
	c.dropOutput()
	c.s.grown.Add(-int64(c.recv.size - firstWindow))
	c.shut()
}

// poisoning makes poison overwrite released memory, so that tests detect code that still reads it. Tests must
// set poisoning before they serve any connection.
var poisoning bool

func poison(b []byte) {
	if poisoning {
		for i := range b {
			b[i] = 0xdb
		}
	}
}
