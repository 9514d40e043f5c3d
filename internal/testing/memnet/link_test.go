package memnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/memnet"
)

const megabit = 1_000_000

// transfer sends size bytes and the end of the stream, and returns how long they took to arrive.
func transfer(t *testing.T, from, to net.Conn, size int) time.Duration {
	t.Helper()
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(i % 251)
	}
	began := time.Now()
	go func() {
		defer from.Close()
		if _, err := from.Write(data); err != nil {
			t.Error(err)
		}
	}()
	if got, err := io.ReadAll(to); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d bytes and %v, want the %d bytes that were sent", len(got), err, size)
	}
	return time.Since(began)
}

func wantBetween(t *testing.T, what string, got, least, most time.Duration) {
	t.Helper()
	if got < least || got > most {
		t.Errorf("%s took %v, want %v to %v", what, got, least, most)
	}
}

// wantStalled checks that nothing arrives for a minute.
func wantStalled(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Minute))
	defer c.SetReadDeadline(time.Time{})
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read: got %d bytes and %v, want a timeout", n, err)
	}
}

// arriving sends packets of these sizes from a to b, and returns how many arrive.
func arriving(t *testing.T, a, b *memnet.Host, sizes ...int) (count int) {
	t.Helper()
	from, errFrom := a.ListenPacket(0)
	to, errTo := b.ListenPacket(0)
	if err := errors.Join(errFrom, errTo); err != nil {
		t.Fatal(err)
	}
	for _, size := range sizes {
		from.WriteTo(make([]byte, size), to.LocalAddr())
	}
	to.SetReadDeadline(time.Now().Add(time.Second))
	for ; ; count++ {
		if _, _, err := to.ReadFrom(nil); err != nil {
			return count
		}
	}
}

func TestBandwidth(t *testing.T) {
	for name, limit := range map[string]func(*memnet.Network){
		"sender":   func(n *memnet.Network) { n.Host(hostA).SetBandwidth(megabit) },
		"receiver": func(n *memnet.Network) { n.Host(hostB).SetBandwidth(megabit) },
		"both":     func(n *memnet.Network) { n.Host(hostA).SetBandwidth(megabit); n.Host(hostB).SetBandwidth(megabit) },
		"link":     func(n *memnet.Network) { n.SetLink(hostA, hostB, memnet.Link{BitsPerSecond: megabit}) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
				limit(n)
				near, far := stream(t, a, b)
				wantBetween(t, "1 MB", transfer(t, near, far, 1e6), 8*time.Second, 9*time.Second)
			})
		})
	}
}

func TestStreamsShareBandwidth(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		a.SetBandwidth(megabit)
		small, smallEnd := stream(t, a, b)
		back, backEnd := stream(t, b, a)
		var all sync.WaitGroup
		for range 10 {
			near, far := stream(t, a, b)
			all.Go(func() {
				wantBetween(t, "one of ten streams", transfer(t, near, far, 1e6), 80*time.Second, 90*time.Second)
			})
		}
		<-time.After(10 * time.Second)
		wantBetween(t, "a small message", transfer(t, small, smallEnd, 100), time.Millisecond, 210*time.Millisecond)
		wantBetween(t, "the other direction", transfer(t, back, backEnd, 1e6), 8*time.Second, 9*time.Second)
		if got := arriving(t, a, b, 100); got != 1 {
			t.Error("a packet was lost")
		}
		all.Wait()
	})
}

func TestSlowLinkBlocksWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		a.SetBandwidth(megabit)
		near, far := stream(t, a, b)
		go io.Copy(io.Discard, far)
		defer near.Close()
		defer far.Close()
		near.SetWriteDeadline(time.Now().Add(time.Second))
		if written, err := near.Write(make([]byte, 1e6)); err == nil || written < 350e3 || written > 400e3 {
			t.Errorf("wrote %d bytes with %v, want the send buffer, the data of one second, and a timeout", written, err)
		}
	})
}

func TestPacketsAboveBandwidthAreLost(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		b.SetBandwidth(megabit)
		sizes := make([]int, 100)
		for i := range sizes {
			sizes[i] = 1184 // 10 ms
		}
		if got := arriving(t, a, b, sizes...); got != 21 {
			t.Errorf("%d packets arrived, want 21", got)
		}
	})
}

func TestDelayOfLinkAndHost(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		b.SetDelay(100 * time.Millisecond)
		n.SetLink(hostA, hostB, memnet.Link{Delay: 50 * time.Millisecond})
		near, far := stream(t, a, b)
		wantBetween(t, "a to b", transfer(t, near, far, 1), 150*time.Millisecond, 150*time.Millisecond)
		near, far = stream(t, b, a)
		wantBetween(t, "b to a", transfer(t, near, far, 1), 100*time.Millisecond, 100*time.Millisecond)
	})
}

func TestBlackHole(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		n.SetLink(hostA, hostB, memnet.Link{MTU: 500})
		if got := arriving(t, a, b, 500, 501); got != 1 {
			t.Errorf("%d packets arrived, want only the smaller one", got)
		}
		near, far := stream(t, a, b)
		large := strings.Repeat("x", 501)
		write(t, near, "before")
		write(t, near, large)
		write(t, near, "after")
		wantRead(t, far, "before")
		wantStalled(t, far)
		write(t, far, large)
		wantRead(t, near, large)
		n.SetLink(hostA, hostB, memnet.Link{})
		wantRead(t, far, large+"after")
	})
}

func TestUnblockOpensOneDirection(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		near, far := stream(t, a, b)
		n.Partition([]string{hostA}, []string{hostB})
		write(t, near, "there")
		write(t, far, "back")
		n.Unblock(hostA, hostB)
		wantRead(t, far, "there")
		wantStalled(t, near)
	})
}

func TestBlockTCP(t *testing.T) {
	inBubble(t, func(t *testing.T, n *memnet.Network, a, b *memnet.Host) {
		near, far := stream(t, a, b)
		b.BlockTCP(true)
		write(t, near, "held")
		wantStalled(t, far)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.Dial(ctx, hostB+":1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("dial: got %v, want a timeout", err)
		}
		if got := arriving(t, a, b, 1); got != 1 {
			t.Error("a packet was lost")
		}
		outgoing, accepted := stream(t, b, a)
		transfer(t, accepted, outgoing, 10)
		b.BlockTCP(false)
		wantRead(t, far, "held")
	})
}
