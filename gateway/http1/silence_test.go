package http1_test

import (
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/base/socket"
)

// countedLink is a connection whose counters depend on the time since it was opened.
type countedLink struct {
	net.Conn
	opened time.Time
	stats  func(passed time.Duration) socket.Stats
}

func (l countedLink) Stats() socket.Stats { return l.stats(time.Since(l.opened)) }

func TestClientThatAcknowledgesNothingIsDisconnected(t *testing.T) {
	for name, test := range map[string]struct {
		stats func(passed time.Duration) socket.Stats
		want  time.Duration
	}{
		"vanished": {func(passed time.Duration) socket.Stats { return socket.Stats{Awaits: true, Silence: passed} }, time.Minute},
		"busy":     {func(time.Duration) socket.Stats { return socket.Stats{Awaits: true} }, 5 * time.Minute},
		"paused": {func(passed time.Duration) socket.Stats { // a window probe is on its way now and then
			return socket.Stats{Awaits: passed%time.Minute < 5*time.Second, Silence: 2 * time.Minute}
		}, 5 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
				select {
				case <-x.Context().Done():
				case <-time.After(5 * time.Minute):
				}
			})}
			near, far := net.Pipe()
			defer near.Close()
			go io.WriteString(near, getRoot)
			s.ServeConn(countedLink{far, began, test.stats})
			if got := time.Since(began).Truncate(10 * time.Second); got != test.want {
				t.Errorf("%s: the connection ended after %v, want %v", name, got, test.want)
			}
		})
	}
}

// A subscriber that doesn't read never gets its end. That is no failure of a stop, unless a request remains too.
func TestShutdownIgnoresStuckAbortedExchanges(t *testing.T) {
	for _, withRequest := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
				x.Hold(x.Request.Method)
				text(x, "never read")
			})}
			defer s.Close()
			io.WriteString(pipe(t, s), getRoot)
			if withRequest {
				io.WriteString(pipe(t, s), "DELETE"+getRoot[len("GET"):])
			}
			synctest.Wait()
			s.CloseAfterResponses()
			s.Abort(func(by any, _ netip.Addr) bool { return by == "GET" })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := s.Shutdown(ctx); (err != nil) != withRequest {
				t.Errorf("with a request: %t; got %v", withRequest, err)
			}
		})
	}
}
