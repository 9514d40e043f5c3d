//go:build !portable

package sockdiag

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	noCookie = 1<<64 - 1 // INET_DIAG_NOCOOKIE
	withInfo = 1 << 1    // the extension INET_DIAG_INFO
	infoType = 2         // the attribute with which the kernel answers that
	// maxDatagram is the most that the kernel puts into one part of a response.
	maxDatagram = 32 << 10

	openStates   = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT
	closedStates = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_CLOSING | 1<<unix.BPF_TCP_LAST_ACK
)

// socketID is inet_diag_sockid. Ports and addresses are in network byte order.
type socketID struct {
	Port, PeerPort       [2]byte
	Address, PeerAddress [16]byte
	Interface            uint32
	Cookie               uint64
}

// request is a netlink message with an inet_diag_req_v2.
type request struct {
	Header                          unix.NlMsghdr
	Family, Protocol, Extensions, _ uint8
	States                          uint32
	ID                              socketID
}

// response is inet_diag_msg.
type response struct {
	Family, State         uint8
	_                     [2]byte // timer and retransmissions
	ID                    socketID
	_                     [8]byte // expiry and the receive queue
	SendQueue, UID, Inode uint32
}

// Find returns the socket that is connected from one address to another. Without such a connection, it may return a listener
// at the first address.
func Find(from, to netip.AddrPort) (Socket, error) {
	r := request{Family: unix.AF_INET6, ID: socketID{Cookie: noCookie}}
	if from.Addr().Unmap().Is4() {
		r.Family = unix.AF_INET
	}
	copy(r.ID.Address[:], from.Addr().Unmap().AsSlice())
	copy(r.ID.PeerAddress[:], to.Addr().Unmap().AsSlice())
	binary.BigEndian.PutUint16(r.ID.Port[:], from.Port())
	binary.BigEndian.PutUint16(r.ID.PeerPort[:], to.Port())
	found, err := ask(r, nil)
	if err != nil {
		return Socket{}, err
	}
	return found[0], nil
}

// Connected returns the sockets that can still have data for their peers, and for which keep returns true.
func Connected(keep func(Socket) bool) ([]Socket, error) {
	r := request{Extensions: withInfo, States: openStates | closedStates}
	r.Header.Flags = unix.NLM_F_DUMP
	r.Family = unix.AF_INET
	ipv4, err4 := ask(r, keep)
	r.Family = unix.AF_INET6
	ipv6, err6 := ask(r, keep)
	return append(ipv4, ipv6...), errors.Join(err4, err6)
}

// ask sends a request, and returns the sockets in the response. That is exactly one, unless the request is for a dump, which keep filters.
func ask(r request, keep func(Socket) bool) (sockets []Socket, err error) {
	isDump := r.Header.Flags == unix.NLM_F_DUMP
	r.Header = unix.NlMsghdr{Len: uint32(binary.Size(r)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: r.Header.Flags | unix.NLM_F_REQUEST}
	r.Protocol = unix.IPPROTO_TCP
	message, _ := binary.Append(nil, binary.NativeEndian, r) // all fields have a fixed size

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, message); err != nil {
		return nil, os.NewSyscallError("write", err)
	}
	buffer := make([]byte, maxDatagram)
	for {
		n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT) // the kernel has queued this part during the previous call
		if err != nil {
			return nil, os.NewSyscallError("recvfrom", err)
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			if m.Header.Type != unix.SOCK_DIAG_BY_FAMILY { // an error or the end of a dump; both have a negated errno
				if errno := -int32(binary.NativeEndian.Uint32(m.Data)); errno != 0 || !isDump {
					return nil, os.NewSyscallError("sock_diag", syscall.Errno(errno))
				}
				return sockets, nil
			}
			s, err := decode(m.Data)
			if err != nil {
				return nil, err
			}
			if !isDump {
				return []Socket{s}, nil
			}
			if keep(s) {
				sockets = append(sockets, s)
			}
		}
	}
}

// decode reads an inet_diag_msg and the attributes that follow it.
func decode(data []byte) (Socket, error) {
	var r response
	n, err := binary.Decode(data, binary.NativeEndian, &r)
	if err != nil {
		return Socket{}, err
	}
	info := infoIn(data[n:])
	s := Socket{
		ID: r.ID.Cookie, Local: r.addrPort(r.ID.Address, r.ID.Port), Peer: r.addrPort(r.ID.PeerAddress, r.ID.PeerPort),
		Listens: r.State == unix.BPF_TCP_LISTEN, IsClosed: closedStates&(uint32(1)<<r.State) != 0,
		UID: int(r.UID), IsOrphan: r.Inode == 0, SendQueue: int(r.SendQueue),
		Acknowledged: info.Bytes_acked, Paused: time.Duration(info.Last_data_sent) * time.Millisecond,
	}
	if info.Retransmits > 0 || info.Probes > 1 { // one probe of a full window may be on its way
		s.Silent = time.Duration(info.Last_ack_recv) * time.Millisecond
	}
	return s, nil
}

func (r *response) addrPort(address [16]byte, port [2]byte) netip.AddrPort {
	ip := netip.AddrFrom16(address).Unmap()
	if r.Family == unix.AF_INET {
		ip = netip.AddrFrom4([4]byte(address[:]))
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port[:]))
}

// infoIn returns the tcp_info in a list of netlink attributes, or the zero value.
func infoIn(attributes []byte) (info unix.TCPInfo) {
	for len(attributes) >= unix.SizeofRtAttr {
		length := min(max(int(binary.NativeEndian.Uint16(attributes)), unix.SizeofRtAttr), len(attributes))
		if binary.NativeEndian.Uint16(attributes[2:]) == infoType {
			// binary.Decode would ignore the struct's padding, and other kernels have more or fewer fields.
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unix.SizeofTCPInfo), attributes[unix.SizeofRtAttr:length])
			break
		}
		aligned := (length + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
		attributes = attributes[min(aligned, len(attributes)):]
	}
	return info
}
