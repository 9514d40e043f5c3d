//go:build !portable

package asyncread

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/base/socket"
)

const waitTimeout = time.Minute

// reader is a feed of a TCP connection. Its deliver waits for the test, which receives from parts.
type reader struct {
	Feed
	conn  socket.Conn
	far   *net.TCPConn
	parts chan string
	ended chan error
}

func newReader(t *testing.T) *reader {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	far, dialErr := net.Dial("tcp", l.Addr().String())
	near, acceptErr := l.Accept()
	if err := errors.Join(dialErr, acceptErr); err != nil {
		t.Fatal(err)
	}
	r := &reader{far: far.(*net.TCPConn), parts: make(chan string), ended: make(chan error, 1)}
	r.conn.Init(near)
	t.Cleanup(func() {
		far.Close()
		near.Close()
		r.Wake()
	})
	return r
}

func (r *reader) pass(p []byte) error {
	r.parts <- string(p)
	return nil
}

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(waitTimeout):
		t.Fatal("nothing has happened")
	}
	return value
}

// parkNow runs the feed until it is parked.
func (r *reader) parkNow(t *testing.T) {
	returned := make(chan bool)
	go func() {
		r.Run(&r.conn, r.pass, func(err error) { r.ended <- err })
		returned <- len(r.ended) == 0
	}()
	if !receive(t, returned) {
		t.Fatal(<-r.ended)
	}
}

func TestParkedFeedResumes(t *testing.T) {
	r := newReader(t)
	r.parkNow(t)
	io.WriteString(r.far, "late")
	if got := receive(t, r.parts); got != "late" {
		t.Errorf("got %q", got)
	}
	r.far.Close()
	if err := receive(t, r.ended); err != io.EOF {
		t.Errorf("ended with %v", err)
	}
}

func TestParkedFeedEndsWhenItIsClosed(t *testing.T) {
	r := newReader(t)
	r.parkNow(t)
	r.conn.Close()
	r.Wake()
	if err := receive(t, r.ended); !errors.Is(err, net.ErrClosed) {
		t.Errorf("ended with %v", err)
	}
	watched.mu.Lock()
	defer watched.mu.Unlock()
	if len(watched.wakes) > 0 {
		t.Error("the socket is still watched")
	}
}

// The runtime reports no further event if the end has arrived before the last data was read.
func TestEndThatArrivesWithData(t *testing.T) {
	for linger, want := range map[int]error{-1: io.EOF, 0: syscall.ECONNRESET} {
		r := newReader(t)
		io.WriteString(r.far, "last")
		r.far.SetLinger(linger)
		r.far.Close()
		r.conn.Socket().Read(func(fd uintptr) bool { return socket.HasHungUp(fd) })
		go func() { r.ended <- Follow(&r.conn, make([]byte, 100), r.pass) }()
		if got, err := receive(t, r.parts), receive(t, r.ended); got != "last" || err != want {
			t.Errorf("got %q and %v, want the data and %v", got, err, want)
		}
	}
}
