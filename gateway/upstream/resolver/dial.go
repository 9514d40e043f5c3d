package resolver

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"grapevine/gateway/overload/shortage"
)

// attemptDelay is how long to wait for one address before the next one is tried in parallel (RFC 8305 §5).
const attemptDelay = 250 * time.Millisecond

// Dial connects to one of the host's addresses, in round-robin order. If an address refuses or does not respond,
// the others are tried too, and that address is tried last for a while.
func (n *Name) Dial(ctx context.Context) (net.Conn, error) {
	addresses, err := n.addresses(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := n.dialAny(ctx, addresses)
	if err == nil {
		return conn, nil
	}
	if shortage.Is(err) {
		return nil, err
	}
	if others := n.renew(ctx, addresses); len(others) > 0 {
		return n.dialAny(ctx, others)
	}
	return nil, err
}

func (n *Name) dialAny(ctx context.Context, addresses []netip.Addr) (net.Conn, error) {
	if len(addresses) == 0 {
		return nil, n.unconfirmed()
	}
	if len(addresses) == 1 {
		return n.dialOne(ctx, addresses[0])
	}
	return n.race(ctx, n.dialOrder(addresses))
}

type attempt struct {
	index int // of the address
	conn  net.Conn
	err   error
}

// race dials the addresses in order. It starts the next attempt as soon as one fails, or after attemptDelay. The
// first connection wins. All attempts have ended when race returns.
func (n *Name) race(ctx context.Context, addresses []netip.Addr) (net.Conn, error) {
	attempts, cancel := context.WithCancel(ctx)
	defer cancel()
	next := time.NewTimer(attemptDelay)
	defer next.Stop()
	ends := make(chan attempt)
	begun, ended := 0, 0
	begin := func() {
		if begun == len(addresses) {
			return
		}
		index := begun
		begun++
		next.Reset(attemptDelay)
		go func() {
			conn, err := n.dialOne(attempts, addresses[index])
			ends <- attempt{index, conn, err}
		}()
	}
	var first error
	for begin(); ended < begun; {
		select {
		case <-next.C:
			begin()
		case end := <-ends:
			ended++
			if end.err == nil {
				cancel()
				discard(ends, begun-ended)
				n.recordResult(addresses, end.index)
				return end.conn, nil
			}
			if shortage.Is(end.err) { // this address may work
				first = end.err
				continue
			}
			if first == nil {
				first = end.err
			}
			if ctx.Err() == nil {
				n.failed(addresses[end.index])
				begin()
			}
		}
	}
	return nil, first
}

// discard waits for the attempts that are still running, and closes their connections.
func discard(ends <-chan attempt, count int) {
	for range count {
		if end := <-ends; end.err == nil {
			end.conn.Close()
		}
	}
}

// recordResult records that the address at index accepted the connection, and that the ones before it failed or
// were too slow.
func (n *Name) recordResult(addresses []netip.Addr, index int) {
	for _, silent := range addresses[:index] {
		n.failed(silent)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.avoid, addresses[index])
}

func (n *Name) failed(address netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.avoid[address] = time.Now().Add(avoidFor)
}

// dialOrder returns the addresses in the order in which to try them. The resolver sorts them by RFC 6724, so the
// family of the first address is preferred. The addresses of that family are rotated. The addresses of the other
// family follow, in case no preferred address responds.
func (n *Name) dialOrder(addresses []netip.Addr) []netip.Addr {
	order := slices.Clone(addresses)
	preferred := order[0].Is4()
	slices.SortStableFunc(order, func(a, b netip.Addr) int { return rank(a.Is4() != preferred) - rank(b.Is4() != preferred) })
	count := len(order)
	if i := slices.IndexFunc(order, func(a netip.Addr) bool { return a.Is4() != preferred }); i >= 0 {
		count = i
	}
	turn := int(n.turn.Add(1)-1) % count
	order = slices.Concat(order[turn:count], order[:turn], order[count:])
	now := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.avoid) > 0 {
		slices.SortStableFunc(order, func(a, b netip.Addr) int { return rank(now.Before(n.avoid[a])) - rank(now.Before(n.avoid[b])) })
	}
	return order
}

// rank returns a sort key that sorts elements after the others if last is true.
func rank(last bool) int {
	if last {
		return 1
	}
	return 0
}
