package resolver_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/gateway/upstream/resolver"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// zone is a resolver with configurable answers.
type zone struct {
	// mu guards the fields below.
	mu        sync.Mutex
	addresses []netip.Addr
	ttl       time.Duration
	err       error
	asked     int
	delay     time.Duration
}

func (z *zone) Lookup(ctx context.Context, _ string) ([]netip.Addr, time.Duration, error) {
	z.mu.Lock()
	delay := z.delay
	z.mu.Unlock()
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.asked++
	return z.addresses, z.ttl, z.err
}

func (z *zone) set(ttl time.Duration, err error, addresses ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.ttl, z.err, z.addresses = ttl, err, nil
	for _, a := range addresses {
		z.addresses = append(z.addresses, netip.MustParseAddr(a))
	}
}

// takes sets the duration of each lookup.
func (z *zone) takes(delay time.Duration) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.delay = delay
}

func (z *zone) lookups() int {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.asked
}

// listening accepts connections at all of the addresses, on the same port.
func listening(t *testing.T, addresses ...string) (port string) {
	port = "0"
	for _, a := range addresses {
		l, err := net.Listen("tcp", net.JoinHostPort(a, port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		_, port, _ = net.SplitHostPort(l.Addr().String())
	}
	return port
}

// pool holds connections like an upstream does.
type pool struct {
	// mu guards open.
	mu   sync.Mutex
	open []net.Conn
}

func (p *pool) drain(keep func(net.Addr) bool) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = slices.DeleteFunc(p.open, func(c net.Conn) bool {
		if keep(c.RemoteAddr()) {
			return false
		}
		c.Close()
		return true
	})
	return len(p.open)
}

func (p *pool) ends() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.open {
		host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		all = append(all, host)
	}
	slices.Sort(all)
	return all
}

func (p *pool) dial(t *testing.T, n *resolver.Name) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	conn, err := n.Dial(ctx)
	if err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = append(p.open, conn)
}

func named(t *testing.T, z *zone, port string) (*resolver.Name, *pool) {
	p := &pool{}
	n := resolver.New(resolver.Options{Host: "svc.example", Port: port, Resolver: z, Dialer: new(net.Dialer), Logger: slog.New(slog.DiscardHandler), Drain: p.drain})
	n.StartAtFirstAddress()
	t.Cleanup(func() {
		n.Close()
		p.drain(func(net.Addr) bool { return false })
	})
	return n, p
}

// All addresses are used in turn. An address that can't be reached causes no errors.
func TestAllAddresses(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	z := &zone{}
	z.set(time.Minute, nil, "127.0.0.1", "127.0.0.2", "127.0.0.3")
	n, p := named(t, z, listening(t, "127.0.0.1", "127.0.0.2")) // nothing listens at .3
	for range 8 {
		p.dial(t, n)
	}
	if got := fmt.Sprint(p.ends()); got != "[127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.2 127.0.0.2 127.0.0.2 127.0.0.2]" &&
		got != "[127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.2 127.0.0.2 127.0.0.2]" &&
		got != "[127.0.0.1 127.0.0.1 127.0.0.1 127.0.0.2 127.0.0.2 127.0.0.2 127.0.0.2 127.0.0.2]" {
		t.Errorf("there are connections to %s", got)
	}
	if z.lookups() != 1 {
		t.Errorf("%d lookups", z.lookups())
	}
}

// If the lookup fails, the error contains the name, also if the host exists but has no address.
func TestLookupErrors(t *testing.T) {
	z := &zone{}
	n, _ := named(t, z, "80")
	if _, err := n.Dial(t.Context()); err == nil || err.Error() != "lookup svc.example: no address" {
		t.Errorf("got %v", err)
	}
}

func TestShortageIsNotCached(t *testing.T) {
	z := &zone{}
	z.set(0, syscall.EMFILE)
	n, p := named(t, z, listening(t, "127.0.0.1"))
	if _, err := n.Dial(t.Context()); err != syscall.EMFILE {
		t.Fatalf("got %v, want EMFILE", err)
	}
	z.set(0, nil, "127.0.0.1")
	p.dial(t, n)
}
