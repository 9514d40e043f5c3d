package resolver

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"grapevine/internal/base/netutil"
	"grapevine/internal/base/xslices"
)

// Docker gives a stopped container's address to the next one, and lookups of its name then fail as they do with a broken
// resolver. See docs/design/backends.md#addresses-with-a-new-owner.

const (
	// containerAge is how long new connections use the result for a container's name.
	containerAge = 2 * time.Second
	// confirmAfter replaces renewAfter while a container's name is found, so that a restart is noticed soon.
	confirmAfter = 100 * time.Millisecond
)

// dockerResolver is the address of Docker's embedded DNS server in every container.
var dockerResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// usable returns the known addresses that may be dialed. One that has stopped accepting connections needs a later and
// recent lookup: a stopping container closes its port before it loses its name. The caller holds mu.
func (n *Name) usable() []netip.Addr {
	if !n.container || len(n.vacated) == 0 {
		return n.known
	}
	recent := n.err == nil && time.Since(n.ended) <= containerAge
	return xslices.Without(n.known, func(address netip.Addr) bool {
		since, vacated := n.vacated[address]
		return vacated && (!recent || n.confirmed.Before(since))
	})
}

// dialOne connects to an address. For a container, it records whether the address accepts connections.
func (n *Name) dialOne(ctx context.Context, address netip.Addr) (net.Conn, error) {
	began := time.Now()
	conn, err := n.dial(ctx, "tcp", net.JoinHostPort(address.String(), n.Port))
	n.mu.Lock()
	defer n.mu.Unlock()
	since, vacated := n.vacated[address]
	switch {
	case !n.container:
	case err == nil && vacated && n.err != nil && !n.closed: // a repeated SYN may have reached the next owner
		conn.Close()
		return nil, n.unconfirmed()
	case err == nil:
		delete(n.vacated, address)
	case netutil.IsVacant(err, time.Since(began) >= attemptDelay) && began.After(since):
		n.vacated[address] = began
	}
	return conn, err
}

func (n *Name) unconfirmed() error {
	return fmt.Errorf("%s has stopped accepting connections, and no lookup has confirmed its address since", n.Host)
}

// confirmClosed replaces renew for a container's name that is closed. A health check that clusters share can outlive
// the name's owner, and would otherwise never connect again.
func (n *Name) confirmClosed(ctx context.Context, tried []netip.Addr) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, oldDelay)
	defer cancel()
	found, err := n.resolve(ctx, n.Host)
	if err != nil {
		return nil
	}
	return xslices.Without(found.addresses, func(address netip.Addr) bool { return slices.Contains(tried, address) })
}
