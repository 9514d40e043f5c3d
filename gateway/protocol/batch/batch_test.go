package batch

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// pair returns both ends of a unix connection, on which written data arrives at once.
func pair(t *testing.T) (c *Conn, fd uintptr, peer net.Conn) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]net.Conn
	for i := range ends {
		file := os.NewFile(uintptr(fds[i]), "socket")
		if ends[i], err = net.FileConn(file); err != nil {
			t.Fatal(err)
		}
		file.Close()
		t.Cleanup(func() { ends[i].Close() })
	}
	raw, err := ends[0].(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(own uintptr) { fd = own })
	c = new(Conn)
	c.Init(ends[0], raw)
	return c, fd, ends[1]
}

// What happens to a waiting request doesn't affect the next one in its batch.
func TestResults(t *testing.T) {
	for _, row := range []struct {
		name, request string
		meanwhile     func(c *Conn, peer net.Conn)
		want          Result
		interrupted   bool
	}{
		{"nothing", "first", func(*Conn, net.Conn) {}, Sent, false},
		{"data arrives", "first", func(_ *Conn, peer net.Conn) { peer.Write([]byte("x")) }, Refused, true},
		{"the peer closes", "first", func(_ *Conn, peer net.Conn) { peer.(*net.UnixConn).CloseWrite() }, Refused, true},
		{"the descriptor is reused", "first", func(c *Conn, _ net.Conn) { c.conn.Close(); pair(t) }, Refused, false},
		{"the caller gives up", "first", func(c *Conn, _ net.Conn) { c.Finish() }, Withdrawn, false},
		{"no room", strings.Repeat("x", 1<<20), func(c *Conn, _ net.Conn) { c.conn.(*net.UnixConn).SetWriteBuffer(1) }, Partial, true},
	} {
		var q queue
		c, fd, peer := pair(t)
		next, nextFD, nextPeer := pair(t)
		q.join(request(c, fd, row.request))
		b, _ := q.join(request(next, nextFD, "next"))
		row.meanwhile(c, peer)
		b.send()
		if got := c.Finish(); got != row.want {
			t.Errorf("%s: result %d, want %d", row.name, got, row.want)
		}
		if err := c.raw.Read(func(uintptr) bool { return true }); errors.Is(err, os.ErrDeadlineExceeded) != row.interrupted {
			t.Errorf("%s: a read returns %v", row.name, err)
		}
		if got := received(c, peer); (got == row.request) != (row.want == Sent) || (got == "") != (row.want >= Refused) {
			t.Errorf("%s: the peer got %.20q", row.name, got)
		}
		if got := received(next, nextPeer); got != "next" || next.Finish() != Sent {
			t.Errorf("%s: the next request has result %d, and its peer got %q", row.name, next.Finish(), got)
		}
	}
}

func received(c *Conn, peer net.Conn) string {
	c.conn.Close()
	got, _ := io.ReadAll(peer) // a reset follows the data
	return string(got)
}

func TestFullBatchIsSentAtOnce(t *testing.T) {
	var q queue
	var first *Conn
	for i := range maxMessages - 1 {
		c, fd, _ := pair(t)
		if q.join(request(c, fd, "x")); i == 0 {
			first = c
		}
	}
	last, fd, _ := pair(t)
	if !q.submit(request(last, fd, "x")) || first.Finish() != Sent || last.Finish() != Sent || q.open != nil {
		t.Errorf("results %d and %d, open batch %v", first.Finish(), last.Finish(), q.open)
	}
}

func TestSingleRequestsPauseBatches(t *testing.T) {
	var q queue
	c, fd, _ := pair(t)
	for i := range 3 * pauseLength {
		if got, want := q.submit(request(c, fd, "x")), i < maxSingles || (i-maxSingles)%(pauseLength+1) == pauseLength; got != want || c.Finish() != Sent {
			t.Fatalf("request %d: accepted %v with result %d, want %v", i, got, c.Finish(), want)
		}
	}
}

func request(c *Conn, fd uintptr, text string) func(*batch) {
	return func(b *batch) { b.addRequest(c, fd, []byte(text)) }
}

// Write returns how much was written, and waits neither for a full socket nor for a closed one.
func TestWriters(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the responses meet in batches
	var all sync.WaitGroup
	var batched atomic.Int64
	start := make(chan struct{})
	for i := range 100 {
		c, fd, peer := pair(t)
		c.conn.(*net.UnixConn).SetWriteBuffer(1)
		if i%10 == 0 {
			peer.Close()
		}
		all.Go(func() {
			<-start
			var w Writer
			response, want := strings.Repeat(strconv.Itoa(100+i), 1000), ""
			for range 10 { // more than the socket takes
				want += response[:w.Write(fd, []byte(response))]
			}
			if got := received(c, peer); got != want {
				t.Errorf("connection %d: got %d bytes %.9q, want %d", i, len(got), got, len(want))
			}
			batched.Add(int64(len(want)))
		})
	}
	close(start)
	if all.Wait(); batched.Load() == 0 {
		t.Error("nothing was written")
	}
}
