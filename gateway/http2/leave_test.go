package http2_test

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/socket"
)

// slowLink is a connection whose client acknowledges bytes for some time after CloseWrite, and never closes it.
type slowLink struct {
	net.Conn
	advancesFor, pendingFor time.Duration
	hungUp                  time.Time
}

func (l *slowLink) CloseWrite() error { return nil }

func (l *slowLink) Stats() socket.Stats {
	if l.hungUp.IsZero() {
		l.hungUp = time.Now()
	}
	passed := time.Since(l.hungUp)
	return socket.Stats{Acknowledged: uint64(min(passed, l.advancesFor)), Unsent: passed < l.pendingFor}
}

func TestShutdownWaitsUntilResponsesHaveArrived(t *testing.T) {
	const s, forever = time.Second, time.Hour
	for name, test := range map[string]struct{ idleFor, advancesFor, pendingFor, least, most time.Duration }{
		"a fast link":              {0, 0, 0, 2 * s, 4 * s},
		"a slow link":              {0, 20 * s, 20 * s, 22 * s, 26 * s},
		"a link that stalls":       {0, 5 * s, forever, 15 * s, 19 * s},
		"a link that has broken":   {0, 0, forever, 10 * s, 13 * s},
		"an idle client that left": {30 * s, 0, forever, 2 * s, 4 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := newServer(echo)
			near, far := net.Pipe()
			defer near.Close()
			go server.ServeConn(&slowLink{Conn: far, advancesFor: test.advancesFor, pendingFor: test.pendingFor}, nil, netip.AddrPort{})
			c := begin(t, near)
			c.request(1, true, get...)
			c.expect("1: 200", `1: "GET /\n" end`)
			time.Sleep(test.idleFor)
			down := make(chan error, 1)
			go func() { down <- server.Shutdown(t.Context()) }()
			took := elapsed(func() { c.expect("goaway 2147483647: NO_ERROR", `ping "leaving."`, "goaway 1: NO_ERROR", "end") })
			if err := <-down; err != nil || took < test.least || took > test.most {
				t.Errorf("%s: closed after %v, want %v to %v: %v", name, took, test.least, test.most, err)
			}
			time.Sleep(time.Minute) // so that the server's goroutines end
		})
	}
}
