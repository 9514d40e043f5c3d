package tunnelservice

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"grapevine/gateway/tunnel"
	"grapevine/kv"
)

// streamPair returns both ends of a new stream, and a function that ends its trunk.
func streamPair() (near, far *stream, stop func()) {
	a, b := net.Pipe()
	dialed, accepted := newTrunk(a), make(chan *stream)
	var running sync.WaitGroup
	running.Go(func() { dialed.run(nil) })
	running.Go(func() { newTrunk(b).run(func(s *stream) { accepted <- s }) })
	near = must(dialed.open())
	return near, <-accepted, func() {
		a.Close()
		running.Wait()
	}
}

func TestStreamIsAConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		near, far, stop := streamPair()
		return near, far, stop, nil
	})
}

func TestEndsOfAStream(t *testing.T) {
	for name, row := range map[string]struct {
		end         func(s *stream, stop func())
		read, write error
	}{
		"half closed": {func(s *stream, _ func()) { s.CloseWrite() }, nil, nil},
		"closed":      {func(s *stream, _ func()) { s.Close() }, nil, syscall.EPIPE},
		"cut off":     {func(_ *stream, stop func()) { synctest.Wait(); stop() }, syscall.ECONNRESET, syscall.ECONNRESET},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far, stop := streamPair()
			defer stop()
			io.WriteString(near, "last words")
			row.end(near, stop)
			if got, err := io.ReadAll(far); string(got) != "last words" || !errors.Is(err, row.read) {
				t.Errorf("%s: read %q, %v; want the error %v", name, got, err, row.read)
			}
			if _, err := io.WriteString(far, "reply"); !errors.Is(err, row.write) {
				t.Errorf("%s: write: %v, want %v", name, err, row.write)
			}
		})
	}
}

func frame(kind byte, id, number uint32) []byte {
	f := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{kind}, id), number)
	if kind == frameData {
		f = append(f, make([]byte, number)...)
	}
	return f
}

func TestTrunkRefusesInvalidFrames(t *testing.T) {
	var tooMany []byte
	for id := range uint32(maxStreams) {
		tooMany = append(tooMany, frame(frameOpen, 2+id, 0)...)
	}
	for name, frames := range map[string][]byte{
		"unknown type":       frame(frameClose+1, 1, 0),
		"large frame":        frame(frameData, 1, maxData+1),
		"beyond the window":  bytes.Repeat(frame(frameData, 1, maxData), window/maxData+1),
		"large window":       frame(frameWindow, 1, 1),
		"data after the end": append(frame(frameEnd, 1, 0), frame(frameData, 1, 1)...),
		"used id":            frame(frameOpen, 1, 0),
		"too many streams":   tooMany,
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			trunk := newTrunk(far)
			go trunk.run(func(*stream) {})
			near.Write(append(frame(frameOpen, 1, 0), frames...))
			synctest.Wait()
			if _, usable := trunk.state(); usable {
				t.Errorf("%s: the trunk has not ended", name)
			}
		})
	}
}

func FuzzTrunk(f *testing.F) {
	f.Add(bytes.Join([][]byte{frame(frameOpen, 1, 0), frame(frameData, 1, 3), frame(frameEnd, 1, 0), frame(frameClose, 1, 0)}, nil))
	f.Fuzz(func(_ *testing.T, data []byte) {
		near, far := net.Pipe()
		go io.Copy(io.Discard, near)
		go func() {
			near.Write(data)
			near.Close()
		}()
		newTrunk(far).run(func(s *stream) {
			io.Copy(s, s)
			s.Close()
		})
	})
}

// echoes is an instance that responds to a dial after a second, and sends back what it gets in HTTP/1.1.
type echoes struct {
	*instance
	asked, mostAsked atomic.Int32
}

func (e *echoes) Dial(id string, protocol tunnel.Protocol) func() {
	if protocol == tunnel.HTTP2 {
		return e.instance.Dial(id, protocol)
	}
	if asked := e.asked.Add(1); asked > e.mostAsked.Load() {
		e.mostAsked.Store(asked)
	}
	time.AfterFunc(time.Second, func() {
		e.Accept(id, func() (net.Conn, error) {
			near, far := net.Pipe()
			go io.Copy(far, far)
			return near, nil
		})
	})
	return func() { e.asked.Add(-1) }
}

// nodePair is a gateway's node, and another one that holds a tunnel.
type nodePair struct {
	*testing.T
	near, far *Hub
	instance  *echoes
	relay     func(net.Conn) // serves the far end of a connection between the nodes
	dialed    atomic.Int32   // connections between the nodes
	open      atomic.Int32
}

