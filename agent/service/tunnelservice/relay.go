package tunnelservice

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"grapevine/gateway/tunnel"
	"grapevine/kv"
)

// A connection between two nodes begins with a relayRequest and a relayResponse. Each is JSON, preceded by its
// length in two bytes. After that, the connection carries the bytes of one connection of the instance, or the frames of
// a trunk. Each stream of a trunk begins with these two messages too.

type relayRequest struct {
	Tunnel string `json:"tunnel"`
	purpose
	// Trunk replaces the other fields.
	Trunk bool `json:"trunk,omitempty"`
}

type relayResponse struct {
	Error        string `json:"error,omitempty"`
	Disconnected bool   `json:"disconnected,omitempty"`
}

// relayTimeout limits the start of a relayed connection, and the time for which it may be half closed.
const relayTimeout = 30 * time.Second

// Relay connects another node to a tunnel of this node. It returns when the connection has ended, and closes peer.
// It never dials a third node, so a connection can't loop if nodes disagree on where a tunnel is.
func (h *Hub) Relay(peer net.Conn) { h.relay(context.Background(), peer) }

// relay stops waiting for the instance when ctx ends.
func (h *Hub) relay(ctx context.Context, peer net.Conn) {
	defer peer.Close()
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { peer.Close() })
	var request relayRequest
	if readMessage(peer, &request) != nil {
		return
	}
	if _, nested := peer.(*stream); request.Trunk && !nested {
		if writeMessage(peer, relayResponse{}) == nil && stop() {
			newTrunk(peer).run(func(s *stream) { h.relay(s.wanted, s) })
		}
		return
	}
	instance, err := h.dialLocal(ctx, request.Tunnel, request.purpose)
	if err != nil {
		_ = writeMessage(peer, relayResponse{err.Error(), errors.Is(err, tunnel.ErrDisconnected)}) // the peer may be gone
		return
	}
	defer instance.Close()
	if writeMessage(peer, relayResponse{}) == nil && stop() {
		var copying sync.WaitGroup
		copying.Go(func() { forward(peer, instance) })
		forward(instance, peer)
		copying.Wait()
	}
}

// forward copies one direction of a connection. It ensures that the other direction ends too.
func forward(to, from net.Conn) {
	if _, err := io.Copy(to, from); err != nil || closeWrite(to) != nil {
		to.Close()
		from.Close()
		return
	}
	end := time.Now().Add(relayTimeout)
	_, _ = to.SetReadDeadline(end), from.SetWriteDeadline(end) // they only fail on a closed connection
}

// closeWrite closes the writing side of c, or of the connection that it wraps.
func closeWrite(c net.Conn) error {
	switch c := c.(type) {
	case interface{ CloseWrite() error }:
		return c.CloseWrite()
	case interface{ NetConn() net.Conn }:
		return closeWrite(c.NetConn())
	}
	return errors.ErrUnsupported
}

// relayedConn is a connection to an instance through another node.
type relayedConn struct{ net.Conn }

func (c relayedConn) CloseWrite() error { return closeWrite(c.Conn) }

// NetConn returns the wrapped connection.
func (c relayedConn) NetConn() net.Conn { return c.Conn }

// dialRemote connects through another node. Connections for HTTP/1.1 are many, and share trunks to avoid a TLS handshake
// for each. One for HTTP/2 carries many requests itself.
func (h *Hub) dialRemote(ctx context.Context, l location, p purpose) (conn net.Conn, err error) {
	request := relayRequest{Tunnel: l.ID, purpose: p}
	if p.Protocol == tunnel.HTTP1 {
		conn, err = h.dialStream(ctx, l.node, request)
	} else {
		conn, err = h.dialRelay(ctx, l.node, request)
	}
	if err != nil {
		return nil, nodeError(l, err)
	}
	return conn, nil
}

func (h *Hub) dialRelay(ctx context.Context, node kv.OwnerID, request relayRequest) (net.Conn, error) {
	peer, err := h.dialNode(ctx, node)
	if err != nil {
		return nil, err
	}
	if _, err := requestRelay(ctx, peer, request); err != nil {
		return nil, err
	}
	return relayedConn{peer}, nil
}

// requestRelay closes peer if it returns an error.
func requestRelay(ctx context.Context, peer net.Conn, request relayRequest) (response relayResponse, err error) {
	stop := context.AfterFunc(ctx, func() { peer.Close() })
	if err = writeMessage(peer, request); err == nil {
		err = readMessage(peer, &response)
	}
	switch {
	case !stop():
		err = context.Cause(ctx)
	case err != nil:
	case response.Disconnected:
		err = tunnel.ErrDisconnected
	case response.Error != "":
		err = errors.New(response.Error)
	}
	if err != nil {
		peer.Close()
	}
	return response, err
}

// nodeError describes a failed dial through another node. If the node's process has ended, the instance notices
// it too and connects again. The error then wraps tunnel.ErrDisconnected.
func nodeError(l location, err error) error {
	for _, ended := range []error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, io.EOF} {
		if errors.Is(err, ended) {
			return fmt.Errorf("node %s: %w: %w", l.node, tunnel.ErrDisconnected, err)
		}
	}
	return fmt.Errorf("node %s: %w", l.node, err)
}

func writeMessage(w io.Writer, message any) error {
	data, err := json.Marshal(message)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...))
	}
	return err
}

// readMessage reads no byte beyond the message.
func readMessage(r io.Reader, message any) error {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return json.Unmarshal(data, message)
}
