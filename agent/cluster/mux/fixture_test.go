package mux_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"grapevine/agent/cluster/mux"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func nodeID(n int) string { return fmt.Sprintf("01h%023d", n) }

// inBubble runs f in fake time with an in-memory network.
func inBubble(t *testing.T, f func(t *testing.T, n *memnet.Network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, memnet.New(1)) })
}

// port is the running Mux of a node.
type port struct {
	*mux.Mux
	id   *nodeauth.Identity
	addr string
	log  *testutil.Log
}

// open starts a node at address:7946.
func open(t *testing.T, host *memnet.Host, address string, id *nodeauth.Identity) *port {
	t.Helper()
	listener, err := host.Listen(7946)
	if err != nil {
		t.Fatal(err)
	}
	packets, err := host.ListenPacket(7946)
	if err != nil {
		t.Fatal(err)
	}
	log := new(testutil.Log)
	m := mux.New(mux.Options{Listener: listener, Dial: host.Dial, Packets: packets, Handshaker: id, Logger: logger(log)})
	served := make(chan error, 1)
	go func() { served <- m.Serve() }()
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return &port{m, id, net.JoinHostPort(address, "7946"), log}
}

// pair starts two voters of one cluster on two hosts.
func pair(t *testing.T, n *memnet.Network) (a, b *port) {
	t.Helper()
	first, second := members(t)
	return open(t, n.Host("10.0.0.1"), "10.0.0.1", first), open(t, n.Host("10.0.0.2"), "10.0.0.2", second)
}

// members returns the identities of two voters of one cluster.
func members(t *testing.T) (first, second *nodeauth.Identity) {
	t.Helper()
	first, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1)})
	if err != nil {
		t.Fatal(err)
	}
	return first, member(t, first, 2, nodeauth.Voter)
}

// member returns the identity of another node of a cluster. It joins in a network of its own.
func member(t *testing.T, of *nodeauth.Identity, n int, role nodeauth.Role) *nodeauth.Identity {
	t.Helper()
	network := memnet.New(1)
	seed := open(t, network.Host("10.0.0.1"), "10.0.0.1", of)
	token, record, err := of.Cluster().NewToken(nodeauth.TokenOptions{Role: role, Seeds: []string{seed.addr}})
	if err != nil {
		t.Fatal(err)
	}
	joinServer := nodeauth.NewJoinServer(nodeauth.JoinServerOptions{
		Self:  of,
		Token: func(string) (nodeauth.TokenRecord, bool) { return record, true },
		Use:   func(context.Context, string, string, nodeauth.PublicKey) error { return nil },
	})
	server := joinServer.Server()
	go server.Serve(seed.Listener(nodeauth.ProtocolJoin))
	defer server.Close()
	id, _, err := nodeauth.Join(t.Context(), nodeauth.Options{Node: nodeID(n)}, nodeauth.Joining{Token: token, Dial: network.Host("10.0.0.2").Dial})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// echo serves a protocol by returning what it receives.
func (p *port) echo(t *testing.T, protocol string) {
	t.Helper()
	listener := p.Listener(protocol)
	var conns sync.WaitGroup
	conns.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conns.Go(func() {
				io.Copy(conn, conn)
				conn.Close()
			})
		}
	})
	t.Cleanup(func() {
		p.Close() // this also closes the connections
		conns.Wait()
	})
}

// wantEcho sends a line and expects it back.
func wantEcho(t *testing.T, conn net.Conn) {
	t.Helper()
	if err := echoes(conn); err != nil {
		t.Error(err)
	}
}

func echoes(conn net.Conn) error {
	if _, err := conn.Write([]byte("hello")); err != nil {
		return err
	}
	b := make([]byte, 5)
	if _, err := io.ReadFull(conn, b); err != nil || string(b) != "hello" {
		return fmt.Errorf("echo %q: %w", b, err)
	}
	return nil
}

func dial(t *testing.T, from *port, protocol, address string) net.Conn {
	t.Helper()
	conn, err := from.Dial(t.Context(), protocol, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func logger(l *testutil.Log) *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// closedBy reports whether the other side has closed the connection within limit.
func closedBy(conn net.Conn, limit time.Duration) bool {
	conn.SetReadDeadline(time.Now().Add(limit))
	_, err := conn.Read(make([]byte, 1))
	var timeout net.Error
	return err != nil && !(errors.As(err, &timeout) && timeout.Timeout())
}
