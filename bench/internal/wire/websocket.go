//go:build linux

package wire

import (
	"bytes"
	"fmt"
	"io"
	"slices"
)

// All WebSockets have the key from the example in RFC 6455 §1.3, and exchange the same two messages of 100 bytes.
var (
	upgradeFields = []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="}
	switched      = []byte("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
	clientFrame = slices.Concat([]byte{0x82, 0x80 | 100, 1, 2, 3, 4}, make([]byte, 100))
	serverFrame = slices.Concat([]byte{0x82, 100}, make([]byte, 100))
)

// WebSocketPath is the last segment of the paths for which the backend switches to WebSocket.
const WebSocketPath = "socket"

func (v *visitor) upgrade() error {
	if _, err := v.conn.Write(request(v.load.Path, upgradeFields...)); err != nil {
		return err
	}
	head := v.buffer[:0]
	for !bytes.HasSuffix(head, []byte("\r\n\r\n")) && len(head) < cap(head) {
		n, err := v.conn.Read(head[len(head):cap(head)])
		if err != nil {
			return err
		}
		if head = head[:len(head)+n]; len(head) > len("HTTP/1.1 101") && !bytes.HasPrefix(head, []byte("HTTP/1.1 101")) {
			return fmt.Errorf("no WebSocket: %.100q", head)
		}
	}
	return nil
}

func (v *visitor) exchangeMessage() error {
	if _, err := v.conn.Write(clientFrame); err != nil {
		return err
	}
	got := v.buffer[:len(serverFrame)]
	_, err := io.ReadFull(v.conn, got)
	v.reply.good = bytes.Equal(got, serverFrame)
	return err
}
