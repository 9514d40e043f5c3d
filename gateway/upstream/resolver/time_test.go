package resolver_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/resolver"
)

// watched is a name in fake time, with an upstream that has connections to ends. Nothing is dialed, because the
// fake addresses refuse.
type watched struct {
	*resolver.Name
	zone *zone

	// mu guards the fields below.
	mu   sync.Mutex
	ends []string
	log  strings.Builder
}

func (w *watched) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(line)
}

func (w *watched) said(what string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.log.String(), what)
}

func (w *watched) connect(ends ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ends = ends
}

func (w *watched) connected() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.ends, " ")
}

func watch(t *testing.T) *watched { return watchHost(t, "svc.example") }

func watchHost(t *testing.T, host string) *watched {
	w := &watched{zone: &zone{}, ends: []string{"10.0.0.1:80"}}
	w.Name = resolver.New(resolver.Options{
		Dialer: new(net.Dialer),
		Host:   host, Port: "80", Resolver: w.zone,
		Logger: slog.New(slog.NewTextHandler(w, nil)), Drain: w.drain,
	})
	w.StartAtFirstAddress()
	t.Cleanup(w.Close)
	return w
}

func (w *watched) drain(keep func(net.Addr) bool) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ends = slices.DeleteFunc(w.ends, func(end string) bool {
		return !keep(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(end)))
	})
	return len(w.ends)
}

// ask makes the name look up its host if necessary. The dial itself times out at once.
func (w *watched) ask() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, _ = w.Dial(ctx)
	synctest.Wait()
}

// wait advances the time, and lets pending goroutines run.
func wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// The TTL is used, limited to 5 s to 30 s.
func TestTTL(t *testing.T) {
	for ttl, want := range map[time.Duration]int{
		0: 4, time.Second: 24, 5 * time.Second: 24, 12 * time.Second: 10, time.Hour: 4,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := watch(t)
			w.zone.set(ttl, nil, "10.0.0.1")
			w.ask()
			wait(2*time.Minute - time.Second)
			if got := w.zone.lookups(); got != want {
				t.Errorf("TTL %v: %d lookups in two minutes, want %d", ttl, got, want)
			}
		})
	}
}

// Connections to addresses that no longer belong to the name are drained. Others are kept.
func TestDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.connect("10.0.0.1:80", "10.0.0.2:80", "[::ffff:10.0.0.2]:80")
		w.zone.set(0, nil, "10.0.0.1", "10.0.0.2")
		w.ask()
		w.zone.set(0, nil, "10.0.0.3", "10.0.0.2")
		wait(31 * time.Second)
		if got := w.connected(); got != "10.0.0.2:80 [::ffff:10.0.0.2]:80" {
			t.Errorf("there are connections to %s", got)
		}
		w.zone.set(0, nil, "10.0.0.2", "10.0.0.3") // a different order is not a change
		wait(31 * time.Second)
		if n := w.said("new addresses"); n != 1 {
			t.Errorf("logged %d times that the addresses have changed", n)
		}
	})
}

// A failed lookup changes nothing, is logged once, and is soon repeated.
func TestFailedLookupKeepsAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.zone.set(0, nil, "10.0.0.1")
		w.ask()
		w.zone.set(0, errors.New("no server answers"))
		wait(time.Minute + time.Second)
		if n := w.zone.lookups(); n != 8 { // one every 5 s after the first 30
			t.Errorf("%d lookups", n)
		}
		if w.connected() == "" {
			t.Error("the connection was drained")
		}
		if n := w.said("lookup failed"); n != 1 {
			t.Errorf("logged %d times that the lookup failed", n)
		}
		w.zone.set(0, nil, "10.0.0.1")
		wait(10 * time.Second)
		if n := w.said("lookup works again"); n != 1 {
			t.Errorf("logged %d times that the lookup works again", n)
		}
	})
}

// "No address" is an answer, not a failed lookup. If a second lookup confirms it, the
// old address is no longer used.
func TestHostLosesItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.SetDial((&network{delays: map[string]time.Duration{"10.0.0.1": 0}}).dial)
		w.zone.set(0, nil, "10.0.0.1")
		w.ask()
		gone := &net.DNSError{Err: "no such host", Name: "svc.example", IsNotFound: true}
		w.zone.set(0, gone)
		wait(30 * time.Second)
		if _, err := w.Dial(t.Context()); err != nil || w.connected() == "" {
			t.Errorf("after one \"no address\" response: %v, connections to %q", err, w.connected())
		}
		wait(5 * time.Second)
		if _, err := w.Dial(t.Context()); !errors.Is(err, gone) || w.connected() != "" {
			t.Errorf("after two \"no address\" responses: %v, connections to %q", err, w.connected())
		}
		if w.said("no longer has an address") != 1 || w.said("new addresses") != 0 {
			t.Error("want one log line that the host no longer has an address")
		}
		w.zone.set(0, nil, "10.0.0.1")
		wait(5*time.Second + 1)
		if _, err := w.Dial(t.Context()); err != nil {
			t.Errorf("after the host got an address again: %v", err)
		}
	})
}

// A slow lookup does not delay dials to a known address for long.
func TestSlowLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.SetDial((&network{delays: map[string]time.Duration{"10.0.0.1": 0}}).dial)
		w.zone.set(0, nil, "10.0.0.1")
		w.zone.takes(5 * time.Second)
		w.connect() // while there are connections, lookups are repeated automatically
		for _, step := range []struct{ later, took time.Duration }{
			{0, 5 * time.Second},                       // no address is known
			{20 * time.Second, 0},                      // the answer is still valid
			{20 * time.Second, 100 * time.Millisecond}, // the answer expired recently
			{time.Second, 0},                           // the same lookup was already waited for
			{time.Hour, 1800 * time.Millisecond},       // the answer expired long ago: the address may belong to another host now
		} {
			wait(step.later)
			began := time.Now()
			if _, err := w.Dial(t.Context()); err != nil || time.Since(began) != step.took {
				t.Errorf("%s later: %v after %s, want %s", step.later, err, time.Since(began), step.took)
			}
		}
	})
}

// Without connections there are no lookups until the next dial.
func TestNoLookupWithoutConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.zone.set(0, nil, "10.0.0.1")
		w.ask()
		w.connect()
		wait(time.Hour)
		if n := w.zone.lookups(); n != 1 {
			t.Errorf("%d lookups in an hour without connections", n)
		}
		w.ask()
		if n := w.zone.lookups(); n != 2 {
			t.Errorf("%d lookups after another dial", n)
		}
	})
}
