package consensus

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/progress"
)

// Dial connects to another node for one purpose: raft's connections, or calls.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// streams creates the connections of raft's transport. It tracks them all, because the transport does not close
// accepted connections when it is closed.
//
// A connection begins with the id of the server that it is meant for: one byte length, then the id. A node with
// another server id closes it. Raft's calls don't contain the receiver's id. A node that lost its log has a new
// server id at the same address. Without this check, raft would let it vote under its old id while it knows no
// configuration, for a leader that lacks entries confirmed under that id. The check also separates the servers
// of an abandoned epoch from the servers of the next epoch.
type streams struct {
	net.Listener
	address address
	dial    Dial
	server  func() string // this node's server id
	// onSending and onReceiving are called whenever another part of a large call has been sent or received.
	onSending   func(server string)
	onReceiving func()

	mu    sync.Mutex // guards all below
	open  map[*stream]struct{}
	dials map[*dialing]struct{} // in progress
	// up is the context of all dials, and down cancels it. up is nil while no connections are allowed.
	up   context.Context
	down context.CancelFunc
}

// address is the host and port at which other nodes reach this one.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

func newStreams(listener net.Listener, own string, dial Dial, server func() string) *streams {
	s := &streams{Listener: listener, address: address(own), dial: dial, server: server, dials: map[*dialing]struct{}{}}
	s.resume()
	return s
}

// resume allows connections again.
func (s *streams) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = map[*stream]struct{}{}
	s.up, s.down = context.WithCancel(context.Background())
}

// cut closes all connections and aborts dials, so that nothing waits for a silent peer, until resume allows them
// again.
func (s *streams) cut() {
	s.mu.Lock()
	open := s.open
	s.open, s.up = nil, nil
	s.down()
	s.mu.Unlock()
	for conn := range open {
		conn.Conn.Close()
	}
}

func (s *streams) Addr() net.Addr { return s.address }

func (s *streams) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return s.track(&stream{Conn: conn, owner: s, accepted: true})
}

func (s *streams) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	server, address, ok := strings.Cut(string(to), addressMark)
	if !ok || len(server) > maxServerID {
		return nil, fmt.Errorf("raft: %q is not a server id with an address", to)
	}
	ctx, end := s.begin(serverAddress{server, address}, timeout)
	if ctx == nil {
		return nil, net.ErrClosed
	}
	defer end()
	conn, err := s.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return s.track(&stream{Conn: conn, owner: s, to: serverAddress{server, address}, greeting: append([]byte{byte(len(server))}, server...)})
}

// serverAddress is a server's id and the address at which it was dialled.
type serverAddress struct{ server, address string }

// former reports whether p is an outdated address of the server, whose current address is given.
func (p serverAddress) former(server, address string) bool {
	return p.server == server && p.address != address
}

// dialing is a dial in progress.
type dialing struct {
	to     serverAddress
	cancel context.CancelFunc
}

// begin registers a dial. The caller must call end. ctx is nil while no connections are allowed.
func (s *streams) begin(to serverAddress, timeout time.Duration) (ctx context.Context, end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.up == nil {
		return nil, nil
	}
	d := &dialing{to: to}
	ctx, d.cancel = context.WithTimeout(s.up, timeout)
	s.dials[d] = struct{}{}
	return ctx, func() {
		d.cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.dials, d)
	}
}

// leave closes the connections to a server at any other address than its current one, and aborts such dials. Otherwise raft would
// wait there until its call times out before it uses the new address.
func (s *streams) leave(server, address string) {
	s.mu.Lock()
	for d := range s.dials {
		if d.to.former(server, address) {
			d.cancel()
		}
	}
	s.mu.Unlock()
	s.closeIf(func(c *stream) bool { return c.to.former(server, address) })
}

// addressMark separates a server's id from its address in the string that the transport passes to Dial.
// maxServerID is the maximum length of a server id, in bytes.
const (
	addressMark = "@"
	maxServerID = 255
)

// addressOf returns a server's address for Dial.
func addressOf(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + addressMark + string(address))
}

// track registers a new connection, so that cut can close it. While no connections are allowed, it closes the connection and returns
// net.ErrClosed.
func (s *streams) track(tracked *stream) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.up == nil {
		tracked.Conn.Close()
		return nil, net.ErrClosed
	}
	s.open[tracked] = struct{}{}
	return tracked, nil
}

// drop closes the accepted connections. The other nodes will open new ones.
func (s *streams) drop() { s.closeIf(func(c *stream) bool { return c.accepted }) }

// abortTransfers ends the large calls that this node is sending. The calls of a former leader would only take the bandwidth
// that the next one needs.
func (s *streams) abortTransfers() { s.closeIf(func(c *stream) bool { return c.transfers.Load() }) }

func (s *streams) closeIf(matches func(*stream) bool) {
	s.mu.Lock()
	var found []net.Conn
	for conn := range s.open {
		if matches(conn) {
			found = append(found, conn.Conn)
		}
	}
	s.mu.Unlock()
	for _, conn := range found {
		conn.Close()
	}
}

func (s *streams) Close() error {
	s.cut()
	return s.Listener.Close()
}

// stream is one connection of raft's transport. It sends or checks the greeting, the id of the server that the connection is meant
// for, and reports the progress of large calls.
type stream struct {
	net.Conn
	owner    *streams
	accepted bool          // the other node has opened it
	to       serverAddress // not set if accepted
	// greeting is sent before the first write, and is used only by the writing goroutine. greeted says that the other node's
	// greeting has been read, and is used only by the reading goroutine.
	greeting []byte
	greeted  bool
	// transfers is set while a large call is being sent, until its response arrives.
	transfers atomic.Bool
	// received is the size of the call that is arriving on an accepted connection, so far.
	received atomic.Int64
}

func (c *stream) Write(b []byte) (int, error) {
	c.received.Store(0)
	if c.greeting == nil {
		return progress.Write(c.Conn, b, c.sending)
	}
	n, err := progress.Write(c.Conn, append(c.greeting, b...), c.sending)
	n = max(0, n-len(c.greeting))
	c.greeting = nil
	return n, err
}

func (c *stream) sending() {
	c.transfers.Store(true)
	c.owner.onSending(c.to.server)
}

// Read returns io.EOF if the connection is for another server.
func (c *stream) Read(b []byte) (int, error) {
	if c.accepted && !c.greeted {
		if err := c.readGreeting(); err != nil {
			return 0, err
		}
		c.greeted = true
	}
	n, err := c.Conn.Read(b)
	c.transfers.Store(false)
	if c.accepted && n > 0 && c.received.Add(int64(n)) >= progress.Step {
		c.owner.onReceiving()
	}
	return n, err
}

// readGreeting reads the server id at the start of an accepted connection. It returns io.EOF if that is not this node's id.
func (c *stream) readGreeting() error {
	length := make([]byte, 1)
	if _, err := io.ReadFull(c.Conn, length); err != nil {
		return err
	}
	server := make([]byte, length[0])
	if _, err := io.ReadFull(c.Conn, server); err != nil {
		return err
	}
	if string(server) != c.owner.server() {
		return io.EOF
	}
	return nil
}

func (c *stream) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
