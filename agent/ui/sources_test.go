package ui_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"grapevine/agent/acme/acmetest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/srvtest"
)

// TestSources covers the pages whose data comes from an ACME server and from DNS.
func TestSources(t *testing.T) {
	npm.Chromium(t)
	plain, secure := netip.MustParseAddrPort(porttest.Reserve(t)), netip.MustParseAddrPort(porttest.Reserve(t))
	authority := acmetest.Start(t, acmetest.Options{HTTPPort: int(plain.Port()), TLSPort: int(secure.Port())})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "discovered") }))
	defer backend.Close()
	resolver := srvtest.Serve(t, backend.Listener.Addr().(*net.TCPAddr))
	runInBrowser(t, "sources.js",
		"HTTP="+plain.String(), "HTTPS="+secure.String(), "ACME="+authority.Directory, "ACME_CA="+string(authority.CA), "RESOLVER="+resolver, "BACKEND="+backend.URL)
}
