package resolver

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"grapevine/internal/testing/testutil"
)

// answer returns a DNS response with one address for each TTL.
func answer(t testing.TB, ttls ...uint32) []byte {
	name := dnsmessage.MustNewName("svc.example.")
	b := dnsmessage.NewBuilder(nil, dnsmessage.Header{Response: true})
	head := func(ttl uint32) dnsmessage.ResourceHeader {
		return dnsmessage.ResourceHeader{Name: name, Class: dnsmessage.ClassINET, TTL: ttl}
	}
	err := b.StartQuestions()
	if err == nil {
		err = b.Question(dnsmessage.Question{Name: name, Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET})
	}
	if err == nil {
		err = b.StartAnswers()
	}
	for i, ttl := range ttls {
		if err == nil && i == 0 {
			err = b.CNAMEResource(head(ttl), dnsmessage.CNAMEResource{CNAME: name})
		} else if err == nil {
			err = b.AResource(head(ttl), dnsmessage.AResource{A: [4]byte{10, 0, 0, byte(i)}})
		}
	}
	message, finish := b.Finish()
	if err != nil || finish != nil {
		t.Fatal(err, finish)
	}
	return message
}

func TestLowestTTL(t *testing.T) {
	for _, row := range []struct {
		messages [][]byte
		want     time.Duration
	}{
		{nil, 0},
		{[][]byte{answer(t)}, 0},
		{[][]byte{answer(t, 60)}, time.Minute},
		{[][]byte{answer(t, 60, 20, 40)}, 20 * time.Second},
		{[][]byte{answer(t, 60, 20), answer(t, 10), answer(t, 90)}, 10 * time.Second},
		{[][]byte{answer(t, 0)}, 1},
		{[][]byte{[]byte("no message"), answer(t, 60, 20)[:40]}, 0},
	} {
		var l ttlRecorder
		for _, m := range row.messages {
			l.record(m)
		}
		if got := l.ttl(); got != row.want {
			t.Errorf("%d messages: got %v, want %v", len(row.messages), got, row.want)
		}
	}
}

// A connection whose responses are recorded returns them unchanged.
func TestRecordingConn(t *testing.T) {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	l := ttlRecorder{dialServer: (&net.Dialer{}).DialContext}
	conn, err := l.dial(t.Context(), "udp", server.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, packets := conn.(net.PacketConn); !packets { // otherwise the resolver treats it as TCP
		t.Fatal("a connection over UDP is not a PacketConn")
	}
	if _, err := server.WriteTo(answer(t, 7), conn.LocalAddr()); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 512)
	n, err := conn.Read(buffer)
	if err != nil || string(buffer[:n]) != string(answer(t, 7)) || l.ttl() != 7*time.Second {
		t.Errorf("read %d bytes, %v, TTL %v", n, err, l.ttl())
	}
}

// If a host has no IPv6 address, and the query for its IPv4 address fails, the error must not be "not found",
// because the host may still have an IPv4 address.
func TestOneAddressFamilyFails(t *testing.T) {
	for _, row := range []struct {
		code   dnsmessage.RCode // of the answer to the query for an IPv4 address
		absent bool
	}{{dnsmessage.RCodeSuccess, true}, {dnsmessage.RCodeServerFailure, false}} {
		server, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		served := make(chan struct{})
		go func() {
			defer close(served)
			serveNothing(server, row.code)
		}()
		_, err = lookUp(t.Context(), "svc.example.", func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "udp", server.LocalAddr().String())
		})
		server.Close()
		<-served
		if err == nil || isNotFound(err) != row.absent {
			t.Errorf("%s: got %v; want absent %t", row.code, err, row.absent)
		}
	}
}

// serveNothing answers each query with no address. The answers for IPv4 have the given code.
func serveNothing(server net.PacketConn, code dnsmessage.RCode) {
	buffer := make([]byte, 1500)
	for {
		n, client, err := server.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:n]) != nil {
			continue
		}
		m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
		if m.Questions[0].Type == dnsmessage.TypeA {
			m.RCode = code
		}
		if reply, err := m.Pack(); err == nil {
			_, _ = server.WriteTo(reply, client)
		}
	}
}

func FuzzRecordTTL(f *testing.F) {
	f.Add(answer(f, 60, 20))
	f.Add([]byte{0, 1, 0x80, 0, 0, 0, 255, 255})
	f.Fuzz(func(t *testing.T, message []byte) {
		var l ttlRecorder
		l.record(message)
		if l.ttl() < 0 {
			t.Errorf("TTL %v", l.ttl())
		}
	})
}

func TestLookupReportsShortage(t *testing.T) {
	_, err := lookUp(t.Context(), "svc.example", func(context.Context, string, string) (net.Conn, error) { return nil, syscall.EMFILE })
	if !errors.Is(err, syscall.EMFILE) {
		t.Errorf("got %v, want EMFILE", err)
	}
}

// Docker's server counts only if it has sent records, because the next server may be the one that knows the name.
func TestAnswerFromDocker(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	server, err := net.ListenPacket("udp", "127.0.0.11:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	l := ttlRecorder{dialServer: (&net.Dialer{}).DialContext}
	conn, err := l.dial(t.Context(), "udp", server.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	l.recordServer(systemdResolved{})
	for records, message := range [][]byte{answer(t), answer(t, 600)} {
		_, sent := server.WriteTo(message, conn.LocalAddr())
		_, read := conn.Read(make([]byte, 512))
		if got := l.fromDocker.Load(); got != (records > 0) || sent != nil || read != nil {
			t.Errorf("with %d records: from Docker %t; errors %v, %v", records, got, sent, read)
		}
	}
}

type systemdResolved struct{ net.Conn }

func (systemdResolved) RemoteAddr() net.Addr {
	return &net.UDPAddr{IP: net.IPv4(127, 0, 0, 53), Port: 53}
}
