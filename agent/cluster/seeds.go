package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"grapevine/internal/base/netutil"
)

var errOwnAddress = errors.New("this is the node's own address")

// loopbackRemedy is appended to the error of a join if all seeds, the addresses to join at, lead to this host.
const loopbackRemedy = "no seed leads to another host. If the node to join runs on one, restart that node with --gossip 0.0.0.0:7946, " +
	"run agent token join there again, and start this node with the new token. Addresses in --join must include that host"

// seedDialer returns the function with which a join connects. It refuses this node's own port, on which nothing responds before
// the node is a member. The function is not safe for concurrent use.
func (n *Node) seedDialer(seeds []string) func(context.Context, string) (net.Conn, error) {
	endsHere := map[string]bool{}
	leadsElsewhere := func(seed string) bool { return !endsHere[seed] }
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := n.o.Port.Dial(ctx, address)
		if err == nil && !leadsTo(conn, n.o.Port.Listener) {
			endsHere[address] = false
			return conn, nil
		}
		if err == nil {
			conn.Close()
			err = errOwnAddress
		}
		endsHere[address] = err == errOwnAddress || netutil.IsLoopback(address)
		if slices.ContainsFunc(seeds, leadsElsewhere) {
			return nil, err
		}
		return nil, fmt.Errorf("%w; %s", err, loopbackRemedy)
	}
}

// leadsTo reports whether an outgoing connection has arrived at a listener of this host.
func leadsTo(conn net.Conn, listener net.Listener) bool {
	// An address of another kind gives the zero value, which equals no listener's.
	from, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	to, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	own, _ := netip.ParseAddrPort(listener.Addr().String())
	if own.Addr().IsUnspecified() && from.Addr() == to.Addr() {
		return to.Port() == own.Port()
	}
	return netutil.Reaches(to, own)
}
