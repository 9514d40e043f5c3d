package tunnelservice

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"grapevine/gateway/tunnel"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

const shop = instancePrefix + "shop/1"

// instance answers dials, and a number of heartbeats with a delay of 30 ms.
type instance struct {
	*Tunnel
	opened     chan struct{}
	heartbeats int // negative: it answers no dial
	lost       chan string
}

func (i *instance) Dial(id string, _ tunnel.Protocol) func() {
	if <-i.opened; i.heartbeats >= 0 {
		near, far := net.Pipe()
		go i.Accept(id, func() (net.Conn, error) {
			go i.serve(far)
			return near, nil
		})
	}
	return func() {}
}

func (i *instance) DialOnlyHTTP2(id string) func() { return i.Dial(id, tunnel.HTTP2) }

func (i *instance) serve(c net.Conn) {
	io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
	frames, left := http2.NewFramer(c, c), i.heartbeats
	for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
		if ping, ok := frame.(*http2.PingFrame); ok && left > 0 {
			left--
			time.Sleep(30 * time.Millisecond)
			frames.WritePing(true, ping.Data)
		}
	}
}

func (i *instance) Lose(reason string) {
	i.Close()
	i.lost <- reason
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func open(h *Hub, heartbeats int) *instance {
	i := &instance{opened: make(chan struct{}), heartbeats: heartbeats, lost: make(chan string, 1)}
	i.Tunnel = must(h.Open(shop, "", i))
	close(i.opened)
	time.Sleep(time.Second)
	return i
}

// withHub runs a test in fake time.
func withHub(t *testing.T, test func(*testing.T, *Hub)) {
	synctest.Test(t, func(t *testing.T) {
		store := must(kv.Open(kv.Options{}))
		defer store.Close()
		h := must(New(Options{Node: "a", Store: store, Logger: slog.New(slog.DiscardHandler)}))
		go h.Run(t.Context())
		test(t, h)
		time.Sleep(time.Hour)
		if left := h.all(); len(left) > 0 {
			t.Errorf("%d tunnels are left", len(left))
		}
	})
}

func dial(t *testing.T, h *Hub) (net.Conn, context.Context) {
	t.Helper()
	c, current, err := h.Dial(t.Context(), "shop/1", tunnel.HTTP2)
	if err != nil {
		t.Fatal(err)
	}
	return c, current
}

func TestSilentInstance(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		i := open(h, 1)
		c, _ := dial(t, h)
		s := h.Status(shop)
		if s.State != "connected" || s.RoundTrip != "30ms" || s.Connections != 2 {
			t.Errorf("status: %+v", s)
		}
		c.Read(make([]byte, 1)) // returns when the hub closes the connection
		if reason, took := <-i.lost, time.Since(s.LastHeartbeat); took != 10*time.Second || !strings.Contains(reason, "not answered a heartbeat") {
			t.Errorf("lost after %v: %s", took, reason)
		}
		if _, _, err := h.Dial(t.Context(), "shop/1", tunnel.HTTP2); !errors.Is(err, tunnel.ErrDisconnected) {
			t.Errorf("a later dial: %v", err)
		}
	})
}

func TestInstanceThatNeverDials(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		i := open(h, -1)
		if err := i.Accept("wrong", nil); !errors.Is(err, ErrNoDial) {
			t.Errorf("a wrong id: %v", err)
		}
		if reason := <-i.lost; !strings.Contains(reason, "has not opened a connection") {
			t.Error(reason)
		}
	})
}

func TestNewerTunnelReplacesOlder(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		old := open(h, 100)
		c, current := dial(t, h)
		open(h, 100)
		if current.Err() == nil {
			t.Error("the old tunnel still gets requests")
		}
		old.Close()
		time.Sleep(time.Minute)
		if _, err := io.WriteString(c, "P"); err != nil {
			t.Errorf("a request on the old tunnel can't finish: %v", err)
		}
		if s := h.Status(shop); s.State != "connected" {
			t.Errorf("status: %+v", s)
		}
	})
}

func TestShutdownWaitsForConnections(t *testing.T) {
	for busy, want := range map[time.Duration]time.Duration{2 * time.Second: 2 * time.Second, time.Minute: moveTimeout} {
		withHub(t, func(t *testing.T, h *Hub) {
			i := open(h, 100)
			c, _ := dial(t, h)
			time.AfterFunc(busy, func() { c.Close() })
			start := time.Now()
			h.Shutdown(t.Context(), false, i.Close)
			if took := time.Since(start).Round(time.Second); took != want {
				t.Errorf("busy for %v: the shutdown took %v; want %v", busy, took, want)
			}
		})
	}
}

// The store names another node, but this hub gets the connection. It must not pass it on.
func TestRelayDoesNotLoop(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		h.o.Store.SetOwner("b", ephemeral.Active)
		op := ephemeral.Op{Seq: 1, Key: prefix + "shop/1/b", Value: []byte(`{"id":"x","generation":1}`)}
		h.o.Store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, ephemeral.Change{Owner: "b", Incarnation: 1, Seq: 1, Ops: []ephemeral.Op{op}})})
		hops := 0
		h.o.DialNode = func(context.Context, string) (net.Conn, error) {
			hops++
			near, far := net.Pipe()
			go h.Relay(far)
			return near, nil
		}
		if _, _, err := h.Dial(t.Context(), "shop/1", tunnel.HTTP2); hops != 1 || !errors.Is(err, tunnel.ErrDisconnected) {
			t.Errorf("%d hops: %v", hops, err)
		}
	})
}

func TestHandshakesAreLimitedPerNode(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		var begun atomic.Int32
		proceed := make(chan struct{})
		h.o.DialNode = func(context.Context, string) (net.Conn, error) {
			begun.Add(1)
			<-proceed
			return nil, io.EOF
		}
		for range 100 {
			go h.dialRemote(t.Context(), location{node: "b"}, purpose{Protocol: tunnel.HTTP2})
			go h.dialRemote(t.Context(), location{node: "c"}, purpose{Protocol: tunnel.HTTP2})
		}
		if synctest.Wait(); begun.Load() != 2*maxHandshakes {
			t.Errorf("%d handshakes with two nodes; want %d with each", begun.Load(), maxHandshakes)
		}
		close(proceed)
		if synctest.Wait(); begun.Load() != 200 || len(h.handshakes) > 0 {
			t.Errorf("%d of 200 dials have begun, and %d nodes still have slots", begun.Load(), len(h.handshakes))
		}
	})
}

func FuzzReadMessage(f *testing.F) {
	f.Add([]byte("\x00\x0e{\"tunnel\":\"x\"}PRI"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		if readMessage(r, new(relayRequest)) == nil && len(data)-r.Len() != 2+int(data[0])<<8+int(data[1]) {
			t.Errorf("%d of %d bytes are left", r.Len(), len(data))
		}
	})
}
