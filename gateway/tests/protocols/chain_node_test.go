package protocols_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/http1"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// message is a request as one server parsed it.
type message struct {
	// id is the correlation id. The first node creates it, and the others keep it.
	id, method, target, body string
	whole                    bool // the body was read to its end
	forwarded                bool
	early                    bool // the response began before the body was read
	status                   int  // of the response; 0 if the client left
	cut                      bool // the response was incomplete because the client left or sent no body
}

// same reports whether two servers parsed the same request.
func (m message) same(as message) bool {
	return m.method == as.method && m.target == as.target && m.body == as.body && m.whole == as.whole
}

// beginsLike reports whether m equals as, or is a part of it because the exchange was aborted.
func (m message) beginsLike(as message) bool {
	return m.method == as.method && m.target == as.target && strings.HasPrefix(as.body, m.body) && (!m.whole || m.body == as.body && as.whole)
}

func (m message) String() string {
	return fmt.Sprintf("%s %s %.80q whole %v forwarded %v status %d id %s", m.method, m.target, m.body, m.whole, m.forwarded, m.status, m.id)
}

// recorder records what one server received.
type recorder struct {
	mu     sync.Mutex // guards the fields below
	byID   map[string][]message
	byPeer map[netip.AddrPort][]message // in the order in which they ended
	faults []string                     // invalid requests
}

func newRecorder() *recorder {
	return &recorder{byID: map[string][]message{}, byPeer: map[netip.AddrPort][]message{}}
}

func (rec *recorder) add(peer netip.AddrPort, m message) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.byID[m.id] = append(rec.byID[m.id], m)
	rec.byPeer[peer] = append(rec.byPeer[peer], m)
}

func (rec *recorder) fault(format string, args ...any) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.faults = append(rec.faults, fmt.Sprintf(format, args...))
}

// from returns the messages of one connection.
func (rec *recorder) from(peer netip.AddrPort) []message {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.Clone(rec.byPeer[peer])
}

// byCorrelationID returns the messages with this id, and the descriptions of all invalid requests.
func (rec *recorder) byCorrelationID(id string) (ms []message, faults []string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.Clone(rec.byID[id]), slices.Clone(rec.faults)
}

// observe records every exchange, as a step of the chain.
func (rec *recorder) observe(next exchange.Handler) exchange.Handler {
	return exchange.HandlerFunc(func(x *exchange.Exchange) {
		o := &observed{recorder: rec, of: x.Request.Body, whole: x.Request.Body == nil}
		if o.of != nil {
			x.Request.Body = o
		}
		x.OnFinish(o)
		next.Serve(x)
	})
}

// observed is a request body that records the bytes read from it.
type observed struct {
	recorder *recorder
	of       io.Reader

	mu    sync.Mutex // guards the fields below
	read  []byte
	whole bool
	fault bool // the body was incomplete or malformed
}

func (o *observed) Read(p []byte) (int, error) {
	n, err := o.of.Read(p)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.read = append(o.read, p[:n]...)
	o.whole = o.whole || err == io.EOF
	o.fault = o.fault || err != nil && err != io.EOF
	return n, err
}

// Buffered forwards the method of the wrapped body, so that a body in memory is still recognized.
func (o *observed) Buffered() int {
	if b, ok := o.of.(http1.Buffered); ok {
		return b.Buffered()
	}
	return 0
}

// Finished records the exchange. The exchange's slices are invalid afterwards.
func (o *observed) Finished(x *exchange.Exchange, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recorder.add(x.Request.Peer, message{
		id: strings.Clone(x.CorrelationID), method: x.Request.Method, target: string(x.Request.Target), body: string(o.read),
		whole: o.whole, forwarded: x.Attempts > 0, status: x.Response.Status, cut: err != nil && (o.fault || x.Context().Err() != nil),
	})
}

// node is a gateway on the engine of package http1 that forwards everything to one backend.
type node struct {
	*recorder
	address string
	stop    func()

	unfinished gatewaytest.Unfinished
}

func startNode(t testing.TB, backend string) *node {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("routes: {all: {path: '/{**rest}', backends: ['" + backend + "']}}")})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{recorder: newRecorder()}
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file})
	g.Use(n.observe)
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	server := &http1.Server{Handler: n.unfinished.Track(g), Refuse: func(x *exchange.Exchange, p exchange.Problem) {
		n.fault("%s", p.Code)
		g.Refuse(x, p)
	}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n.address = listener.Addr().String()
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	n.stop = sync.OnceFunc(func() {
		g.Close() // closes idle connections to the next node
		ctx, cancel := context.WithTimeout(context.Background(), gatewaytest.WaitTimeout)
		defer cancel()
		if err := errors.Join(server.Shutdown(ctx), <-served, server.Close(), store.Close()); err != nil {
			t.Errorf("node %s: %v", n.address, err)
		}
	})
	t.Cleanup(n.stop)
	return n
}
