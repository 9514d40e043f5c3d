package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
)

// batched collects writes, so that they arrive together.
type batched struct {
	net.Conn
	held *bytes.Buffer // nil: writes pass
}

func (b *batched) Write(p []byte) (int, error) {
	if b.held == nil {
		return b.Conn.Write(p)
	}
	return b.held.Write(p)
}

func TestReadReturnsTheRecordsThatHaveArrived(t *testing.T) {
	const half = maxRecord / 2
	for _, test := range []struct{ first, room, want int }{
		{half, maxRecord, half + 200},
		{half - 1, maxRecord, half - 1},
		{half, maxRecord - 1, half},
	} {
		server, unused := open(t)
		raw := &batched{Conn: unused.NetConn()}
		client := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
		done := make(chan error)
		go func() { done <- client.Handshake() }()
		if err := errors.Join(server.(*conn).handshake(), <-done); err != nil {
			t.Fatal(err)
		}
		if server.(*conn).socket.Socket() == nil {
			t.Skip("this build reads one record at a time")
		}
		raw.held = new(bytes.Buffer)
		for _, size := range []int{test.first, 100, 100} {
			must(client.Write(make([]byte, size)))
		}
		must(raw.Conn.Write(raw.held.Bytes()))
		if n, err := server.Read(make([]byte, test.first+test.room)); n != test.want || err != nil {
			t.Errorf("%+v: read %d bytes, %v", test, n, err)
		}
	}
}

func TestOnlyHTTPClientsAreToldToUseHTTPS(t *testing.T) {
	server, client := open(t)
	must(io.WriteString(client.NetConn(), "SSH-2.0-client\r\n"))
	for range 2 {
		_, _ = server.Read(make([]byte, 1))
	}
	server.Close()
	answer, _ := io.ReadAll(client.NetConn())
	if n := server.(*conn).store.failures[reasonPlain].Load(); n != 1 || len(answer) > 0 {
		t.Errorf("counted %d failures and answered %q, want 1 and nothing", n, answer)
	}
}

func TestHandshakeThatTheGatewayEndsIsNoFailure(t *testing.T) {
	server, _ := open(t)
	server.Close()
	_, _ = server.Read(make([]byte, 1))
	for reason, n := range server.(*conn).store.Failures() {
		if n > 0 {
			t.Errorf("counted as %s", reason)
		}
	}
	if got := reasonOf(&net.OpError{Op: "local error", Err: errors.New("bad record MAC")}); got != reasonProtocol {
		t.Errorf("the gateway's own alert counts as %s", got)
	}
}
