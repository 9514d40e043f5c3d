package wsrelay_test

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"grapevine/gateway/protocol/wsrelay"
)

type client struct {
	io.Reader
	leaving  bool
	received bytes.Buffer
	ended    bool
	close    func()
	failing  sync.Once
	err      error
}

func (c *client) Send(p []byte) error { _, err := c.received.Write(p); return err }
func (c *client) BackendEnded()       {}
func (c *client) EndSending() bool    { c.ended = true; return true }
func (c *client) Leaving() bool       { return c.leaving }
func (c *client) Fail(err error)      { c.failing.Do(func() { c.err = err; c.close() }) }

type backend struct {
	io.Reader
	io.Writer
	ended bool
}

func (b *backend) CloseWrite() error { b.ended = true; return nil }

// relay runs a tunnel to its end.
func relay(c *client, b *backend, early []byte, idle time.Duration) (up, down int64) {
	ended := make(chan struct{})
	new(wsrelay.Relay).Start(c, b, early, idle, func(u, d int64) {
		up, down = u, d
		close(ended)
	})
	<-ended
	return up, down
}

func TestBothDirectionsEndAlone(t *testing.T) {
	var received bytes.Buffer
	long := strings.Repeat("down", 5000)
	c := &client{Reader: iotest.DataErrReader(strings.NewReader(" up")), close: func() {}}
	b := &backend{Reader: strings.NewReader(long), Writer: &received}
	up, down := relay(c, b, []byte("early"), time.Hour)
	if received.String() != "early up" || up != 8 || c.received.String() != long || down != int64(len(long)) {
		t.Errorf("up: %q, counted as %d; down: %d bytes, counted as %d", &received, up, c.received.Len(), down)
	}
	if !c.ended || !b.ended || c.err != nil {
		t.Errorf("client ended: %t, backend ended: %t, error: %v", c.ended, b.ended, c.err)
	}
}

func TestOnlyLeavingClientIsReadAfterBackendIsClosed(t *testing.T) {
	for leaving, want := range map[bool]error{false: io.ErrClosedPipe, true: io.EOF} {
		r, w := io.Pipe()
		r.Close()
		c := &client{Reader: strings.NewReader("late"), leaving: leaving, close: func() {}}
		relay(c, &backend{Reader: r, Writer: w}, nil, time.Hour)
		if c.err != want {
			t.Errorf("leaving %t: got %v, want %v", leaving, c.err, want)
		}
	}
}

func TestEitherDirectionRestartsIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fromClient, clientSends := io.Pipe()
		fromBackend, backendSends := io.Pipe()
		c := &client{Reader: fromClient, close: func() { fromClient.Close(); fromBackend.Close() }}
		time.AfterFunc(50*time.Second, func() { io.WriteString(clientSends, "up") })
		time.AfterFunc(100*time.Second, func() { io.WriteString(backendSends, "down") })
		began := time.Now()
		relay(c, &backend{Reader: fromBackend, Writer: io.Discard}, nil, time.Minute)
		if took := time.Since(began); took != 160*time.Second || !strings.Contains(c.err.Error(), "idle") {
			t.Errorf("ended after %s with %v", took, c.err)
		}
	})
}
