package http1_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

// heldBy is the type of the owners that these tests pass to Hold.
type heldBy struct{ name string }

func aborting(name string) func(any, netip.Addr) bool {
	return func(by any, client netip.Addr) bool { return by.(*heldBy).name == name && client.IsLoopback() }
}

func TestAbortBeforeResponse(t *testing.T) {
	waiting := make(chan string)
	goOn := make(chan struct{})
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		name := string(x.Request.Target)
		if name == "/now" {
			text(x, name)
			return
		}
		if name != "/unheld" {
			x.Hold(&heldBy{name})
		}
		waiting <- name
		select {
		case <-x.Context().Done():
			if !x.Aborted() {
				t.Error(name, "ended, but not by Recall")
			}
			x.Fail(exchange.Problem{Status: 503, Code: "recalled"})
		case <-goOn:
			text(x, name)
		}
	})}
	address := listen(t, s)
	clients := map[string]*client{}
	for _, name := range []string{"/a", "/b", "/unheld"} {
		clients[name] = dial(t, address)
		clients[name].send("GET " + name + " HTTP/1.1\r\n" + host + "\r\n")
		<-waiting
	}
	if n := s.Abort(aborting("/a")); n != 1 {
		t.Errorf("Recall ended %d exchanges", n)
	}
	if response, body := clients["/a"].receive("GET"); response.StatusCode != 503 || code(body) != "recalled" || response.Close {
		t.Error(response, body)
	}
	// The next exchange of the connection is a different one, for which Hold has not been called.
	clients["/a"].send("GET /now HTTP/1.1\r\n" + host + "\r\n")
	if response, body := clients["/a"].receive("GET"); response.StatusCode != 200 || body != "/now" {
		t.Error(response, body)
	}
	if n := s.Abort(aborting("/a")); n != 0 {
		t.Errorf("Recall ended %d exchanges; want none", n)
	}
	close(goOn)
	for _, name := range []string{"/b", "/unheld"} {
		if response, body := clients[name].receive("GET"); response.StatusCode != 200 || body != name {
			t.Error(name, response, body)
		}
	}
}

// breaking is a body that fails when the exchange ends.
type breaking struct {
	x     *exchange.Exchange
	begun bool
}

func (b *breaking) Read(p []byte) (int, error) {
	if !b.begun {
		b.begun = true
		return copy(p, "begun"), nil
	}
	<-b.x.Context().Done()
	return 0, io.ErrUnexpectedEOF
}

func TestAbortDuringResponse(t *testing.T) {
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(&heldBy{"stream"})
		stream(x, &breaking{x: x})
	})}
	c := dial(t, listen(t, s))
	c.send(getRoot)
	c.expect("HTTP/1.1 200 OK\r\nDate: *\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nbegun\r\n")
	if n := s.Abort(aborting("stream")); n != 1 {
		t.Errorf("Recall ended %d exchanges", n)
	}
	if rest, _ := c.ends(); rest != "" {
		t.Errorf("received %q after Recall", rest)
	}
}

func TestAbortClosesWebSockets(t *testing.T) {
	near, far := net.Pipe()
	ended := make(chan error, 1)
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.OnFinish(hook(ended))
		x.Hold(&heldBy{"socket"})
		x.Response.Status, x.Response.Tunnel = 101, near
		x.Response.Fields.Add("X", []byte("1"))
	})}
	c := dial(t, listen(t, s))
	c.send(upgrade)
	c.expect(switched)
	go func() { _, _ = far.Write([]byte{0x82, 1, 'x'}) }()
	c.expect("\x82\x01x")
	if n := s.Abort(aborting("another")); n != 0 {
		t.Errorf("Recall ended %d exchanges", n)
	}
	if n := s.Abort(aborting("socket")); n != 1 {
		t.Errorf("Recall ended %d exchanges", n)
	}
	c.expect("\x88\x02\x03\xe9") // 1001
	if n := s.Abort(aborting("socket")); n != 0 {
		t.Errorf("the second Recall ended %d exchanges; want none", n)
	}
	c.mustEnd()
	<-ended
	if _, err := far.Read(make([]byte, 1)); err == nil {
		t.Error("the backend's connection is still open")
	}
}

// pausingListener accepts connections whose Write sends the data, but returns only after resume is closed.
type pausingListener struct {
	net.Listener
	resume chan struct{}
}

func (l pausingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return pausingConn{conn, l.resume}, err
}

type pausingConn struct {
	net.Conn
	resume chan struct{}
}

func (c pausingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	<-c.resume
	return n, err
}

// A client that has read the 101 gets a close frame, even if the server has not begun to copy data.
func TestAbortRightAfterHandshake(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(&heldBy{"socket"})
		x.Response.Status, x.Response.Tunnel = 101, near
		x.Response.Fields.Add("X", []byte("1"))
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	resume, served := make(chan struct{}), make(chan error, 1)
	go func() { served <- s.Serve(pausingListener{l, resume}) }()
	c := dial(t, l.Addr().String())
	c.send(upgrade)
	c.expect(switched)
	s.Abort(func(any, netip.Addr) bool {
		close(resume)
		return true
	})
	if rest, _ := c.ends(); rest != "\x88\x02\x03\xe9" {
		t.Errorf("received %q; want a close frame with status 1001", rest)
	}
	if err := errors.Join(s.Close(), <-served); err != nil {
		t.Error(err)
	}
}

// failingCloseFrames accepts connections on which no close frame can be written. ended receives how the first one is closed.
type failingCloseFrames struct {
	net.Listener
	ended chan string
}

func (l failingCloseFrames) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return failingCloseFrame{conn, l.ended}, err
}

type failingCloseFrame struct {
	net.Conn
	ended chan string
}

func (c failingCloseFrame) Write(p []byte) (int, error) {
	if string(p) == "\x88\x02\x03\xe9" {
		return 0, errors.New("the client does not read")
	}
	return c.Conn.Write(p)
}

func (c failingCloseFrame) CloseWrite() error { return c.end("CloseWrite") }
func (c failingCloseFrame) Close() error      { return c.end("Close") }

func (c failingCloseFrame) end(how string) error {
	select {
	case c.ended <- how:
	default:
	}
	return c.Conn.Close()
}

func TestAbortDoesNotWaitAfterAFailedCloseFrame(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(&heldBy{"socket"})
		x.Response.Status, x.Response.Tunnel = 101, near
		x.Response.Fields.Add("X", []byte("1"))
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended, served := make(chan string, 1), make(chan error, 1)
	go func() { served <- s.Serve(failingCloseFrames{l, ended}) }()
	c := dial(t, l.Addr().String())
	c.send(upgrade)
	c.expect(switched)
	s.Abort(aborting("socket"))
	if how := <-ended; how != "Close" {
		t.Errorf("the connection ended with %s, want Close", how)
	}
	if err := errors.Join(s.Close(), <-served); err != nil {
		t.Error(err)
	}
}
