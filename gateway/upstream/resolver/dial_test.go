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

// network is a fake network. delays holds the time after which an address answers. All
// other addresses refuse at once.
type network struct {
	delays map[string]time.Duration

	// mu guards the fields below.
	mu     sync.Mutex
	dialed []string
	open   int
}

func (n *network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	n.mu.Lock()
	n.dialed = append(n.dialed, host)
	n.mu.Unlock()
	delay, answers := n.delays[host]
	if !answers {
		return nil, errors.New("refused by " + host)
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.open++
	return &link{network: n, address: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}, nil
}

func (n *network) take() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer func() { n.dialed = nil }()
	return strings.Join(n.dialed, " ")
}

// link is a connection that can only be closed.
type link struct {
	net.Conn
	network *network
	address net.Addr
}

func (l *link) RemoteAddr() net.Addr { return l.address }

func (l *link) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.network.open--
	return nil
}

const silent = time.Hour

// If an address does not respond, the next one is tried after a quarter of a second. Later dials don't wait for
// that address again.
func TestDialOrder(t *testing.T) {
	for _, row := range []struct {
		name      string
		addresses string
		delays    map[string]time.Duration
		dials     []string // the addresses that each dial tried
		took      []time.Duration
	}{
		{"addresses of one family take turns", "10.0.0.1 10.0.0.2", map[string]time.Duration{"10.0.0.1": 0, "10.0.0.2": 0}, []string{"10.0.0.1", "10.0.0.2", "10.0.0.1"}, []time.Duration{0, 0, 0}},
		{"IPv6 is silent", "2001:db8::1 10.0.0.1", map[string]time.Duration{"2001:db8::1": silent, "10.0.0.1": 0}, []string{"2001:db8::1 10.0.0.1", "10.0.0.1"}, []time.Duration{250 * time.Millisecond, 0}},
		{"IPv6 refuses", "2001:db8::1 10.0.0.1", map[string]time.Duration{"10.0.0.1": 0}, []string{"2001:db8::1 10.0.0.1", "10.0.0.1"}, []time.Duration{0, 0}},
		{"the other family is not used", "2001:db8::1 10.0.0.1 2001:db8::2", map[string]time.Duration{"2001:db8::1": 0, "2001:db8::2": 0}, []string{"2001:db8::1", "2001:db8::2", "2001:db8::1"}, []time.Duration{0, 0, 0}},
		{"the first address is slow", "10.0.0.1 10.0.0.2", map[string]time.Duration{"10.0.0.1": 300 * time.Millisecond, "10.0.0.2": 300 * time.Millisecond}, []string{"10.0.0.1 10.0.0.2"}, []time.Duration{300 * time.Millisecond}},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watch(t)
				w.connect()
				w.zone.set(time.Minute, nil, strings.Fields(row.addresses)...)
				hosts := &network{delays: row.delays}
				w.SetDial(hosts.dial)
				for i, want := range row.dials {
					began := time.Now()
					if _, err := w.Dial(t.Context()); err != nil {
						t.Fatal(err)
					}
					if got, took := hosts.take(), time.Since(began); got != want || took != row.took[i] {
						t.Errorf("dial %d tried %s in %s; want %s in %s", i, got, took, want, row.took[i])
					}
				}
				if hosts.open != len(row.dials) {
					t.Errorf("%d connections are open after %d dials", hosts.open, len(row.dials))
				}
			})
		})
	}
}

// If no address answers, Dial returns the error of the first one.
func TestDialFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		w.connect()
		w.zone.set(time.Minute, nil, "10.0.0.1", "10.0.0.2", "10.0.0.3")
		hosts := &network{}
		w.SetDial(hosts.dial)
		if _, err := w.Dial(t.Context()); err == nil || err.Error() != "refused by 10.0.0.1" {
			t.Errorf("got %v", err)
		}
		hosts.take()
		hosts.delays = map[string]time.Duration{"10.0.0.1": silent, "10.0.0.2": silent, "10.0.0.3": silent}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := w.Dial(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if tried := strings.Fields(hosts.take()); len(tried) != 3 || slices.Compact(tried)[0] == "" {
			t.Errorf("tried %q", tried)
		}
	})
}

func TestNodesBeginWithDifferentAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z, first := &zone{}, map[string]bool{}
		z.set(time.Minute, nil, "10.0.0.1", "10.0.0.2")
		hosts := &network{delays: map[string]time.Duration{"10.0.0.1": 0, "10.0.0.2": 0}}
		for range 40 {
			n := resolver.New(resolver.Options{Dialer: new(net.Dialer), Host: "svc.example", Port: "80", Resolver: z, Logger: slog.New(slog.DiscardHandler), Drain: func(func(net.Addr) bool) int { return 0 }})
			n.SetDial(hosts.dial)
			if _, err := n.Dial(t.Context()); err != nil {
				t.Fatal(err)
			}
			first[hosts.take()] = true
			n.Close()
		}
		if len(first) != 2 {
			t.Errorf("40 nodes began with %v", first)
		}
	})
}
