package resolver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/overload/shortage"
)

// Resolver looks up the addresses of a host. ttl is how long they are valid, or 0 if that is unknown.
type Resolver interface {
	Lookup(ctx context.Context, host string) (addresses []netip.Addr, ttl time.Duration, err error)
}

const (
	// minAge and maxAge limit how long a result is used, regardless of its TTL. minAge protects the DNS servers,
	// and maxAge limits the delay of changes.
	minAge = 5 * time.Second
	maxAge = 30 * time.Second
	// renewAfter is the minimum time between two lookups of a host that can't be reached or has no address.
	renewAfter = time.Second
	// lookupBound is the timeout of a lookup. With the defaults of resolv.conf, a lookup may take 5 s for each
	// server, times 2 attempts, times the number of names in the search list.
	lookupBound = time.Minute
	// While a lookup is in progress, a dial waits for its result before it uses old addresses. It waits for
	// recentDelay if these expired recently, and for oldDelay if they expired longer ago or refuse connections
	// (the client response timer of RFC 8767 §5).
	recentDelay = 100 * time.Millisecond
	oldDelay    = 1800 * time.Millisecond
	// avoidFor is how long an address that could not be reached is tried after the others.
	avoidFor = 10 * time.Second
)

// Options are the options for New. Resolver, Logger, Drain and either Dialer or Connect are required.
type Options struct {
	Host, Port string
	Resolver   Resolver
	Dialer     *net.Dialer
	// Connect, if set, is used instead of Dialer.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)
	Logger  *slog.Logger
	// Drain closes connections as soon as they are idle, if keep returns false for their remote address. It
	// returns the number of connections that are still open, including the connections in use.
	Drain func(keep func(net.Addr) bool) (open int)
}

// Name is a hostname to connect to.
type Name struct {
	Options
	dial    dialFunc
	resolve resolveFunc
	turn    atomic.Uint32
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	// mu guards the fields below.
	mu    sync.Mutex
	known []netip.Addr // the last good result; never modified, only replaced
	until time.Time    // when it expires
	err   error        // of the last lookup
	// absent is set if the last lookup found that the host has no address.
	absent bool
	// lookupDone is closed when the current lookup ends. It is nil if there is none.
	lookupDone chan struct{}
	began      time.Time // when that lookup began
	ended      time.Time // when the last lookup ended
	avoid      map[netip.Addr]time.Time
	timer      *time.Timer // for the next lookup
	closed     bool
	// container is set if the host has no dot, and its last good result came from Docker's resolver.
	container bool
	confirmed time.Time // when the lookup of that result began
	// vacated has a container's addresses that have stopped accepting connections, with the start of the last failed dial.
	vacated map[netip.Addr]time.Time
}

