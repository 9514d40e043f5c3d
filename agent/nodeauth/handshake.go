package nodeauth

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
)

// tlsConn hides the type *tls.Conn from http.Server, which closes such connections if it doesn't know their
// protocol.
type tlsConn struct{ *tls.Conn }

// Server does the handshake on an accepted connection. It returns the connection to use from then on, its
// protocol, and the node id of the peer, or "" for an unauthenticated peer that wants to join. After an error,
// or if ctx is done first, conn is unusable. The caller must always close conn.
func (i *Identity) Server(ctx context.Context, conn net.Conn, protocols []string) (shaken net.Conn, protocol, node string, err error) {
	if i.Insecure() {
		return i.plainServer(ctx, conn, protocols)
	}
	secured := tls.Server(conn, i.ServerConfig(protocols...))
	if err := secured.HandshakeContext(ctx); err != nil {
		i.noteRejection(err)
		return nil, "", "", err
	}
	peer, _ := PeerOf(secured)
	i.noteAcceptance(peer.Node)
	return tlsConn{secured}, secured.ConnectionState().NegotiatedProtocol, peer.Node, nil
}

// Client does the handshake on a connection that this node opened, and returns the peer's node id. If node is
// not "", any other node is rejected. With TLS, a rejection by the peer is only visible at the first read,
// because the client finishes first (RFC 8446 §4.4.4). After an error conn is unusable, as with Server.
func (i *Identity) Client(ctx context.Context, conn net.Conn, protocol, node string) (shaken net.Conn, peer string, err error) {
	if i.Insecure() {
		return i.plainClient(ctx, conn, protocol, node)
	}
	secured := tls.Client(conn, i.ClientConfig(protocol, node))
	if err := secured.HandshakeContext(ctx); err != nil {
		i.noteRejection(err)
		return nil, "", clientError(err, protocol)
	}
	p, _ := PeerOf(secured)
	i.noteAcceptance(p.Node)
	return tlsConn{secured}, p.Node, nil
}

// clientError explains the alert for an unsupported protocol. Package tls has no exported type for it.
func clientError(err error, protocol string) error {
	if strings.HasSuffix(err.Error(), "tls: no application protocol") {
		return fmt.Errorf("the node does not offer protocol %s: %w", protocol, err)
	}
	return err
}

// PeerOf returns the node at the other end of a connection that Server or Client returned, or of one that wraps
// such a connection (NetConn). It returns false for an unauthenticated peer.
func PeerOf(conn net.Conn) (Peer, bool) {
	for {
		switch c := conn.(type) {
		case *plainConn:
			return c.peer, c.peer.Node != ""
		case interface{ ConnectionState() tls.ConnectionState }:
			return peerOfState(c.ConnectionState())
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return Peer{}, false
		}
	}
}

// peerOfState trusts the certificates in state, because the handshake has verified them.
func peerOfState(state tls.ConnectionState) (Peer, bool) {
	if !state.HandshakeComplete || len(state.VerifiedChains) == 0 {
		return Peer{}, false
	}
	chain := state.VerifiedChains[0]
	cluster := Cluster{ca: chain[len(chain)-1]}
	if cluster.read() != nil {
		return Peer{}, false
	}
	peer, err := cluster.peer(chain[0])
	return peer, err == nil
}

type peerKey struct{}

// ConnContext is for the http.Server behind the mux. It lets handlers call PeerFrom.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	if peer, known := PeerOf(conn); known {
		return context.WithValue(ctx, peerKey{}, peer)
	}
	return ctx
}

// PeerFrom returns the sender of a request, if the server uses ConnContext.
func PeerFrom(ctx context.Context) (Peer, bool) {
	peer, known := ctx.Value(peerKey{}).(Peer)
	return peer, known
}
