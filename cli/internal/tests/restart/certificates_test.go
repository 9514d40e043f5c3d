//go:build linux

package restart

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"grapevine/agent/acme/acmetest"
	"grapevine/internal/testing/testutil"
)

func TestWaitingHandshakesGetTheCertificateOfACME(t *testing.T) {
	const host = "shop.example.com"
	n := startAlone(t)
	port := func(address string) int { return int(netip.MustParseAddrPort(address).Port()) }
	server := acmetest.Start(t, acmetest.Options{HTTPPort: port(n.http), TLSPort: port(n.https)})
	n.write("ca.pem", string(server.CA))
	n.set("secrets/pebble", "@"+n.file("ca.pem"))
	n.set("config/acme", fmt.Sprintf(`{"hosts":[%q],"directory":%q,"ca":"secret:pebble"}`, host, server.Directory))
	results := make(chan error, 50)
	connect := func() {
		conn, err := net.Dial("tcp", n.https)
		must(t, err)
		verify := func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(host) }
		go func() {
			defer conn.Close()
			results <- tls.Client(conn, &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: verify}).Handshake()
		}()
	}
	testutil.Eventually(t, "the certificate", func() bool {
		connect()
		return <-results == nil
	})
	resume := n.pause()
	for range cap(results) {
		connect()
	}
	resume().want(t, 0)
	for range cap(results) {
		must(t, <-results)
	}
}