func withNodePair(t *testing.T, test func(*nodePair)) {
	withHub(t, func(t *testing.T, h *Hub) {
		p := &nodePair{T: t, far: h, relay: h.Relay}
		p.instance = &echoes{instance: &instance{opened: make(chan struct{}), heartbeats: 1000, lost: make(chan string, 1)}}
		p.instance.Tunnel = must(h.Open(shop, "", p.instance))
		close(p.instance.opened)
		store := must(kv.Open(kv.Options{}))
		defer store.Close()
		p.near = must(New(Options{Node: "b", Store: store, Logger: slog.New(slog.DiscardHandler), DialNode: p.dialNode}))
		test(p)
		time.Sleep(time.Hour)
		p.near.mu.Lock()
		defer p.near.mu.Unlock()
		if p.open.Load() > 0 || len(p.near.links) > 0 {
			t.Errorf("%d connections between the nodes and the links to %d nodes are left", p.open.Load(), len(p.near.links))
		}
	})
}

// dialNode takes as long as a handshake with a distant or busy node.
func (p *nodePair) dialNode(context.Context, string) (net.Conn, error) {
	p.dialed.Add(1)
	p.open.Add(1)
	relay := p.relay
	time.Sleep(300 * time.Millisecond)
	near, far := net.Pipe()
	go func() {
		defer p.open.Add(-1)
		relay(far)
	}()
	return near, nil
}

// dial has the default time limit of a gateway.
func (p *nodePair) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
	defer cancel()
	return p.near.dialRemote(ctx, location{record: record{ID: p.instance.record.ID}, node: "a"}, purpose{Protocol: tunnel.HTTP1})
}

// echo checks a new connection. The caller closes it.
func (p *nodePair) echo(text string) net.Conn {
	c, err := p.dial()
	if err != nil {
		p.Error(err)
		c, _ = net.Pipe()
		return c
	}
	go io.WriteString(c, text)
	if got, err := io.ReadAll(io.LimitReader(c, int64(len(text)))); string(got) != text {
		p.Errorf("got %d of %d bytes back: %v", len(got), len(text), err)
	}
	return c
}

func TestBurstOfDialsThroughAnotherNode(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		const dials = 1200
		var all sync.WaitGroup
		for range dials {
			all.Go(func() {
				defer p.echo("hello").Close()
				time.Sleep(2 * trunkIdle)
			})
		}
		all.Wait()
		if got, want := p.dialed.Load(), int32(dials/maxStreams+1); got != want {
			p.Errorf("%d handshakes between the nodes, want %d", got, want)
		}
		if got := p.instance.mostAsked.Load(); got > maxAsked {
			p.Errorf("the instance was asked for %d connections at a time", got)
		}
	})
}

func TestQuietStreamKeepsItsTrunk(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		c := p.echo("hello")
		defer c.Close()
		time.Sleep(3 * trunkIdle)
		if _, err := io.WriteString(c, "again"); err != nil {
			p.Error(err)
		}
	})
}

func TestStalledStreamDelaysNoOther(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		stalled := p.echo("hello")
		defer stalled.Close()
		stalled.SetWriteDeadline(time.Now().Add(time.Minute))
		if n, err := stalled.Write(make([]byte, 4*window)); err == nil {
			p.Errorf("%d bytes were buffered", n)
		}
		p.echo(string(make([]byte, 4*window))).Close()
		if p.dialed.Load() != 1 {
			p.Errorf("%d connections between the nodes, want 1", p.dialed.Load())
		}
	})
}

func TestAbandonedDialEndsAtTheOtherNode(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		ctx, cancel := context.WithTimeout(p.Context(), 500*time.Millisecond)
		defer cancel()
		_, err := p.near.dialRemote(ctx, location{record: record{ID: p.instance.record.ID}, node: "a"}, purpose{Protocol: tunnel.HTTP1})
		if synctest.Wait(); err == nil || p.instance.mostAsked.Load() != 1 || p.instance.asked.Load() != 0 {
			p.Errorf("%v; the instance is still asked for %d connections", err, p.instance.asked.Load())
		}
	})
}

func TestSilentTrunkIsReplaced(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		p.relay = func(c net.Conn) {
			readMessage(c, new(relayRequest))
			writeMessage(c, relayResponse{})
			io.Copy(io.Discard, c)
		}
		if _, err := p.dial(); !errors.Is(err, context.DeadlineExceeded) {
			p.Errorf("on the silent trunk: %v", err)
		}
		p.relay = p.far.Relay
		p.echo("hello").Close()
	})
}

// The instance is expected to connect again, so requests wait for it.
func TestLostTrunkIsADisconnectedTunnel(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		p.relay = func(c net.Conn) {
			time.AfterFunc(500*time.Millisecond, func() { c.Close() })
			p.far.Relay(c)
		}
		if _, err := p.dial(); !errors.Is(err, tunnel.ErrDisconnected) {
			p.Errorf("on the lost trunk: %v", err)
		}
		p.relay = p.far.Relay
		p.echo("hello").Close()
	})
}
