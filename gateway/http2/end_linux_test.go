//go:build !portable

package http2_test

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/http2"
	"grapevine/internal/base/socket"
)

// likeTLS reads like a TLS connection of the gateway, which takes a short read for an empty socket.
type likeTLS struct {
	net.Conn
	socket socket.Conn
}

func (c *likeTLS) NetConn() net.Conn { return c.Conn }

func (c *likeTLS) ReadNow(fd uintptr, arrived bool, p []byte) (int, error) {
	return c.socket.ReadNow(fd, arrived, p)
}

func TestEndThatArrivesWithTheLastFrameIsNoticed(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	io.WriteString(client, xhttp2.ClientPreface)
	xhttp2.NewFramer(client, nil).WriteSettings()
	client.(*net.TCPConn).CloseWrite()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn, s := &likeTLS{Conn: accepted}, &http2.Server{}
	conn.socket.Init(accepted)
	defer s.Close()
	go s.ServeConn(conn, nil, netip.AddrPort{})
	client.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadAll(client); err != nil {
		t.Errorf("the server has not closed the connection: %v", err)
	}
}
