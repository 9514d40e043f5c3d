//go:build !linux || portable

package http3

import "net"

func withRawCalls(conn net.PacketConn) net.PacketConn { return conn }
