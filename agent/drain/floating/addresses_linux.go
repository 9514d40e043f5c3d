//go:build !portable

package floating

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/xslices"
)

// Addresses returns the host's addresses that a program such as keepalived may have added. The kernel doesn't record who has
// added an address, so the result may include a fixed alias.
func Addresses() (floating []netip.Addr, err error) {
	table, err := syscall.NetlinkRIB(unix.RTM_GETADDR, unix.AF_UNSPEC)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return nil, err
	}
	hasIPv4 := map[uint32]bool{} // by interface; the kernel lists the oldest address first
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWADDR {
			continue
		}
		info := (*unix.IfAddrmsg)(unsafe.Pointer(&m.Data[0]))
		if ip := addressOf(&m); mayFloat(info, ip, hasIPv4[info.Index]) && isEthernet(info.Index) {
			floating = append(floating, ip)
		}
		hasIPv4[info.Index] = hasIPv4[info.Index] || info.Family == unix.AF_INET
	}
	return floating, nil
}

// addressOf returns the IP address in a netlink message of the type RTM_NEWADDR. It returns the zero value for an address with a
// peer, which belongs to a link between two fixed hosts.
func addressOf(m *syscall.NetlinkMessage) netip.Addr {
	var ip, local netip.Addr
	attributes, _ := syscall.ParseNetlinkRouteAttr(m) // it fails only for other types of messages
	for _, a := range attributes {
		switch a.Attr.Type {
		case unix.IFA_ADDRESS: // the peer's, if there is one
			ip, _ = netip.AddrFromSlice(a.Value)
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(a.Value)
		}
	}
	if local.IsValid() && local != ip {
		return netip.Addr{}
	}
	return ip
}

// mayFloat reports whether an address looks like one that keepalived has added. It must be permanent, unlike those from DHCP and
// SLAAC. It must also be a /32 or /128, or an IPv4 address that is not the first of its interface (followsIPv4), or an IPv6
// address without duplicate address detection.
func mayFloat(info *unix.IfAddrmsg, ip netip.Addr, followsIPv4 bool) bool {
	switch {
	case !ip.IsGlobalUnicast() || info.Flags&unix.IFA_F_PERMANENT == 0:
		return false
	case int(info.Prefixlen) == ip.BitLen():
		return true
	case ip.Is4():
		return followsIPv4
	}
	return info.Flags&unix.IFA_F_NODAD != 0
}

// isEthernet reports whether an interface is up and can broadcast. An address moves by a broadcast, so it can't float on other
// interfaces.
func isEthernet(index uint32) bool {
	const wanted = net.FlagUp | net.FlagBroadcast
	link, err := net.InterfaceByIndex(int(index))
	return err == nil && link.Flags&wanted == wanted
}

// AwaitRemoval waits until the host has lost all of the addresses, or ctx is done. It returns those that it has lost. The
// addresses must come from Addresses.
func AwaitRemoval(ctx context.Context, addresses []netip.Addr) (removed []netip.Addr) {
	changes := subscribe()
	defer changes.Close()
	defer context.AfterFunc(ctx, func() { changes.Close() })()
	for {
		if present, err := Addresses(); err == nil {
			removed = xslices.Without(addresses, func(ip netip.Addr) bool { return slices.Contains(present, ip) })
		}
		if len(removed) == len(addresses) || ctx.Err() != nil {
			return removed
		}
		if _, err := changes.Read(make([]byte, 1)); err != nil { // only the arrival of a message matters
			<-ctx.Done()
		}
	}
}

// subscribe returns a netlink socket that gets a message whenever an address changes. After an error it returns nil, whose
// methods return errors.
func subscribe() *os.File {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil
	}
	// Without messages, the caller still looks at the end of its wait.
	_ = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR})
	return os.NewFile(uintptr(fd), "netlink")
}
