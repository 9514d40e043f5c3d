package http1_test

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"grapevine/gateway/http1"
	"grapevine/internal/base/socket"
)

// Concurrent requests skip the connections that have received data or have ended. Each request is sent once, and gets
// its own response.
func TestBatchesSkipUnusableConnections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the requests meet in batches
	const conns = 150
	var requests atomic.Int32
	visits := make(chan *visit, 3*conns)
	d := serveRaw(t, func(c *visit) {
		visits <- c
		for r := c.request(); r != nil; r = c.request() {
			requests.Add(1)
			c.say("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks(r.URL.Path, 100))
		}
	})
	dialed := make(chan net.Conn, 3*conns)
	u := newUpstreamTo(t, d.origin(), http1.UpstreamOptions{Dial: func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		dialed <- conn
		return conn, err
	}})
	finish(hold(t, u, conns))
	for i := range conns {
		switch theirs, ours := <-visits, <-dialed; i % 3 {
		case 1:
			theirs.say(strings.Replace(helloOK, "hello", "wrong", 1))
			awaitReadable(t, ours)
		case 2:
			theirs.Close()
			awaitReadable(t, ours)
		}
	}
	var all sync.WaitGroup
	for i := range conns {
		all.Go(func() {
			target := fmt.Sprint("/", i)
			expect(t, target, outcome(u, ask("GET", target), wide), "200 "+target)
		})
	}
	all.Wait()
	if n := requests.Load() - conns; n != conns {
		t.Errorf("the destination got %d requests, want %d", n, conns)
	}
}

func awaitReadable(t *testing.T, conn net.Conn) {
	t.Helper()
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool { return !socket.IsQuiet(fd) })
	}
	if err != nil {
		t.Fatal(err)
	}
}
