package mux_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/cluster/mux"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

// One host repeatedly opens 200 connections and never completes their handshakes. Other nodes can still connect.
func TestIncompleteHandshakesDontBlockOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolPeer)
		attacker := n.Host("10.0.0.66")
		var held []net.Conn
		for range 5 {
			for range 200 {
				conn, err := attacker.Dial(t.Context(), a.addr)
				if err != nil {
					t.Fatal(err)
				}
				conn.Write([]byte("\x16\x03\x01\x02\x00\x01"))
				held = append(held, conn)
			}
			start := time.Now()
			conn := dial(t, b, nodeauth.ProtocolPeer, a.addr)
			wantEcho(t, conn)
			conn.Close()
			if took := time.Since(start); took > time.Second {
				t.Errorf("a node waited %s", took)
			}
		}
		// Only the attacker's connections were closed to make room, and all of them end after the time limit.
		synctest.Wait()
		if log := a.log.String(); !strings.Contains(log, "many handshakes at once") || !strings.Contains(log, "10.0.0.66") {
			t.Errorf("log %s", log)
		}
		closed := 0
		for _, conn := range held {
			if closedBy(conn, time.Millisecond) {
				closed++
			}
		}
		if open := len(held) - closed; open > 256 {
			t.Errorf("%d incomplete handshakes are open at once", open)
		}
		<-time.After(11 * time.Second)
		for i, conn := range held {
			if !closedBy(conn, time.Millisecond) {
				t.Fatalf("incomplete handshake %d exceeds its time limit", i)
			}
			conn.Close()
		}
		if lines := strings.Count(a.log.String(), "\n"); lines > 20 {
			t.Errorf("%d log lines for 1000 incomplete handshakes", lines)
		}
	})
}

// When the gate is full, it closes connections of the host with the most connections, not the oldest of all.
func TestSlowNodeKeepsItsConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolPeer)
		n.SetDelay(500*time.Millisecond, 500*time.Millisecond)
		done := make(chan error, 1)
		go func() {
			conn, err := b.Dial(t.Context(), nodeauth.ProtocolPeer, a.addr)
			if err == nil {
				err = echoes(conn)
				conn.Close()
			}
			done <- err
		}()
		<-time.After(time.Millisecond)
		attacker := n.Host("10.0.0.66")
		var dials sync.WaitGroup
		for range 400 {
			dials.Go(func() {
				conn, err := attacker.Dial(t.Context(), a.addr)
				if err != nil {
					return // the listener's queue is full, too
				}
				<-time.After(10 * time.Second)
				conn.Close()
			})
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		if log := a.log.String(); !strings.Contains(log, "many handshakes at once") {
			t.Errorf("the gate was never full: %s", log)
		}
		dials.Wait()
	})
}

// Connections of nodes that want to join stay limited after the handshake, because their peers are not authenticated.
func TestStrangersAreLimitedAfterHandshake(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolJoin)
		a.echo(t, nodeauth.ProtocolPeer)
		attacker := n.Host("10.0.0.66")
		var held []net.Conn
		for range 300 {
			raw, err := attacker.Dial(t.Context(), a.addr)
			if err != nil {
				t.Fatal(err)
			}
			conn := tls.Client(raw, &tls.Config{NextProtos: []string{nodeauth.ProtocolJoin}, InsecureSkipVerify: true})
			if err := conn.Handshake(); err != nil {
				t.Fatal(err)
			}
			held = append(held, raw)
		}
		wantEcho(t, dial(t, b, nodeauth.ProtocolPeer, a.addr))
		synctest.Wait()
		open := 0
		for _, conn := range held {
			if !drained(conn) {
				open++
			}
		}
		if open > 256 || open < 200 {
			t.Errorf("%d unauthenticated connections are open", open)
		}
		<-time.After(time.Minute)
		for _, conn := range held {
			if !drained(conn) {
				t.Fatal("an unauthenticated connection exceeds its time limit")
			}
			conn.Close()
		}
	})
}

// drained reads the available data, and reports whether the connection has ended.
func drained(conn net.Conn) bool {
	conn.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := io.Copy(io.Discard, conn)
	return err == nil || !errors.Is(err, os.ErrDeadlineExceeded)
}

// The limit for unauthenticated connections does not apply to members.
func TestMembersDontCountAsStrangers(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolPeer)
		var conns []net.Conn
		for range 300 {
			conns = append(conns, dial(t, b, nodeauth.ProtocolPeer, a.addr))
		}
		for _, conn := range conns {
			wantEcho(t, conn)
		}
	})
}

func TestSlowHandshakeIsAborted(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network) {
		a, b := pair(t, n)
		a.echo(t, nodeauth.ProtocolPeer)
		n.SetDelay(time.Second, time.Second) // per direction; a handshake takes two round trips
		wantEcho(t, dial(t, b, nodeauth.ProtocolPeer, a.addr))
		n.SetDelay(4*time.Second, 4*time.Second)
		start := time.Now()
		conn, err := b.Dial(t.Context(), nodeauth.ProtocolPeer, a.addr)
		if err == nil {
			conn.Close()
			err = errors.New("took its time")
		}
		if took := time.Since(start); took > 11*time.Second {
			t.Errorf("%v after %s", err, took)
		}
		n.SetDelay(0, 0)
		wantEcho(t, dial(t, b, nodeauth.ProtocolPeer, a.addr))
	})
}

// The same attack, with real sockets on loopback.
func TestOverRealSockets(t *testing.T) {
	first, second := members(t)
	listen := func(id *nodeauth.Identity) *port {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		log := new(testutil.Log)
		m := mux.New(mux.Options{Listener: l, Dial: func(ctx context.Context, a string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", a)
		}, Handshaker: id, Logger: logger(log)})
		done := make(chan error, 1)
		go func() { done <- m.Serve() }()
		t.Cleanup(func() {
			m.Close()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		return &port{m, id, l.Addr().String(), log}
	}
	a, b := listen(first), listen(second)
	a.echo(t, nodeauth.ProtocolPeer)
	var half []net.Conn
	for range 200 { // from the same address as the node
		conn, err := net.Dial("tcp", a.addr)
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte("\x16\x03\x01\x02\x00\x01"))
		half = append(half, conn)
	}
	for range 5 {
		wantEcho(t, dial(t, b, nodeauth.ProtocolPeer, a.addr))
	}
	for _, conn := range half {
		conn.Close()
	}
}
