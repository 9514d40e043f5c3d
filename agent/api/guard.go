package api

import (
	"net/http"
	"strings"

	"grapevine/agent/operation"
	"grapevine/internal/base/netutil"
)

// guard rejects a request that a web page may have made the operator's browser send. A page of another site can
// send what an HTML form can send. By DNS rebinding to 127.0.0.1 it can even read the responses. But the browser
// always includes that site in Host, Origin and Sec-Fetch-Site.
func guard(r *http.Request) error {
	if !netutil.IsLoopback(r.Host) {
		return operation.CodeForbiddenHost.Errorf("Host %q: this listener accepts only loopback addresses and localhost", r.Host)
	}
	return guardOrigin(r, "http://")
}

// guardOrigin rejects requests of web pages from other sites. scheme is the scheme of the listener.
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
