package api

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"grapevine/internal/operation"
)

// guard rejects a request that a web page may have made the operator's browser send. A page of another site can
// send what an HTML form can send. By DNS rebinding to 127.0.0.1 it can even read the responses. But the browser
// always includes that site in Host, Origin and Sec-Fetch-Site.
func guard(r *http.Request) error {
	if !isLoopback(r.Host) {
		return operation.CodeForbiddenHost.Errorf("Host %q: this listener accepts only loopback addresses and localhost", r.Host)
	}
	return guardOrigin(r, "http://")
}

// guardOrigin rejects requests of web pages from other sites. scheme is that of the listener.
func guardOrigin(r *http.Request, scheme string) error {
	for _, origin := range r.Header.Values("Origin") {
		if !strings.EqualFold(origin, scheme+r.Host) {
			return operation.CodeForbiddenOrigin.Errorf("Origin %q: requests from other sites are refused", origin)
		}
	}
	for _, site := range r.Header.Values("Sec-Fetch-Site") {
		// same-site is rejected too, because all ports of localhost are the same site.
		if site != "same-origin" && site != "none" {
			return operation.CodeForbiddenOrigin.Errorf("Sec-Fetch-Site %q: requests from other sites are refused", site)
		}
	}
	return nil
}

// isLoopback reports whether a Host header refers to this machine, ignoring the port. Names other than localhost
// are rejected, because their owners control the addresses.
func isLoopback(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	if strings.EqualFold(name, "localhost") {
		return true
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(name, "["), "]"))
	return err == nil && addr.IsLoopback()
}
