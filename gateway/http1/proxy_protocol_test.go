package http1_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/testing/testutil"
)

// proxyHeader returns a header for a client with the given IP address and port 4000.
func proxyHeader(version byte, command proxyproto.ProtocolVersionAndCommand, ip string, tlvs ...proxyproto.TLV) string {
	source, port := net.ParseIP(ip), 4000
	h := proxyproto.HeaderProxyFromAddrs(version, &net.TCPAddr{IP: source, Port: port}, &net.TCPAddr{IP: source, Port: 443})
	h.Command = command
	if err := h.SetTLVs(tlvs); err != nil {
		panic(err)
	}
	b, err := h.Format()
	if err != nil {
		panic(err)
	}
	return string(b)
}

func TestProxyProtocol(t *testing.T) {
	const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	v1, v2 := proxyHeader(1, proxyproto.PROXY, "203.0.113.7"), proxyHeader(2, proxyproto.PROXY, "203.0.113.7")
	large := proxyproto.TLV{Type: proxyproto.PP2_TYPE_NOOP, Value: make([]byte, 2000)}
	log := new(testutil.Log)
	for _, row := range []struct {
		name    string
		trusted bool
		pieces  []string
		want    string // the client's address; "" if the connection is closed; "itself" if the peer is the client
	}{
		{"version 1", true, []string{v1 + request}, "203.0.113.7:4000"},
		{"version 1, IPv6", true, []string{proxyHeader(1, proxyproto.PROXY, "2001:db8::7"), request}, "[2001:db8::7]:4000"},
		{"version 1, unknown", true, []string{"PROXY UNKNOWN\r\n" + request}, "itself"},
		{"version 2", true, []string{v2 + request}, "203.0.113.7:4000"},
		{"version 2, IPv6", true, []string{proxyHeader(2, proxyproto.PROXY, "2001:db8::7"), request}, "[2001:db8::7]:4000"},
		{"version 2 with much more", true, []string{proxyHeader(2, proxyproto.PROXY, "203.0.113.7", large) + request}, "203.0.113.7:4000"},
		{"a health check", true, []string{proxyHeader(2, proxyproto.LOCAL, "203.0.113.7") + request}, "itself"},
		{"in pieces", true, []string{v1[:3], v1[3:20], v1[20:] + request[:5], request[5:]}, "203.0.113.7:4000"},
		{"version 2 in pieces", true, []string{v2[:1], v2[1:13], v2[13:20], v2[20:], request}, "203.0.113.7:4000"},
		{"no header", true, []string{request}, "itself"},
		{"no header, but a similar beginning", true, []string{"P", "R", "OPFIND" + request[3:]}, "itself"},
		{"two headers", true, []string{v1 + v1 + request}, "bad_request_line"},
		{"not trusted", false, []string{v1 + request}, "bad_request_line"},
		{"version 2, not trusted", false, []string{v2 + request}, "bad"},
		{"an invalid address", true, []string{"PROXY TCP4 1.2.3 1.2.3.4 1 2\r\n" + request}, ""},
		{"an endless line", true, []string{"PROXY TCP4 " + strings.Repeat("1", 200)}, ""},
		{"a huge header", true, []string{v2[:14] + "\xff\xff" + request}, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			handler := exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, x.Request.Peer.String()) })
			address := listen(t, &http1.Server{
				Handler: handler, Logger: slog.New(slog.NewTextHandler(log, nil)),
				ProxyProtocol: func(peer netip.Addr) bool { return row.trusted && peer.IsLoopback() },
			})
			c := dial(t, address)
			for _, piece := range row.pieces {
				c.send(piece)
			}
			if row.want == "" {
				if rest, _ := c.ends(); rest != "" {
					t.Errorf("got %q", rest)
				}
				if !strings.Contains(log.String(), "PROXY protocol") {
					t.Errorf("the log has %q", log)
				}
				return
			}
			response, body := c.receive("GET")
			want := row.want
			if want == "itself" {
				want = c.LocalAddr().String()
			}
			if response.StatusCode == 400 {
				if !strings.Contains(body, "proxyProtocol") {
					t.Errorf("the response does not name the setting: %s", body)
				}
				body = code(body)
			}
			if !strings.HasPrefix(body, want) {
				t.Errorf("got %d %s, want %s", response.StatusCode, body, want)
			}
			if response.StatusCode == 200 { // the header applies to all requests of the connection
				c.send(request)
				if _, again := c.receive("GET"); again != body {
					t.Errorf("the second request is from %s, the first from %s", again, body)
				}
			}
		})
	}
}

// A PROXY protocol header precedes the TLS handshake.
func TestProxyProtocolBeforeTLS(t *testing.T) {
	l, err := tls.Listen("tcp", "127.0.0.1:0", secure(t))
	if err != nil {
		t.Fatal(err)
	}
	s := &http1.Server{
		Handler:       exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, x.Request.Scheme+" "+x.Request.Peer.String()) }),
		ProxyProtocol: func(netip.Addr) bool { return true },
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	defer func() {
		s.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	for _, header := range []string{proxyHeader(2, proxyproto.PROXY, "203.0.113.7"), ""} {
		c := dial(t, l.Addr().String())
		want := "https " + c.LocalAddr().String()
		if header != "" {
			c.send(header)
			want = "https 203.0.113.7:4000"
		}
		c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true})
		c.in = bufio.NewReader(c.Conn)
		c.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		if _, got := c.receive("GET"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		c.Conn.Close()
	}
}

// FuzzProxyHeaderSize checks that proxyHeaderSize returns the number of bytes that go-proxyproto reads.
func FuzzProxyHeaderSize(f *testing.F) {
	for _, seed := range []string{
		proxyHeader(1, proxyproto.PROXY, "203.0.113.7"), proxyHeader(1, proxyproto.PROXY, "2001:db8::7"), "PROXY UNKNOWN\r\n", "PROXY TCP4\n", "PROXY",
		proxyHeader(2, proxyproto.PROXY, "203.0.113.7"), proxyHeader(2, proxyproto.LOCAL, "2001:db8::7"), "GET / HTTP/1.1\r\n", "\r\n\r\n", "",
	} {
		f.Add([]byte(seed))
		f.Add([]byte(seed + "GET / HTTP/1.1\r\n"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		size := http1.ProxyHeaderSize(b)
		source := bytes.NewReader(b)
		reader := bufio.NewReaderSize(source, 128<<10)
		_, err := proxyproto.Read(reader)
		read := len(b) - source.Len() - reader.Buffered()
		if err == nil && size != read {
			t.Errorf("%q: got size %d, but the parser read %d bytes", b, size, read)
		}
		for n := range min(len(b), 200) {
			if part := http1.ProxyHeaderSize(b[:n]); part <= n && part != size {
				t.Errorf("%q: got size %d for the first %d bytes, and %d for all", b, part, n, size)
			}
		}
	})
}
