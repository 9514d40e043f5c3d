package resolver

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"grapevine/gateway/overload/shortage"
)

// System looks up names as configured on the host: with its hosts file and its DNS servers.
type System struct{}

// Lookup uses Go's own resolver, because its connections can be intercepted: the TTL is in the DNS responses,
// and no system interface provides it.
func (System) Lookup(ctx context.Context, host string) ([]netip.Addr, time.Duration, error) {
	found, err := resolveWithSystem(ctx, host)
	return found.addresses, found.ttl, err
}

// result is what a lookup has found.
type result struct {
	addresses  []netip.Addr
	ttl        time.Duration
	fromDocker bool // Docker's DNS server has answered
}

type resolveFunc func(ctx context.Context, host string) (result, error)

// resolveWith returns the lookup of a resolver. Only System tells which server has answered.
func resolveWith(r Resolver) resolveFunc {
	switch r.(type) {
	case System, *System:
		return resolveWithSystem
	}
	return func(ctx context.Context, host string) (result, error) {
		addresses, ttl, err := r.Lookup(ctx, host)
		return result{addresses: addresses, ttl: ttl}, err
	}
}

func resolveWithSystem(ctx context.Context, host string) (result, error) {
	if err := shortage.Check(); err != nil { // the resolver would silently do without its configuration files
		return result{}, fmt.Errorf("lookup %s: %w", host, err)
	}
	return lookUp(ctx, host, (&net.Dialer{}).DialContext)
}

// lookUp is Lookup with the function that connects to the DNS servers.
func lookUp(ctx context.Context, host string, dial dialFunc) (result, error) {
	heard := ttlRecorder{dialServer: dial}
	resolver := &net.Resolver{PreferGo: true, Dial: heard.dial}
	addresses, err := resolver.LookupNetIP(ctx, "ip", host)
	if isNotFound(err) {
		// If the host has no address of one family, and the query for the other family fails, the resolver
		// reports only that the host was not found. StrictErrors makes it report the failure. It is not set for
		// the first lookup, which would otherwise fail if a server mishandles AAAA queries.
		resolver.StrictErrors = true
		addresses, err = resolver.LookupNetIP(ctx, "ip", host)
	}
	if short := heard.shortage.Load(); short != nil { // also after a success, which may lack one family
		return result{}, fmt.Errorf("lookup %s: %w", host, *short)
	}
	for i := range addresses {
		addresses[i] = addresses[i].Unmap()
	}
	return result{addresses, heard.ttl(), heard.fromDocker.Load()}, err
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// ttlRecorder records the lowest TTL in the intercepted responses.
type ttlRecorder struct {
	dialServer dialFunc
	shortage   atomic.Pointer[error] // of a dial; the resolver keeps only its text
	// fromDocker is set if Docker's server has sent records, or was asked over TCP.
	fromDocker atomic.Bool

	// mu guards the fields below, because A and AAAA records are queried concurrently.
	mu      sync.Mutex
	seconds uint32
	any     bool
}

func (l *ttlRecorder) ttl() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.any {
		return 0
	}
	return max(time.Duration(l.seconds)*time.Second, 1) // 0 would mean unknown
}

// dial returns a connection that intercepts responses over UDP. A response that is too large for UDP comes over
// TCP, and its TTL is unknown.
func (l *ttlRecorder) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := l.dialServer(ctx, network, address)
	if shortage.Is(err) {
		l.shortage.Store(&err)
	}
	if udp, is := conn.(*net.UDPConn); is && err == nil && strings.HasPrefix(network, "udp") {
		return &recordingConn{udp, l}, nil
	}
	if err == nil {
		l.recordServer(conn)
	}
	return conn, err
}

func (l *ttlRecorder) recordServer(conn net.Conn) {
	if server, _ := netip.ParseAddrPort(conn.RemoteAddr().String()); server.Addr() == dockerResolver {
		l.fromDocker.Store(true)
	}
}

type recordingConn struct {
	*net.UDPConn
	lowest *ttlRecorder
}

// Read reads one message and records its TTLs.
func (c *recordingConn) Read(p []byte) (int, error) {
	n, err := c.UDPConn.Read(p)
	if err == nil && c.lowest.record(p[:n]) {
		c.lowest.recordServer(c)
	}
	return n, err
}

// record records the TTLs of a message's answers. The message is not validated here. So a forged response can
// change how long the right one is used, between minAge and maxAge.
func (l *ttlRecorder) record(message []byte) (hasAnswers bool) {
	var p dnsmessage.Parser
	if _, err := p.Start(message); err != nil || p.SkipAllQuestions() != nil {
		return false
	}
	for {
		head, err := p.AnswerHeader()
		if err != nil || p.SkipAnswer() != nil {
			return hasAnswers
		}
		hasAnswers = true
		l.mu.Lock()
		if !l.any || head.TTL < l.seconds {
			l.seconds, l.any = head.TTL, true
		}
		l.mu.Unlock()
	}
}
