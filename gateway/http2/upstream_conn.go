package http2

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/socket"
)

const (
	// maxCalls is the number of concurrent requests on a connection, unless the destination accepts fewer.
	maxCalls = 1000
	// clientWindow is the window of a connection to a destination. It is credited when data arrives, not when it is
	// read. So only the window of its own stream stops a response that nobody reads.
	clientWindow = 64 << 20
	// closeTimeout limits the last write and the last read of a connection.
	closeTimeout = time.Second
)

// clientConn is a connection to a destination. One goroutine reads from it, and another one writes to it. So a request
// never waits for the socket, whatever the destination does.
type clientConn struct {
	u       *Upstream
	conn    net.Conn
	direct  socket.Conn
	current context.Context // when it is done, the connection gets no new requests; may be nil

	// in[:have] is the beginning of a frame. Only the goroutine that reads uses them.
	in   []byte
	have int

	// The session's mu guards the fields below, and most fields of the calls.
	session
	watchdog

	calls    []*call // the open streams, by id
	nextID   uint32
	maxCalls int
	maxHead  int  // SETTINGS_MAX_HEADER_LIST_SIZE of the destination
	blocked  int  // calls that wait for room to send
	answered bool // a response has begun
	retired  bool // it gets no new calls, and is closed after the last one
	brief    bool // it is retired as soon as it is idle
	err      error

	canWrite sync.Cond
	writes   uint64 // number of writes that have begun
}

func newClientConn(u *Upstream, conn net.Conn, current context.Context) *clientConn {
	c := &clientConn{u: u, conn: conn, current: current, in: make([]byte, inputSize), nextID: 1, maxCalls: maxCalls, maxHead: math.MaxInt}
	if c.direct.Init(conn) {
		c.conn = &c.direct
	}
	c.init(responseClassifier)
	c.canWrite.L = &c.mu
	c.recv = window{size: clientWindow, open: clientWindow}
	c.output()
	// Without a dynamic table, decoding needs no allocations. Some servers would add every field to it, each time.
	c.out = appendSettings(append(c.out, prefaceText...),
		setting{settingTableSize, 0}, setting{settingPush, 0}, setting{settingWindow, firstWindow}, setting{settingMaxHead, maxResponseHead},
		c.allowLargeFrames())
	c.out = appendNumber(c.out, frameWindowUpdate, 0, clientWindow-defaultWindow)
	return c
}

// earlyRefusal is a connection on which the destination has sent something else than its settings.
type earlyRefusal struct{ error }

func (e earlyRefusal) Unwrap() error { return e.error }

// settle waits for the destination's settings, so that no request exceeds them, and until they allow a stream (RFC 9113
// §6.5.2). Meanwhile, requests wait for this connection and don't open others. After an error, the connection has ended.
func (c *clientConn) settle(ctx context.Context) error {
	go c.write() // ends with the connection
	stop := context.AfterFunc(ctx, func() { c.conn.Close() })
	var err error
	for (!c.settled || c.maxCalls == 0) && err == nil {
		err = c.receive()
	}
	if !stop() {
		err = ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.startWatchdog()
		return nil
	}
	c.fail(codeNone, err)
	if _, refused := errors.AsType[exchange.Refused](err); refused {
		return earlyRefusal{err}
	}
	return fmt.Errorf("waiting for the settings of HTTP/2: %w", err)
}