// New returns a name. The first dial looks it up.
func New(o Options) *Name {
	n := &Name{Options: o, dial: o.Dialer.DialContext, avoid: map[netip.Addr]time.Time{}}
	n.resolve = resolveWith(o.Resolver)
	n.vacated = map[netip.Addr]time.Time{}
	if o.Connect != nil {
		n.dial = o.Connect
	}
	n.turn.Store(rand.Uint32() >> 1) // so that not all nodes connect to the same address first
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// Close ends the lookups. Later dials use the last result.
func (n *Name) Close() {
	n.mu.Lock()
	n.closed = true
	if n.timer != nil {
		n.timer.Stop()
	}
	n.mu.Unlock()
	n.cancel()
	n.running.Wait()
}

// addresses returns the usable addresses of the host. If the known addresses have expired, it starts a lookup. It waits
// only briefly for the result if there are old addresses: a DNS server that is down must not delay requests to a
// host whose address is known.
func (n *Name) addresses(ctx context.Context) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed && n.due() {
		done, enough := n.lookUp(), n.waitLimit()
		n.mu.Unlock()
		var err error
		select {
		case <-done:
		case <-enough:
		case <-ctx.Done():
			err = ctx.Err()
		}
		n.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
	if len(n.known) == 0 {
		return nil, n.err
	}
	return n.usable(), nil
}

// due reports whether a dial needs a new lookup. If the host has no address, the lookup is repeated soon,
// because a container that is being replaced has none for a moment. The caller holds mu.
func (n *Name) due() bool {
	if n.container && time.Since(n.ended) > containerAge {
		return true
	}
	return time.Now().After(n.until) || n.absent && len(n.known) == 0 && time.Since(n.ended) >= renewAfter
}

// renew looks the host up again because none of its known addresses could be reached: a container that was
// replaced may have another one, long before the last result expires. It returns the new addresses. It makes at
// most one lookup per renewAfter, and waits for it no longer than oldDelay, because the request may have another
// destination.
func (n *Name) renew(ctx context.Context, tried []netip.Addr) (others []netip.Addr) {
	n.mu.Lock()
	if n.closed && n.container {
		n.mu.Unlock()
		return n.confirmClosed(ctx, tried)
	}
	defer n.mu.Unlock()
	if n.closed {
		return nil
	}
	pause := renewAfter
	if n.container && n.err == nil {
		pause = confirmAfter
	}
	if n.lookupDone != nil || time.Since(n.ended) >= pause {
		done := n.lookUp()
		enough := time.NewTimer(oldDelay - time.Since(n.began))
		n.mu.Unlock()
		select {
		case <-done:
		case <-enough.C:
		case <-ctx.Done():
		}
		enough.Stop()
		n.mu.Lock()
	}
	for _, address := range n.usable() {
		if !slices.Contains(tried, address) {
			others = append(others, address)
		}
	}
	return others
}

// waitLimit returns a channel that fires when a dial has waited long enough for the current lookup. If there are
// no old addresses, it never fires. The caller holds mu.
func (n *Name) waitLimit() <-chan time.Time {
	if len(n.known) == 0 {
		return nil
	}
	delay := recentDelay
	if time.Since(n.until) > maxAge {
		delay = oldDelay
	}
	return time.After(delay - time.Since(n.began))
}

// lookUp starts a lookup unless one is in progress. The caller holds mu. The lookup doesn't use a request's
// context, because a client that leaves must not cancel it for the others.
func (n *Name) lookUp() (done <-chan struct{}) {
	if n.lookupDone == nil {
		n.lookupDone, n.began = make(chan struct{}), time.Now()
		n.running.Go(n.runLookup)
	}
	return n.lookupDone
}

func (n *Name) runLookup() {
	ctx, cancel := context.WithTimeout(n.ctx, lookupBound)
	defer cancel()
	found, err := n.resolve(ctx, n.Host)
	if err == nil && len(found.addresses) == 0 {
		err = &net.DNSError{Err: "no address", Name: n.Host, IsNotFound: true}
	}
	if n.store(found, err) {
		n.Drain(isOneOf(found.addresses))
	}
}

// store stores the result of a lookup and reports whether the host's addresses have
// changed. If two lookups in a row find that the host has no address, the old addresses
// are dropped: they may be used only after failed lookups (RFC 8767 §4).
func (n *Name) store(found result, err error) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.lookupDone)
	n.lookupDone, n.ended = nil, time.Now()
	if n.closed {
		return false
	}
	age := minAge
	absent := isNotFound(err)
	switch {
	case err == nil:
		age = min(max(cmp.Or(found.ttl, maxAge), minAge), maxAge)
		changed = n.setAddresses(found.addresses)
		n.container = found.fromDocker && !strings.Contains(n.Host, ".")
		n.confirmed = n.began
		maps.DeleteFunc(n.vacated, func(address netip.Addr, _ time.Time) bool { return !slices.Contains(n.known, address) })
	case absent && n.absent:
		changed = n.setAddresses(nil)
	}
	n.absent = absent
	n.report(err)
	n.until = time.Now().Add(age)
	if shortage.Is(err) { // no server was asked, so the next dial may try again
		n.until = time.Now().Add(-time.Nanosecond)
	}
	if n.timer != nil {
		n.timer.Stop()
	}
	n.timer = time.AfterFunc(age, n.renewIfConnected)
	return changed
}

func (n *Name) setAddresses(addresses []netip.Addr) (changed bool) {
	before := n.known
	n.known = addresses
	same := len(before) == len(addresses)
	for _, address := range addresses {
		same = same && slices.Contains(before, address)
	}
	if same || before == nil {
		return false
	}
	if len(addresses) == 0 {
		n.Logger.Warn("hostname no longer has an address", "host", n.Host, "from", before)
	} else {
		n.Logger.Info("hostname has new addresses", "host", n.Host, "from", before, "to", addresses)
	}
	maps.DeleteFunc(n.avoid, func(address netip.Addr, _ time.Time) bool { return !slices.Contains(addresses, address) })
	return true
}

// report logs the first failed lookup, and the first successful one after failures.
func (n *Name) report(err error) {
	failed := n.err != nil
	n.err = err
	switch {
	case err != nil && !failed && len(n.known) == 0:
		n.Logger.Warn("hostname lookup failed", "host", n.Host, "err", err)
	case err != nil && !failed:
		n.Logger.Warn("hostname lookup failed: using the last good result", "host", n.Host, "err", err, "addresses", n.known)
	case err == nil && failed:
		n.Logger.Info("hostname lookup works again", "host", n.Host, "addresses", n.known)
	}
}

// isNotFound reports whether err means that the host has no address. For a failed lookup it returns false.
func isNotFound(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns) && dns.IsNotFound
}

func (n *Name) renewIfConnected() {
	if n.Drain(func(net.Addr) bool { return true }) == 0 {
		return // the next dial starts it
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.lookUp()
	}
}

// isOneOf returns a function that reports whether a remote address is one of addresses.
func isOneOf(addresses []netip.Addr) func(net.Addr) bool {
	return func(end net.Addr) bool {
		port, err := netip.ParseAddrPort(end.String())
		return err != nil || slices.Contains(addresses, port.Addr().Unmap())
	}
}
