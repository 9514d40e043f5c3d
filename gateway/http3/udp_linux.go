//go:build !portable

package http3

import (
	"encoding/binary"
	"net"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// maxBatch is the number of packets that quic-go asks for.
const maxBatch = 8

// rawUDP replaces the two methods with which quic-go reads and writes. Its system calls never block, so they don't notify the
// scheduler. Under a light load, that would wake the runtime's monitor thread for each packet.
type rawUDP struct {
	*net.UDPConn
	raw    syscall.RawConn
	isIPv6 bool // the socket's family; it may serve IPv4 too

	// Only ReadBatch uses these.
	headers [maxBatch]batchHeader
	buffers [maxBatch]unix.Iovec
	senders [maxBatch]sockaddr
}

// batchHeader is struct mmsghdr of recvmmsg(2).
type batchHeader struct {
	unix.Msghdr
	received uint32
}

// withRawCalls returns other connections than UDP sockets unchanged.
func withRawCalls(conn net.PacketConn) net.PacketConn {
	udp, isUDP := conn.(*net.UDPConn)
	if !isUDP {
		return conn
	}
	raw, err := udp.SyscallConn()
	if err != nil {
		return conn
	}
	return &rawUDP{UDPConn: udp, raw: raw, isIPv6: len(udp.LocalAddr().(*net.UDPAddr).IP) == net.IPv6len}
}

// ReadBatch works like ipv4.PacketConn.ReadBatch, for messages with one buffer. Only one goroutine may call it.
//
//unused:keep quic-go calls it through an unexported interface
func (c *rawUDP) ReadBatch(messages []ipv4.Message, flags int) (int, error) {
	messages = messages[:min(len(messages), maxBatch)]
	for i, m := range messages {
		c.headers[i].Msghdr = newHeader(&c.senders[i], &c.buffers[i], m.Buffers[0], m.OOB)
	}
	var n uintptr
	var errno syscall.Errno
	err := c.raw.Read(func(fd uintptr) bool {
		for errno = unix.EINTR; errno == unix.EINTR; {
			n, _, errno = syscall.RawSyscall6(unix.SYS_RECVMMSG, fd, uintptr(unsafe.Pointer(&c.headers)), uintptr(len(messages)), uintptr(flags|unix.MSG_DONTWAIT), 0, 0)
		}
		return errno != unix.EAGAIN
	})
	if err != nil {
		return 0, err
	}
	if errno != 0 {
		return 0, &net.OpError{Op: "read", Net: "udp", Err: os.NewSyscallError("recvmmsg", errno)}
	}
	for i, h := range c.headers[:n] {
		m := &messages[i]
		m.N, m.NN = int(h.received), int(h.Controllen)
		m.Flags = int(h.Flags)
		m.Addr = c.senders[i].decode(c.isIPv6)
	}
	return int(n), nil
}

// WriteMsgUDP works like net.UDPConn.WriteMsgUDP. quic-go looks for an os.SyscallError in its errors.
func (c *rawUDP) WriteMsgUDP(p, control []byte, to *net.UDPAddr) (n, controlSent int, err error) {
	if to.Zone != "" {
		return c.UDPConn.WriteMsgUDP(p, control, to)
	}
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		var buffer unix.Iovec
		address := encodeSockaddr(to, c.isIPv6)
		header := newHeader(&address, &buffer, p, control)
		for errno = unix.EINTR; errno == unix.EINTR; {
			_, _, errno = syscall.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&header)), unix.MSG_DONTWAIT)
		}
		return errno != unix.EAGAIN
	})
	if err != nil {
		return 0, 0, err
	}
	if errno != 0 {
		return 0, 0, &net.OpError{Op: "write", Net: "udp", Addr: to, Err: os.NewSyscallError("sendmsg", errno)}
	}
	return len(p), len(control), nil
}

// newHeader also makes buffer point to p.
func newHeader(address *sockaddr, buffer *unix.Iovec, p, control []byte) unix.Msghdr {
	buffer.Base = unsafe.SliceData(p)
	buffer.SetLen(len(p))
	h := unix.Msghdr{Name: &address[0], Namelen: uint32(len(address)), Iov: buffer, Iovlen: 1, Control: unsafe.SliceData(control)}
	h.SetControllen(len(control))
	return h
}

// sockaddr is a struct sockaddr_in of ip(7), or sockaddr_in6 of ipv6(7). The constants are the offsets of their fields.
type sockaddr [unix.SizeofSockaddrInet6]byte

const (
	portAt  = 2
	ipv4At  = 4
	ipv6At  = 8
	scopeAt = 24
)

func encodeSockaddr(from *net.UDPAddr, isIPv6 bool) (a sockaddr) {
	binary.BigEndian.PutUint16(a[portAt:], uint16(from.Port))
	if isIPv6 {
		binary.NativeEndian.PutUint16(a[:], unix.AF_INET6)
		copy(a[ipv6At:], from.IP.To16())
	} else {
		binary.NativeEndian.PutUint16(a[:], unix.AF_INET)
		copy(a[ipv4At:], from.IP.To4())
	}
	return a
}

// decode returns a zone as the number of its interface.
func (a sockaddr) decode(isIPv6 bool) *net.UDPAddr {
	decoded := &net.UDPAddr{IP: a[ipv4At:ipv6At], Port: int(binary.BigEndian.Uint16(a[portAt:]))}
	if !isIPv6 {
		return decoded
	}
	decoded.IP = a[ipv6At:scopeAt]
	if scope := binary.NativeEndian.Uint32(a[scopeAt:]); scope != 0 {
		decoded.Zone = strconv.Itoa(int(scope))
	}
	return decoded
}
