//go:build !portable

package http3

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

func TestRawCallsEchoPackets(t *testing.T) {
	for _, c := range []struct{ listen, client string }{{"127.0.0.1:0", "127.0.0.1"}, {":0", "127.0.0.1"}, {"[::1]:0", "::1"}} {
		t.Run(c.listen, func(t *testing.T) {
			socket, err := net.ListenPacket("udp", c.listen)
			if err != nil {
				t.Skip(err)
			}
			defer socket.Close()
			client, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: net.ParseIP(c.client), Port: socket.LocalAddr().(*net.UDPAddr).Port})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			client.SetDeadline(time.Now().Add(time.Minute))
			echo(t, withRawCalls(socket).(*rawUDP), client)
		})
	}
}

func echo(t *testing.T, server *rawUDP, client *net.UDPConn) {
	messages := []ipv4.Message{{Buffers: [][]byte{make([]byte, 100)}}, {Buffers: [][]byte{make([]byte, 100)}}}
	sent := []string{"one", "the second", "third"}
	for _, text := range sent {
		client.Write([]byte(text))
	}
	for len(sent) > 0 {
		n, err := server.ReadBatch(messages, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range messages[:n] {
			if m.Addr.String() != client.LocalAddr().String() {
				t.Fatalf("the sender is %s, want %s", m.Addr, client.LocalAddr())
			}
			if _, _, err := server.WriteMsgUDP(m.Buffers[0][:m.N], nil, m.Addr.(*net.UDPAddr)); err != nil {
				t.Fatal(err)
			}
			answer := make([]byte, 100)
			if size, err := client.Read(answer); string(answer[:size]) != sent[0] {
				t.Fatalf("got %q, %v; want %q", answer[:size], err, sent[0])
			}
			sent = sent[1:]
		}
	}
	// quic-go finds the path's MTU by this error, and stops reading by a deadline.
	_, _, err := server.WriteMsgUDP(make([]byte, 1<<17), nil, client.LocalAddr().(*net.UDPAddr))
	if failed, is := errors.AsType[*os.SyscallError](err); !is || failed.Err != unix.EMSGSIZE {
		t.Errorf("a packet that is too large: %v", err)
	}
	server.SetReadDeadline(time.Now())
	if _, err := server.ReadBatch(messages, 0); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
}
