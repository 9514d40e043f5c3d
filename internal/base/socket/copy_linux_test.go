//go:build !portable

package socket_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"sync"
	"testing"

	"grapevine/internal/base/socket"
)

// The receiver reads only after each round, so its socket is sometimes full.
func TestForwardLosesNothing(t *testing.T) {
	from, source := pair(t)
	to, receiver := pair(t)
	to.NetConn().(*net.TCPConn).SetWriteBuffer(8 << 10)
	buf := make([]byte, 64<<10)
	if taken, _ := socket.Forward(to.Socket(), from.Socket(), buf, 10, 100); taken != 0 {
		t.Fatalf("took %d bytes from an empty socket", taken)
	}
	for _, have := range []int{0, 100, 40 << 10} {
		var want []byte
		var writing sync.WaitGroup
		for unsent := []byte(nil); len(unsent) == 0; {
			message := make([]byte, len(buf))
			rand.Read(message)
			copy(buf, message[:have])
			source.Write(message[have:])
			taken := 0
			from.Socket().Read(func(fd uintptr) bool { return !socket.IsQuiet(fd) })
			taken, unsent = socket.Forward(to.Socket(), from.Socket(), buf, have, len(buf)-have)
			io.ReadFull(from, make([]byte, len(buf)-have-taken))
			want = append(want, message[:have+taken]...)
			if len(unsent) > 0 {
				writing.Go(func() { to.Write(unsent) })
			}
		}
		got := make([]byte, len(want))
		if _, err := io.ReadFull(receiver, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after %d bytes of the buffer: the bytes differ, %v", have, err)
		}
		writing.Wait()
	}
}
