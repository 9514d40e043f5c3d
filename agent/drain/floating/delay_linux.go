//go:build !portable

package floating

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Delay makes new TCP connections to the addresses wait until end is called. The kernel drops their SYN packets, so clients send
// them again a second later, and then reach the address's new host. Call end after an error too.
//
// That needs no firewall rule. For each listener on all addresses, such as :80, Delay opens a second one on the floating address
// alone, and fills its accept queue. The kernel prefers the more specific listener, and drops SYNs while its queue is full.
func Delay(listeners []*os.File, addresses []netip.Addr) (end func(), err error) {
	var d delay
	var errs []error
	for _, file := range listeners {
		raw, _ := file.SyscallConn()                                                           // it fails only for nil
		_ = raw.Control(func(fd uintptr) { errs = append(errs, d.cover(int(fd), addresses)) }) // the caller keeps the file open
	}
	return d.end, errors.Join(errs...)
}

// delay has the sockets that Delay has opened.
type delay struct{ sockets []int }

func (d *delay) end() {
	for _, fd := range d.sockets {
		unix.Close(fd)
	}
}

// cover delays the connections to one listener.
func (d *delay) cover(listener int, addresses []netip.Addr) error {
	bound := tcpAddress(listener)
	// SO_REUSEPORT is needed only while the second listener is being bound. If it stayed, any process of this user could take clients.
	_ = unix.SetsockoptInt(listener, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) // otherwise block fails
	defer unix.SetsockoptInt(listener, unix.SOL_SOCKET, unix.SO_REUSEPORT, 0)
	for _, ip := range addresses {
		var err error
		at := netip.AddrPortFrom(ip, bound.Port())
		if bound.Addr() == ip {
			err = errors.New("the listener has only this address; let it listen on all addresses")
		} else if bound.Addr().IsUnspecified() {
			err = d.block(at)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
	}
	return nil
}

// tcpAddress returns the zero value for a socket that is not a TCP socket.
func tcpAddress(fd int) netip.AddrPort {
	if kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); kind != unix.SOCK_STREAM {
		return netip.AddrPort{}
	}
	switch name, _ := unix.Getsockname(fd); name := name.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(name.Addr), uint16(name.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(name.Addr).Unmap(), uint16(name.Port))
	}
	return netip.AddrPort{}
}

// family has the constants that differ between IPv4 and IPv6.
type family struct{ id, level, ttl, minTTL int }

var (
	ipv4 = family{unix.AF_INET, unix.IPPROTO_IP, unix.IP_TTL, unix.IP_MINTTL}
	ipv6 = family{unix.AF_INET6, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, unix.IPV6_MINHOPCOUNT}
)

const maxTTL = 255

// block opens a listener at an address with room for one waiting connection, and fills that room with a connection of its own.
func (d *delay) block(at netip.AddrPort) error {
	var name unix.Sockaddr = &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}
	family := ipv6
	if at.Addr().Is4() {
		name, family = &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}, ipv4
	}
	listener, err := d.open(family.id)
	if err != nil {
		return err
	}
	filler, err := d.open(family.id)
	if err != nil {
		return err
	}
	// A client that got into the queue before the filler would be reset later. So the listener accepts only packets with the highest
	// TTL, which hardly any client's packets have.
	_ = unix.SetsockoptInt(listener, family.level, family.minTTL, maxTTL)
	_ = unix.SetsockoptInt(filler, family.level, family.ttl, maxTTL)
	_ = unix.SetsockoptInt(listener, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) // otherwise Bind fails
	if err := unix.Bind(listener, name); err != nil {
		return os.NewSyscallError("bind", err)
	}
	if err := unix.Listen(listener, 0); err != nil {
		return os.NewSyscallError("listen", err)
	}
	if err := unix.Connect(filler, name); err != unix.EINPROGRESS {
		return os.NewSyscallError("connect", err)
	}
	return nil
}

func (d *delay) open(family int) (fd int, err error) {
	fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	d.sockets = append(d.sockets, fd)
	return fd, os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
}
