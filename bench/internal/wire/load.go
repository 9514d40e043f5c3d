//go:build linux

package wire

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Load configures the load client. It sends requests over keep-alive connections, without retries.
type Load struct {
	Port      int
	Path      string
	Conns     int
	Rate      float64 // requests per second on a fixed schedule; 0: each connection sends the next request after the response
	TLS       TLS
	Streams   int    // number of concurrent requests on each HTTP/2 connection; 0: HTTP/1.1
	Origin    string // value of the header Origin; "": none. Only for HTTP/1.1 without TLS
	HTTP3     bool   // with Streams: HTTP/3 instead of HTTP/2
	WebSocket bool   // each connection is a WebSocket, and a request is a message that the backend answers
	Upload    int    // size of the body of a POST request; 0: GET. Only with TLS
	Events    bool   // the responses are the backend's event streams. Only with TLS
	Duration  time.Duration
	// Warm is called after each connection has had a response, unless it is nil. Requests before the call are
	// not counted. The measurement starts when it returns.
	Warm func() error `json:"-"`
}

// Result counts each request once, as OK or as one kind of failure.
type Result struct {
	Sent       int
	OK         int // status 200 and a complete body
	Status     int // complete responses with another status
	Broken     int // the connection failed or was closed, or the response was malformed
	Unanswered int // no response, or not sent, within the time limit after the end
	Refused    int // failed connection attempts; they are repeated
	Closed     int // connections that the server closed
	Seconds    float64
	// Percentiles of the latency of successful requests, in microseconds. With a Rate, the latency is measured
	// from the scheduled time, so it includes the wait for a free connection.
	P50, P90, P99, P999, Max int
}

// Failed returns the number of unsuccessful requests.
func (r Result) Failed() int { return r.Status + r.Broken + r.Unanswered + r.Refused }

const endTimeout = 10 * time.Second

// stopCheck is the interval at which a waiting client checks for a stop.
const stopCheck = 20 * time.Millisecond

// reconnectPause is the pause before lost connections are reopened.
const reconnectPause = 5 * time.Millisecond

// Fields are typical header fields of a browser.
var Fields = []string{
	"User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
	"Accept: application/json, text/plain, */*",
	"Accept-Encoding: gzip, deflate, br",
	"Authorization: Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJiZW5jaCIsImlhdCI6MTc2NDUwMDAwMH0.c2lnbmF0dXJlLW9mLXRoZS1iZW5jaA",
	"Cookie: session=6f1ed002ab5595859014ebf0951522d9; theme=dark",
}

// Host is the Host header of the requests.
const Host = "bench.test"

type client struct {
	load    Load
	poller  *poller
	conns   table[clientConn]
	idle    []*clientConn // first in, first out, so that all connections are used
	request []byte
	scratch [relayBuffer]byte
	due     []*clientConn // reused by sendDue
	sending bool          // requests are still being sent
	flying  int           // requests in flight
	missing int           // connections to be reopened
	tried   time.Time     // time of the last attempt
	result  Result
	took    []uint32 // microseconds
}

type clientConn struct {
	fd   int
	busy bool
	due  time.Time
	reply
}

// reply is the state of a response that is being received.
type reply struct {
	head []byte // header, until it is complete
	rest int    // remaining bytes of the body; -1: the header is incomplete
	good bool   // the status is 200
	last bool   // the server closes the connection after this response
	// chunks decodes the body if it is chunked, and is nil otherwise. For a chunked body, rest is 1 until the body is
	// complete.
	chunks  *chunks
	decoder chunks
}

