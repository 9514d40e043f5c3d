package socket_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/base/socket"
)

func pair(t *testing.T) (*socket.Conn, *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := new(socket.Conn)
	if !c.Init(accepted) {
		t.Fatal("a TCP connection is refused")
	}
	t.Cleanup(func() { client.Close(); c.Close() })
	return c, client.(*net.TCPConn)
}

func TestTransfer(t *testing.T) {
	c, client := pair(t)
	const part = 4 << 20 // more than the buffers of the connection
	sent := bytes.Repeat([]byte("0123456789abcdef"), part/16)
	go func() {
		c.More = true
		n, err := c.Write(sent)
		c.More = false
		last, lastErr := c.Write([]byte("end"))
		if n != part || last != 3 || err != nil || lastErr != nil {
			t.Errorf("wrote %d and %d bytes, %v, %v", n, last, err, lastErr)
		}
	}()
	got := make([]byte, part+3)
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, append(sent, "end"...)) {
		t.Fatalf("%v, or other bytes than were written", err)
	}

	if _, err := client.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	client.CloseWrite()
	if got, err := io.ReadAll(c); err != nil || string(got) != "hello" {
		t.Errorf("read %q, %v", got, err)
	}
}

// Write sends what Divert has left.
func TestDivert(t *testing.T) {
	c, client := pair(t)
	for _, taken := range []int{0, 2, 4} {
		c.Divert = func(p []byte) int {
			n, _ := c.Conn.Write(bytes.ToUpper(p[:taken]))
			return n
		}
		if n, err := c.Write([]byte("abcd")); n != 4 || err != nil {
			t.Errorf("%d bytes diverted: wrote %d, %v", taken, n, err)
		}
	}
	c.Close()
	if got, _ := io.ReadAll(client); string(got) != "abcdABcdABCD" {
		t.Errorf("the peer reads %q", got)
	}
}

// With AckEarly, a Read acknowledges earlier data before it waits.
func TestErrors(t *testing.T) {
	c, client := pair(t)
	c.SetReadDeadline(time.Unix(1, 0))
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read after the deadline: %d, %v", n, err)
	}
	c.SetReadDeadline(time.Time{})
	client.SetLinger(0)
	client.Close()
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read after a reset: %d, %v", n, err)
	}
	if n, err := c.Write([]byte("x")); n != 0 || !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write after a reset: %d, %v", n, err)
	}
	c.Close()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after Close: %v", err)
	}
	if inner, _ := net.Pipe(); new(socket.Conn).Init(inner) {
		t.Error("a connection without a socket is accepted")
	}
}
