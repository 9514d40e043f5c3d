package mux_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

func TestEachProtocolHasItsListener(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		for _, protocol := range []string{nodeauth.ProtocolMembers, nodeauth.ProtocolRaft, nodeauth.ProtocolSpread} {
			listener := a.Listener(protocol)
			go func() {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				fmt.Fprintf(conn, "%s", protocol)
				conn.Close()
			}()
			got, err := io.ReadAll(dial(t, b, protocol, a.addr))
			if err != nil || string(got) != protocol {
				t.Errorf("%s: %q, %v", protocol, got, err)
			}
		}
	})
}

func TestBothSidesKnowTheirPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		listener := a.Listener(nodeauth.ProtocolPeer)
		far := make(chan net.Conn, 1)
		go func() {
			conn, _ := listener.Accept()
			far <- conn
		}()
		near, err := b.DialNode(t.Context(), nodeauth.ProtocolPeer, a.addr, nodeID(1))
		if err != nil {
			t.Fatal(err)
		}
		if peer, known := nodeauth.PeerOf(near); !known || peer != a.id.Self() {
			t.Errorf("b sees %v, %v", peer, known)
		}
		if peer, known := nodeauth.PeerOf(<-far); !known || peer != b.id.Self() {
			t.Errorf("a sees %v, %v", peer, known)
		}
		_, err = b.DialNode(t.Context(), nodeauth.ProtocolPeer, a.addr, nodeID(7))
		testutil.ErrorContains(t, err, "gv-peer/1 at 10.0.0.1:7946", nodeID(1)+" answered", "want node "+nodeID(7))
	})
}

func TestProtocolWithoutListenerIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolPeer)
		_, err := b.Dial(t.Context(), nodeauth.ProtocolRaft, a.addr)
		testutil.ErrorContains(t, err, "gv-raft/1 at 10.0.0.1:7946", "does not offer protocol gv-raft/1")
		listener := a.Listener(nodeauth.ProtocolRaft)
		if a.Listener(nodeauth.ProtocolRaft) != listener {
			t.Error("opened a second listener for a protocol")
		}
		dial(t, b, nodeauth.ProtocolRaft, a.addr)
		if err := listener.Close(); err != nil {
			t.Error(err)
		}
		if _, err := listener.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: %v", err)
		}
		_, err = b.Dial(t.Context(), nodeauth.ProtocolRaft, a.addr)
		testutil.ErrorContains(t, err, "does not offer protocol gv-raft/1")
		a.Listener(nodeauth.ProtocolRaft) // can be opened again
		dial(t, b, nodeauth.ProtocolRaft, a.addr)
	})
}

func TestHTTPBetweenNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		server := &http.Server{ConnContext: nodeauth.ConnContext, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			peer, _ := nodeauth.PeerFrom(r.Context())
			fmt.Fprintf(w, "hello %s", peer.Node)
		})}
		go server.Serve(a.Listener(nodeauth.ProtocolPeer))
		defer server.Close()
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return b.Dial(ctx, nodeauth.ProtocolPeer, address)
		}}
		defer transport.CloseIdleConnections()
		response, err := (&http.Client{Transport: transport}).Get("http://" + a.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || string(body) != "hello "+nodeID(2) {
			t.Errorf("%q, %v", body, err)
		}
	})
}

func TestPacketsPass(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		if _, err := b.Packets().WriteTo([]byte("ping"), a.Packets().LocalAddr()); err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 10)
		size, from, err := a.Packets().ReadFrom(buf)
		if err != nil || string(buf[:size]) != "ping" || from.String() != b.addr {
			t.Errorf("%q from %v, %v", buf[:size], from, err)
		}
	})
}

// Tests a complete join of a new node.
func TestJoinThroughThePort(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		first, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1)})
		if err != nil {
			t.Fatal(err)
		}
		a := open(t, n.Host("10.0.0.1"), "10.0.0.1", first)
		a.echo(t, nodeauth.ProtocolSpread)
		token, record, err := first.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{a.addr}})
		if err != nil {
			t.Fatal(err)
		}
		joinServer := nodeauth.NewJoinServer(nodeauth.JoinServerOptions{Self: first, Token: func(id string) (nodeauth.TokenRecord, bool) { return record, id == record.ID }})
		server := joinServer.Server()
		go server.Serve(a.Listener(nodeauth.ProtocolJoin))
		defer server.Close()
		host := n.Host("10.0.0.2")
		second, joined, err := nodeauth.Join(t.Context(), nodeauth.Options{Node: nodeID(2)}, nodeauth.Joining{Token: token, Dial: host.Dial})
		if err != nil {
			t.Fatal(joined, err)
		}
		b := open(t, host, "10.0.0.2", second)
		wantEcho(t, dial(t, b, nodeauth.ProtocolSpread, a.addr))
	})
}

func TestWithoutTLS(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		first, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1), Insecure: true})
		if err != nil {
			t.Fatal(err)
		}
		a := open(t, n.Host("127.0.0.1"), "127.0.0.1", first)
		b := open(t, n.Host("127.0.0.2"), "127.0.0.2", first)
		a.echo(t, nodeauth.ProtocolRaft)
		wantEcho(t, dial(t, b, nodeauth.ProtocolRaft, a.addr))
		_, err = b.Dial(t.Context(), nodeauth.ProtocolSpread, a.addr)
		testutil.ErrorContains(t, err, `"gv-spread/1": is not available`)
		c := open(t, n.Host("10.0.0.3"), "10.0.0.3", first)
		_, err = c.Dial(t.Context(), nodeauth.ProtocolRaft, a.addr)
		testutil.ErrorContains(t, err)
	})
}
