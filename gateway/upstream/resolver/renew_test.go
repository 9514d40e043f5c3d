package resolver_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A replaced container has a new address at once. The first refused connection causes a lookup, although the
// last result has not expired. If the host stays unreachable, lookups are limited to one per second.
func TestRefusedDialLooksUpAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var alive atomic.Value
		alive.Store("10.0.0.1:80")
		w := watch(t)
		w.SetDial(func(_ context.Context, _, address string) (net.Conn, error) {
			if address != alive.Load() {
				return nil, syscall.ECONNREFUSED
			}
			near, far := net.Pipe()
			far.Close()
			return near, nil
		})
		w.zone.set(time.Minute, nil, "10.0.0.1")
		dial := func() error {
			conn, err := w.Dial(t.Context())
			if err == nil {
				conn.Close()
			}
			return err
		}
		if err := dial(); err != nil {
			t.Fatal(err)
		}

		wait(2 * time.Second)
		w.zone.set(time.Minute, nil, "10.0.0.2")
		alive.Store("10.0.0.2:80")
		if err := dial(); err != nil || w.zone.lookups() != 2 {
			t.Errorf("a replaced container: %v after %d lookups; want a connection after 2", err, w.zone.lookups())
		}

		alive.Store("none")
		for range 40 { // in 4 seconds
			if dial() == nil {
				t.Error("connected although all addresses refuse")
			}
			wait(100 * time.Millisecond)
		}
		if n := w.zone.lookups(); n < 5 || n > 7 {
			t.Errorf("%d lookups; want one per second while the host refuses", n)
		}
	})
}

// While a container is replaced, its host may have no address for some seconds. The first dial after that
// succeeds without waiting for the last result to expire.
func TestHostIsFoundAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.connect()
		w.SetDial((&network{delays: map[string]time.Duration{"10.0.0.2": 0}}).dial)
		w.zone.set(0, &net.DNSError{Err: "no such host", Name: "svc.example", IsNotFound: true})
		for range 20 { // in 2 seconds
			if _, err := w.Dial(t.Context()); err == nil {
				t.Fatal("connected to a host without an address")
			}
			wait(100 * time.Millisecond)
		}
		if n := w.zone.lookups(); n != 2 {
			t.Errorf("%d lookups in 2 s; want one per second", n)
		}
		w.zone.set(0, nil, "10.0.0.2")
		wait(time.Second)
		if _, err := w.Dial(t.Context()); err != nil {
			t.Errorf("a second after the host got an address: %v", err)
		}
	})
}

// If a destination refuses connections, the request may be sent to another one. So a lookup on a slow DNS server
// must not delay it for as long as a connection attempt may take.
func TestRefusedDialWaitsBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.connect()
		w.SetDial(func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
		w.zone.set(time.Minute, nil, "10.0.0.1")
		w.ask()
		wait(2 * time.Second)
		w.zone.takes(10 * time.Second)
		for _, want := range []time.Duration{1800 * time.Millisecond, 0} { // the second dial does not wait for the same lookup again
			began := time.Now()
			if _, err := w.Dial(t.Context()); !errors.Is(err, syscall.ECONNREFUSED) || time.Since(began) != want {
				t.Errorf("%v after %s; want a refusal after %s", err, time.Since(began), want)
			}
		}
	})
}