// Run sends requests until the duration has passed or stop returns true. It returns when the last request has
// ended.
func (l Load) Run(stop *atomic.Bool) (Result, error) {
	switch {
	case l.needsLibrary():
		return l.runLibrary(stop)
	case l.Streams > 0:
		return l.runHTTP2(stop)
	case l.TLS != "" || l.WebSocket:
		return l.runTLS(stop)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	poller, err := newPoller()
	if err != nil {
		return Result{}, err
	}
	defer poller.close()
	var fields []string
	if l.Origin != "" {
		fields = append(fields, "Origin: "+l.Origin)
	}
	c := &client{load: l, poller: poller, request: request(l.Path, fields...)}
	c.took = make([]uint32, 0, 1<<20)
	defer c.closeAll()
	for range l.Conns {
		if err := c.connect(); err != nil { // nothing listens on the port
			return Result{}, fmt.Errorf("port %d: %w", l.Port, err)
		}
	}
	if l.Warm != nil {
		if err := c.warmUp(stop); err != nil {
			return Result{}, err
		}
	}
	if err := c.run(stop); err != nil {
		return Result{}, err
	}
	c.result.summarise(c.took)
	return c.result, nil
}

func request(path string, fields ...string) []byte {
	lines := slices.Concat([]string{"GET " + path + " HTTP/1.1", "Host: " + Host}, Fields, fields)
	return []byte(strings.Join(lines, "\r\n") + "\r\n\r\n")
}

func (c *client) connect() error {
	fd, err := dial(c.load.Port)
	if err != nil {
		return err
	}
	if err := c.poller.add(fd); err != nil {
		syscall.Close(fd)
		return err
	}
	conn := &clientConn{fd: fd, reply: newReply()}
	c.conns.put(fd, conn)
	c.idle = append(c.idle, conn)
	return nil
}

// warmUp sends one request on each connection. All of them must succeed.
func (c *client) warmUp(stop *atomic.Bool) error {
	start := time.Now()
	c.sendAll(start)
	for c.flying > 0 && !stop.Load() && time.Since(start) < endTimeout {
		if err := c.receiveReady(stopCheck); err != nil {
			return err
		}
	}
	if c.result.OK < c.load.Conns && !stop.Load() {
		return fmt.Errorf("only %d of %d connections got a response to their first request: %+v", c.result.OK, c.load.Conns, c.result)
	}
	c.result, c.took = Result{}, c.took[:0]
	return c.load.Warm()
}

// receiveReady waits for responses and processes them.
func (c *client) receiveReady(wait time.Duration) error {
	ready, err := c.poller.wait(wait)
	if err != nil {
		return err
	}
	for _, event := range ready {
		if conn := c.conns.at(int(event.Fd)); conn != nil {
			c.receive(conn)
		}
	}
	return nil
}

func (c *client) run(stop *atomic.Bool) error {
	start := time.Now()
	end := start.Add(c.load.Duration)
	next := start
	for {
		now := time.Now()
		// Late requests are sent, not skipped. Otherwise, a proxy that stalls would get fewer requests and
		// better figures.
		behind := c.load.Rate > 0 && next.Before(end) && now.Before(end.Add(endTimeout))
		c.sending = (now.Before(end) || behind) && !stop.Load()
		if !c.sending && (c.flying == 0 || now.After(end.Add(endTimeout))) {
			break
		}
		c.replace(now)
		wait := stopCheck
		if c.missing > 0 {
			wait = reconnectPause
		}
		if c.sending {
			next = c.sendDue(now, next, end)
			if now.Before(end) {
				wait = min(wait, end.Sub(now))
			}
			if c.load.Rate > 0 && len(c.idle) > 0 {
				wait = min(wait, max(next.Sub(now), 0))
			}
		}
		if err := c.receiveReady(wait); err != nil {
			return err
		}
	}
	c.result.Unanswered = c.flying
	if c.load.Rate > 0 && !stop.Load() {
		unsent := int(max(end.Sub(next), 0) / c.gap())
		c.result.Sent += unsent
		c.result.Unanswered += unsent
	}
	c.result.Seconds = time.Since(start).Seconds()
	return nil
}

// sendDue sends the requests that are due, as far as connections are idle. With a schedule, requests due after
// the end are not sent. It returns when the next request is due.
func (c *client) sendDue(now, next, end time.Time) time.Time {
	if c.load.Rate == 0 {
		c.sendAll(now)
		return now
	}
	for !next.After(now) && next.Before(end) && len(c.idle) > 0 {
		conn := c.idle[0]
		c.idle = c.idle[:copy(c.idle, c.idle[1:])]
		c.send(conn, next)
		next = next.Add(c.gap())
	}
	return next
}

// sendAll sends a request on each idle connection.
func (c *client) sendAll(now time.Time) {
	c.due, c.idle = c.idle, c.due[:0]
	for _, conn := range c.due {
		c.send(conn, now)
	}
}

// gap returns the time between two scheduled requests.
func (c *client) gap() time.Duration { return time.Duration(float64(time.Second) / c.load.Rate) }

// send never blocks: a request fits into an empty send buffer, or the connection is broken.
func (c *client) send(conn *clientConn, due time.Time) {
	conn.busy, conn.due = true, due
	conn.reset()
	c.result.Sent++
	c.flying++
	if n, err := send(conn.fd, c.request); err != nil || n < len(c.request) {
		c.drop(conn)
	}
}

func (c *client) receive(conn *clientConn) {
	n, err := receive(conn.fd, c.scratch[:])
	if err != nil {
		c.drop(conn)
		return
	}
	got := c.scratch[:n]
	if n == 0 {
		return
	}
	if !conn.busy { // unexpected data
		c.drop(conn)
		return
	}
	if !conn.add(got) {
		c.drop(conn)
	} else if conn.rest == 0 {
		c.finish(conn)
	}
}

func newReply() reply { return reply{head: make([]byte, 0, 4<<10)} }

// reset prepares r for the next response.
func (r *reply) reset() { r.head, r.rest, r.chunks = r.head[:0], -1, nil }

// add processes received bytes. The response is complete when r.rest is 0. It returns false if the response is
// malformed, or longer than it should be.
func (r *reply) add(got []byte) bool {
	if r.rest < 0 {
		r.head = append(r.head, got...)
		size, ok := r.parseHead()
		if !ok || r.rest < 0 {
			return ok
		}
		got = r.head[size:]
	}
	if r.chunks != nil {
		ended, ok := r.chunks.skip(got)
		if ended {
			r.rest = 0
		}
		return ok
	}
	r.rest -= len(got)
	return r.rest >= 0
}

// maxResponse is the maximum size of a response header, with the part of the body that is read together with it.
const maxResponse = relayBuffer + 16<<10

// parseHead parses the response header and sets the length of the body. It returns the size of the header, or 0
// if it is incomplete, and false if it is malformed.
func (r *reply) parseHead() (int, bool) {
	end := bytes.Index(r.head, []byte("\r\n\r\n"))
	if end < 0 {
		return 0, len(r.head) < maxResponse
	}
	head := r.head[:end+len("\r\n")]
	if len(head) < len("HTTP/1.1 200") || !bytes.HasPrefix(head, []byte("HTTP/1.1 ")) {
		return 0, false
	}
	r.good = bytes.HasPrefix(head, []byte("HTTP/1.1 200"))
	r.last = bytes.Contains(head, []byte("onnection: close\r\n")) // with either case of the first letter
	for line := range bytes.SplitSeq(head, []byte("\r\n")) {
		name, value, ok := bytes.Cut(line, []byte(":"))
		if ok && bytes.EqualFold(name, []byte("Content-Length")) {
			length, err := strconv.Atoi(string(bytes.TrimSpace(value)))
			if err != nil || length < 0 {
				return 0, false
			}
			r.rest = length
			return end + len("\r\n\r\n"), true
		}
		if ok && bytes.EqualFold(name, []byte("Transfer-Encoding")) {
			r.rest, r.chunks = 1, &r.decoder
			r.decoder = chunks{line: r.decoder.line[:0]}
			return end + len("\r\n\r\n"), true
		}
	}
	return 0, false
}

func (c *client) finish(conn *clientConn) {
	now := time.Now()
	c.flying--
	conn.busy = false
	if conn.good {
		c.result.OK++
		c.took = append(c.took, uint32(now.Sub(conn.due).Microseconds()))
	} else {
		c.result.Status++
	}
	switch {
	case conn.last:
		c.drop(conn)
	case c.load.Rate == 0 && c.sending:
		c.send(conn, now)
	default:
		c.idle = append(c.idle, conn)
	}
}

// drop closes a connection, which will be replaced.
func (c *client) drop(conn *clientConn) {
	if conn.busy {
		c.flying--
		c.result.Broken++
	} else {
		c.idle = slices.DeleteFunc(c.idle, func(other *clientConn) bool { return other == conn })
	}
	c.result.Closed++
	c.conns[conn.fd] = nil
	syscall.Close(conn.fd)
	c.missing++
}

// replace reopens dropped connections.
func (c *client) replace(now time.Time) {
	if c.missing == 0 || now.Sub(c.tried) < reconnectPause {
		return
	}
	c.tried = now
	for c.missing > 0 {
		if c.connect() != nil {
			c.result.Refused++
			return
		}
		c.missing--
	}
}

func (c *client) closeAll() {
	for _, conn := range c.conns {
		if conn != nil {
			syscall.Close(conn.fd)
		}
	}
}

// summarise sets the percentiles. took contains microseconds.
func (r *Result) summarise(took []uint32) {
	slices.Sort(took)
	at := func(share float64) int {
		if len(took) == 0 {
			return 0
		}
		return int(took[min(int(share*float64(len(took))), len(took)-1)])
	}
	r.P50, r.P90, r.P99, r.P999, r.Max = at(0.5), at(0.9), at(0.99), at(0.999), at(1)
}
