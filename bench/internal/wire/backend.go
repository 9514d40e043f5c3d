//go:build linux

package wire

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"strconv"
	"syscall"
)

// Bodies maps the last segment of the path to the size of the response body.
var Bodies = []struct {
	Name string
	Size int
}{{"100", 100}, {"1k", 1 << 10}, {"64k", 64 << 10}, {"1m", 1 << 20}, {"10m", 10 << 20}, {"json", 2 << 10}, {WebSocketPath, 0}, {EventsPath, 0}, {SilentPath, 0}}

// SilentPath is the last segment of the paths for which the backend never responds.
const SilentPath = "silent"

// maxRequest is the maximum size of a request header, including what proxies add.
const maxRequest = 16 << 10

type backend struct {
	poller    *poller
	responses map[string][]byte
	conns     table[backendConn]
	events    eventSchedule
	trash     [256 << 10]byte
}

type backendConn struct {
	fd        int
	in        []byte // received, but not processed yet
	out       []byte // the unsent part of the response
	full      bool   // the send buffer of the socket is full
	webSocket bool
	upload    int // bytes of the request's body that have not been discarded yet
	events    int // events that have not been sent yet
}

// Backend responds to requests at port until the process ends. If the last segment is unknown, the body has 100 bytes.
// A POST request must have a Content-Length, and always gets that short response.
func Backend(port int) error {
	poller, err := newPoller()
	if err != nil {
		return err
	}
	b := &backend{poller: poller, responses: map[string][]byte{}}
	for _, body := range Bodies {
		content := bytes.Repeat([]byte{'x'}, body.Size)
		if body.Name == "json" {
			content = Orders(body.Size)
		}
		b.responses[body.Name] = response(content)
	}
	b.responses[WebSocketPath] = switched
	b.responses[EventsPath] = eventsHead
	b.responses[SilentPath] = nil
	poller.timer = b.events.sendDue
	return poller.serve(port, b.accept, b.ready)
}

// Orders returns JSON that compresses as well as a typical API response.
func Orders(size int) []byte {
	var b bytes.Buffer
	random := rand.New(rand.NewPCG(1, 2))
	for b.Len() < size {
		fmt.Fprintf(&b, `{"id":%d,"customer":"%x","status":%q,"total":%d.%02d,"currency":"EUR","created":"2026-11-%02dT%02d:%02d:00Z"},`,
			random.IntN(1e6), random.Uint32(), []string{"open", "paid", "shipped"}[random.IntN(3)], random.IntN(1000), random.IntN(100),
			1+random.IntN(30), random.IntN(24), random.IntN(60))
	}
	return b.Bytes()[:size]
}

func response(content []byte) []byte {
	head := fmt.Sprintf("HTTP/1.1 200 OK\r\nServer: backend\r\nDate: Mon, 30 Nov 2026 12:00:00 GMT\r\n"+
		"Content-Type: application/json; charset=utf-8\r\nContent-Length: %d\r\nCache-Control: no-store\r\n"+
		"ETag: \"5d8c72a5edda8d6a\"\r\nVary: Accept-Encoding\r\n\r\n", len(content))
	return append([]byte(head), content...)
}

func (b *backend) ready(fd int, events uint32) {
	if c := b.conns.at(fd); c != nil && b.serve(c, events) != nil {
		b.conns[fd], c.events = nil, 0
		syscall.Close(fd)
	}
}

func (b *backend) accept(fd int) {
	if err := b.poller.add(fd); err != nil {
		syscall.Close(fd)
		return
	}
	b.conns.put(fd, &backendConn{fd: fd, in: make([]byte, 0, maxRequest)})
}

func (b *backend) serve(c *backendConn, events uint32) error {
	if events&syscall.EPOLLOUT != 0 {
		if err := b.flush(c); err != nil {
			return err
		}
	}
	if c.upload > 0 && len(c.in) == 0 {
		return b.discardUpload(c)
	}
	if events&^syscall.EPOLLOUT != 0 {
		n, err := receive(c.fd, c.in[len(c.in):cap(c.in)])
		if err != nil {
			return err
		}
		c.in = c.in[:len(c.in)+n]
	}
	return b.answer(c)
}

// discardUpload drops what has arrived of a request's body, and responds at its end.
func (b *backend) discardUpload(c *backendConn) error {
	n, err := receive(c.fd, b.trash[:min(c.upload, len(b.trash))])
	if err != nil {
		return err
	}
	b.countUpload(c, n)
	return b.flush(c)
}

func (b *backend) countUpload(c *backendConn, n int) {
	c.upload -= n
	if c.upload == 0 {
		c.out = b.responses[Bodies[0].Name]
	}
}

// answer responds to all complete requests, in order, until the send buffer is full.
func (b *backend) answer(c *backendConn) error {
	for len(c.out) == 0 {
		size := b.next(c)
		if size == 0 {
			if len(c.in) == cap(c.in) {
				return errTooLarge
			}
			return nil
		}
		c.in = c.in[:copy(c.in, c.in[size:])]
		if err := b.flush(c); err != nil {
			return err
		}
	}
	return nil
}

// next sets the response to the first request or message, and returns its size. It returns 0 if that is incomplete.
func (b *backend) next(c *backendConn) (size int) {
	if c.webSocket {
		if len(c.in) < len(clientFrame) {
			return 0
		}
		c.out = serverFrame
		return len(clientFrame)
	}
	end := bytes.Index(c.in, []byte("\r\n\r\n"))
	if end < 0 {
		return 0
	}
	if bytes.HasPrefix(c.in, []byte("POST ")) {
		size = end + len("\r\n\r\n")
		_, rest, _ := bytes.Cut(bytes.ToLower(c.in[:size]), []byte("\r\ncontent-length: "))
		digits, _, _ := bytes.Cut(rest, []byte("\r"))
		c.upload, _ = strconv.Atoi(string(digits))
		arrived := min(c.upload, len(c.in)-size)
		b.countUpload(c, arrived)
		return size + arrived
	}
	name := cmp.Or(lastSegment(c.in[:end]), Bodies[0].Name)
	c.out, c.webSocket = b.responses[name], name == WebSocketPath
	if name == EventsPath {
		b.events.add(c)
	}
	return end + len("\r\n\r\n")
}

var errTooLarge = fmt.Errorf("a request head of more than %d bytes", maxRequest)

// lastSegment returns the part after the last slash of the request target.
func lastSegment(head []byte) string {
	line, _, _ := bytes.Cut(head, []byte("\r\n"))
	_, rest, _ := bytes.Cut(line, []byte(" "))
	target, _, _ := bytes.Cut(rest, []byte(" "))
	for _, body := range Bodies { // avoids an allocation for the string
		if tail, ok := bytes.CutSuffix(target, []byte(body.Name)); ok && bytes.HasSuffix(tail, []byte("/")) {
			return body.Name
		}
	}
	return ""
}

// flush sends as much of the response as possible. If something is left, it waits for the socket to become
// writable, and reads no requests until then.
func (b *backend) flush(c *backendConn) error {
	n, err := send(c.fd, c.out)
	if err != nil {
		return err
	}
	c.out = c.out[n:]
	if full := len(c.out) > 0; full != c.full {
		c.full = full
		return b.poller.watch(c.fd, !full, full)
	}
	return nil
}
