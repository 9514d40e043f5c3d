package ui_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"grapevine/agent/acme/acmetest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/porttest"
)

// TestSources covers the pages whose data comes from an ACME server and from DNS.
func TestSources(t *testing.T) {
	npm.Chromium(t)
	plain, secure := netip.MustParseAddrPort(porttest.Reserve(t)), netip.MustParseAddrPort(porttest.Reserve(t))
	authority := acmetest.Start(t, acmetest.Options{HTTPPort: int(plain.Port()), TLSPort: int(secure.Port())})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "discovered") }))
	defer backend.Close()
	resolver := serveSRV(t, backend.Listener.Addr().(*net.TCPAddr))
	runInBrowser(t, "sources.js",
		"HTTP="+plain.String(), "HTTPS="+secure.String(), "ACME="+authority.Directory, "ACME_CA="+string(authority.CA), "RESOLVER="+resolver, "BACKEND="+backend.URL)
}

// serveSRV starts a DNS server that has one instance for every service, and returns its address.
func serveSRV(t *testing.T, instance *net.TCPAddr) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	records := map[uint16]string{dns.TypeSRV: fmt.Sprintf("SRV 0 1 %d a.example.com.", instance.Port), dns.TypeA: "A " + instance.IP.String()}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, request *dns.Msg) {
		answer, question := new(dns.Msg).SetReply(request), request.Question[0]
		if text, known := records[question.Qtype]; known {
			record, _ := dns.NewRR(question.Name + " 60 IN " + text)
			answer.Answer = append(answer.Answer, record)
		}
		w.WriteMsg(answer)
	})}
	go server.ActivateAndServe()
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}
