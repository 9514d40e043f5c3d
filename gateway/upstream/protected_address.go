package upstream

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/netutil"
)

// protected is an address that the gateway must not connect to. The zero value allows all addresses.
type protected struct {
	address atomic.Pointer[netip.AddrPort]
}

var errProtected = errors.New("this address is not for backends, because it gives access to the agent")

// dialer returns a dialer that refuses the protected address.
func (p *protected) dialer() *net.Dialer {
	return &net.Dialer{KeepAlive: 15 * time.Second, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if own := p.address.Load(); err == nil && own != nil && netutil.Reaches(to, *own) {
			return errProtected
		}
		return nil
	}}
}

var errLocal = errors.New("the cluster has refuseLocal, and this is a loopback or link-local address")

// withoutLocal returns a dialer that also refuses the addresses of refuseLocal. It checks them after names are resolved.
func withoutLocal(d *net.Dialer) *net.Dialer {
	stricter := *d
	stricter.Control = func(network, address string, conn syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if ip := to.Addr().Unmap(); err != nil || ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.WithZone("").IsUnspecified() {
			return errLocal
		}
		return d.Control(network, address, conn)
	}
	return &stricter
}

// Protect refuses all further connections to an address of this host.
func (r *Registry) Protect(address netip.AddrPort) { r.protected.address.Store(&address) }

// DialContext connects to any address but the protected one.
func (r *Registry) DialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = r.Reserve.Retry(ctx, func() error {
		conn, err = r.plain.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}
