package mux

import (
	"net"
	"sync"

	"grapevine/internal/base/progress"
)

type conn struct {
	net.Conn           // after the handshake
	raw       net.Conn // before the handshake
	mux       *Mux
	node      string // "" for an unauthenticated peer
	counted   bool   // opened by the other side, and subject to maxOfNode
	unlimited bool   // it has the protocol Options.Unlimited
	left      func() // called when the connection ends
	once      sync.Once
}

// withProgress lets progress postpone the deadlines of a connection between nodes, so that large transfers succeed on slow
// links. Strangers and the traffic of clients keep their deadlines.
func (m *Mux) withProgress(c net.Conn, protocol, node string) net.Conn {
	if node == "" || protocol == m.o.Unlimited {
		return c
	}
	return progress.Conn(c)
}

// NetConn returns the wrapped connection, from which package nodeauth can determine the peer.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Close closes the connection according to its protocol.
func (c *conn) Close() error {
	c.release()
	return c.Conn.Close()
}

// cut closes the connection immediately, because closing it properly might wait for a peer that does not read.
func (c *conn) cut() {
	c.release()
	c.raw.Close()
}

func (c *conn) release() {
	c.once.Do(func() {
		c.mux.forget(c)
		c.left()
	})
}
