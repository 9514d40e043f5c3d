package dnsprovider

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/miekg/dns"

	"grapevine/internal/testing/testutil"
)

// serveOnce returns a service whose server passes one message to respond, and sends what that returns.
func serveOnce(t *testing.T, respond func(*dns.Msg) *dns.Msg) RFC2136 {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	t.Cleanup(func() { listener.Close(); <-ended })
	go func() {
		defer close(ended)
		raw, err := listener.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		conn := &dns.Conn{Conn: raw, TsigSecret: map[string]string{"acme.": "b3RoZXI="}}
		request, _ := conn.ReadMsg() // the signature is that of another secret
		if response := respond(request); response != nil {
			conn.WriteMsg(response)
		}
		conn.ReadMsg() // until the client closes the connection
	}()
	return RFC2136{Server: listener.Addr().String(), KeyName: "acme", Key: "c2VjcmV0", Algorithm: "hmac-sha256"}
}

func TestSuccessMustBeSigned(t *testing.T) {
	for want, respond := range map[string]func(*dns.Msg) *dns.Msg{
		"the response has no signature": func(r *dns.Msg) *dns.Msg { return new(dns.Msg).SetReply(r) },
		"bad signature":                 func(r *dns.Msg) *dns.Msg { return new(dns.Msg).SetReply(r).SetTsig("acme.", dns.HmacSHA256, 300, 0) },
	} {
		testutil.ErrorContains(t, serveOnce(t, respond).Add(t.Context(), "example.com", "a.example.com", "a"), want)
	}
}

func TestCancelEndsAnUpdate(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := serveOnce(t, func(*dns.Msg) *dns.Msg { cancel(); return nil })
	if err := silent.Add(ctx, "example.com", "a.example.com", "a"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

func TestWithPort(t *testing.T) {
	for server, want := range map[string]string{
		"ns.example.com": "ns.example.com:53", "192.0.2.1:5353": "192.0.2.1:5353",
		"[2001:db8::1]": "[2001:db8::1]:53", "[2001:db8::1]:54": "[2001:db8::1]:54", "fe80::1%eth0": "[fe80::1%eth0]:53",
	} {
		if got := withPort(server); got != want {
			t.Errorf("%s: got %s, want %s", server, got, want)
		}
	}
}

func TestInZone(t *testing.T) {
	p := &Provider{Zone: "example.com"}
	for name, want := range map[string]bool{"example.com": true, "*.example.com": true, "a.b.example.com": true, "badexample.com": false, "com": false} {
		if got := p.InZone(name); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}