// serve reads until the connection ends.
func (c *clientConn) serve() {
	if c.current != nil {
		defer context.AfterFunc(c.current, c.retire)()
	}
	var err error
	for err == nil {
		err = c.receive()
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail(codeNone, fmt.Errorf("%w: %w", ErrLost, cmp.Or(c.err, err)))
}

// write writes the output until the connection ends, and closes it.
func (c *clientConn) write() {
	defer c.conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	for failed := false; len(c.out) > 0 && !failed || !c.dead; {
		if len(c.out) == 0 || failed {
			c.canWrite.Wait()
			continue
		}
		if len(c.calls) > 1 { // other requests may be ready, and can be written together with this one
			c.mu.Unlock()
			runtime.Gosched()
			c.mu.Lock()
		}
		out, page := c.takeOutput()
		if page == nil {
			continue
		}
		c.writes++
		c.wakeSenders()
		c.mu.Unlock()
		_, err := c.conn.Write(out)
		page.release()
		c.mu.Lock()
		if failed = err != nil; failed { // what has arrived may be a response, or tell which requests can be sent again
			c.retired = true
			_ = c.conn.SetReadDeadline(time.Now().Add(closeTimeout)) // fails only if the connection is closed
		}
	}
	c.dropOutput()
}

// flush makes sure that c.out is written. c.mu is held.
func (c *clientConn) flush() {
	if len(c.out) > 0 {
		c.canWrite.Signal()
	}
}

// wakeSenders wakes the calls that wait for room in the connection's window or in the output. c.mu is held.
func (c *clientConn) wakeSenders() {
	if c.blocked == 0 {
		return
	}
	for _, k := range c.calls {
		if k.blocked && k.sendWindow > 0 {
			k.canSend.Signal()
		}
	}
}

// begin opens a stream for a request, or returns nil if the connection has no room for it. See Upstream.begin.
func (c *clientConn) begin(r *outgoing, picky bool) *call {
	c.mu.Lock()
	defer c.mu.Unlock()
	alone := r.large && c.maxHead == math.MaxInt
	switch {
	case c.retired || len(c.calls) >= c.maxCalls || len(c.out) >= outputSize:
		return nil
	case len(c.calls) == 0:
	case alone, c.calls[0].alone && !c.calls[0].accepted:
		return nil
	case picky && c.sendWindow < r.needsWindow(): // the destination may never read the other uploads
		return nil
	}
	k := takeCall(c, r)
	if r.headSize > c.maxHead { // some servers would end the connection, and with it the requests of other clients
		k.closed, k.err = true, errRequestHead
		return k
	}
	k.id, k.write, k.alone = c.nextID, c.writes+1, alone
	c.nextID += 2
	c.retired = c.nextID > maxID
	c.calls, c.used = append(c.calls, k), true
	c.askedAt = cmp.Or(c.askedAt, k.progress)
	k.sendHead(r)
	c.flush()
	return k
}

func (c *clientConn) index(id uint32) (at int, found bool) {
	from, to := 0, len(c.calls)
	for from < to {
		if middle := (from + to) / 2; c.calls[middle].id < id {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from, from < len(c.calls) && c.calls[from].id == id
}

// find returns the call of an open stream, or nil. c.mu is held.
func (c *clientConn) find(id uint32) *call {
	if at, found := c.index(id); found {
		return c.calls[at]
	}
	return nil
}

// remove closes the stream of a call. err is the call's error, unless its response is complete. If nobody uses k any
// more, it is invalid afterwards. c.mu is held.
func (c *clientConn) remove(k *call, err error) {
	at, _ := c.index(k.id)
	c.calls = slices.Delete(c.calls, at, at+1)
	if k.closed = true; !k.ended {
		k.err = err
	}
	k.changed.Signal()
	k.canSend.Signal()
	k.recycle()
	if len(c.calls) == 0 && (c.retired || c.brief) {
		c.close(codeNone)
	}
}

// abort resets the stream of a call, unless it is closed. See remove. c.mu is held.
func (c *clientConn) abort(k *call, code errorCode, err error) {
	if !k.closed {
		c.retired = c.retired || code == codeCancel && c.seemsLost(k, err)
		c.appendReset(k.id, code)
		c.flush()
		c.remove(k, err)
	}
}

// retire closes the connection as soon as it is idle.
func (c *clientConn) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retired = true; len(c.calls) == 0 {
		c.close(codeNone)
	}
}

func (c *clientConn) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.dead
}

// fail ends the connection and its calls. Requests that were not written yet never will be. c.mu is held.
func (c *clientConn) fail(code errorCode, err error) {
	if c.dead {
		return
	}
	c.dropOutput()
	c.close(code)
	for _, k := range slices.Backward(c.calls) {
		if k.write > c.writes {
			c.remove(k, errUnexecuted)
		} else {
			c.remove(k, err)
		}
	}
}

// close ends the connection after the frames in c.out. c.mu is held.
func (c *clientConn) close(code errorCode) {
	if c.dead {
		return
	}
	c.dead, c.retired = true, true
	c.stopWatchdog()
	c.output()
	c.out = appendGoAway(c.out, 0, code)
	_ = c.conn.SetWriteDeadline(time.Now().Add(closeTimeout)) // fails only if the connection is closed
	c.flush()
}
