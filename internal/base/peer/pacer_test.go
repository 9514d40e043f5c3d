package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/sleep"
)

// slowNodes answer at every address.
type slowNodes struct {
	*Client
	handshake, latency atomic.Int64 // as a time.Duration
	dials, requests    atomic.Int64
}

func startSlowNodes(t *testing.T, handshake, latency time.Duration) *slowNodes {
	n := &slowNodes{Client: &Client{Pacer: NewPacer()}}
	n.handshake.Store(int64(handshake))
	n.latency.Store(int64(latency))
	dial := func() (net.Conn, error) {
		n.dials.Add(1)
		sleep.For(t.Context(), time.Duration(n.handshake.Load()))
		ours, theirs := net.Pipe()
		context.AfterFunc(t.Context(), func() { theirs.Close() })
		go n.serve(t.Context(), theirs)
		return ours, nil
	}
	n.HTTP = &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return n.Pacer.Dial(ctx, dial) },
	}}
	return n
}

func (n *slowNodes) serve(ctx context.Context, conn net.Conn) {
	for requests := bufio.NewReader(conn); ; {
		if _, err := http.ReadRequest(requests); err != nil {
			return
		}
		n.requests.Add(1)
		sleep.For(ctx, time.Duration(n.latency.Load()))
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
	}
}

func (n *slowNodes) ping(ctx context.Context, node string) error {
	_, err := Ping.Within(time.Second).Do(ctx, n.Client, node, None{})
	return err
}

func TestLateAnswersKeepTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSlowNodes(t, 0, 3*time.Second)
		for range 10 {
			began := time.Now()
			if err := n.ping(t.Context(), "a"); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
				t.Fatalf("got %v after %s", err, time.Since(began))
			}
			time.Sleep(3 * time.Second)
		}
		if got := n.dials.Load(); got != 1 {
			t.Errorf("%d dials, want 1", got)
		}
	})
}

func TestPendingDialsAreBounded(t *testing.T) {
	for _, tt := range []struct {
		urgency urgency
		nodes   int
		starved bool
		want    int64
	}{
		{periodic, 1, false, 1},
		{periodic, 50, false, 8},
		{periodic, 50, true, 2},
		{urgent, 1, false, 4},
		{urgent, 1, true, 1},
		{urgent, 100, false, 100},
		{urgent, 100, true, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startSlowNodes(t, 5*time.Second, 0)
			if tt.starved {
				n.Pacer.Starvation = new(sleep.Starvation)
				n.Pacer.Starvation.Woke(time.Now().Add(-time.Second))
			}
			var calls sync.WaitGroup
			for i := range 100 {
				calls.Go(func() { n.ping(context.WithValue(t.Context(), urgencyKey{}, tt.urgency), fmt.Sprint("n", i%tt.nodes)) })
			}
			calls.Wait()
			time.Sleep(time.Minute)
			// A request must not be sent after its caller has given up.
			if n.dials.Load() != tt.want || n.requests.Load() != 0 {
				t.Errorf("%+v: %d dials and %d requests", tt, n.dials.Load(), n.requests.Load())
			}
		})
	}
}

func TestPeriodicCallsBackOffUntilThereIsNews(t *testing.T) {
	for name, news := range map[string]func(*testing.T, *slowNodes){
		"it is heard of": func(_ *testing.T, n *slowNodes) { n.Pacer.Heard("a") },
		"it answers a probe": func(t *testing.T, n *slowNodes) {
			if err := n.ping(t.Context(), "a"); err != nil {
				t.Errorf("the probe: %v", err)
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, ctx := startSlowNodes(t, 0, time.Hour), Periodic(t.Context())
			began := time.Now()
			for n.requests.Load() < 10 {
				n.ping(ctx, "a")
				time.Sleep(time.Second)
			}
			if took := time.Since(began); took < time.Minute || took > 2*time.Minute {
				t.Errorf("%s: ten calls were sent within %s", name, took)
			}
			n.latency.Store(0)
			if late, other := n.ping(ctx, "a"), n.ping(ctx, "b"); late != errBackoff || other != nil {
				t.Errorf("%s: the late node: %v; another: %v", name, late, other)
			}
			news(t, n)
			if err := n.ping(ctx, "a"); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
