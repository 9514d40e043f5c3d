// Package https has the rules of gateway/config/https and of listeners: redirects, HSTS, Alt-Svc and client certificates.
package https

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// Policy holds the settings of gateway/config/https for requests and responses.
type Policy struct {
	Redirect *spec.HTTPSRedirect // nil: off
	hsts     []byte              // value of Strict-Transport-Security; nil: off
	client   string              // name of the header for the subject of the client's certificate, or ""
	Clients  bool                // the server asks clients for a certificate
	required bool                // clients with TLS must have a certificate
	Closed   bool                // clients without TLS get no further than probes, pending challenges and the redirect
	altSvc   []byte              // configured value of Alt-Svc; if nil, httpsState.altSvc is used

	// These are only set for listeners.
	hosts    hostCertificates
	subjects []string // the headers in which any listener names the client's certificate
}

// New returns the policy for the settings.
func New(s *spec.HTTPS) (h Policy) {
	if s.Redirect != nil && s.Redirect.Enabled {
		h.Redirect = s.Redirect
	}
	if c := s.ClientCertificates; c != nil {
		h.client, h.Clients, h.required = string(c.Header), true, c.Mode != "optional"
		h.Closed = h.required && !c.AllowPlainHTTP
	}
	if s.HTTP3Port > 0 {
		h.altSvc = AltSvc(s.HTTP3Port)
	}
	if s.HSTS != nil {
		h.hsts = fmt.Appendf(nil, "max-age=%d", int64(time.Duration(*s.HSTS.MaxAge).Seconds()))
		if s.HSTS.IncludeSubDomains {
			h.hsts = append(h.hsts, "; includeSubDomains"...)
		}
		if s.HSTS.Preload {
			h.hsts = append(h.hsts, "; preload"...)
		}
	}
	return h
}

// Redirects reports whether a request is redirected to https. The caller excludes probes. Requests for
// WebSockets are not redirected, because their clients don't follow redirects. A route may answer the
// challenges of a backend's own ACME client, unless the plain port is closed.
func (h *Policy) Redirects(r *exchange.Request) bool {
	return h.Redirect != nil && r.Scheme == "http" && r.Upgrade == "" && r.Method != http.MethodConnect &&
		bytes.HasPrefix(r.Target, []byte("/")) && (h.Closed || !IsChallenge(r.Target))
}

// Respond redirects a request to https. port is the port of the https listener, or 0 if there is none.
func (h *Policy) Respond(x *exchange.Exchange, port int) {
	r := h.Redirect
	action.RedirectToHTTPS(x, cmp.Or(r.Status, http.StatusPermanentRedirect), string(r.Host), cmp.Or(r.Port, port, 443))
}

// Only returns the step of a route that redirects to https, or the zero Step.
func Only(s *spec.Route, settings *spec.HTTPS) exchange.Step {
	if !s.HTTPSOnly {
		return exchange.Step{}
	}
	port := 443
	if r := settings.Redirect; r != nil {
		port = cmp.Or(r.Port, port)
	}
	return exchange.Step{Name: "https only", Request: func(x *exchange.Exchange) bool {
		if x.Request.Scheme != "https" {
			action.RedirectToHTTPS(x, http.StatusPermanentRedirect, "", port)
		}
		return x.Request.Scheme == "https"
	}}
}

// Secure adds Strict-Transport-Security to a response, unless the backend or the route has set it. Browsers ignore it
// over http (RFC 6797 §7.2).
func (h *Policy) Secure(x *exchange.Exchange) {
	const name = "Strict-Transport-Security"
	if h.hsts != nil && x.Request.Scheme == "https" && x.Response.Status != 0 && !x.Response.Fields.Has(name) {
		x.Response.Fields.Add(name, h.hsts)
	}
}

// AltSvc returns the value of Alt-Svc for HTTP/3 at a port (RFC 7838, RFC 9114 §3.1.1). Clients remember it for a day.
func AltSvc(port int) []byte { return fmt.Appendf(nil, `h3=":%d"; ma=86400`, port) }

// OfferHTTP3 adds the header Alt-Svc to a response over TLS, so that the client can use HTTP/3. own is the value of the
// header, unless the configuration contains another value. Clients of a trusted proxy don't get the header, because
// they connect to the proxy, and not to the gateway.
func (h *Policy) OfferHTTP3(x *exchange.Exchange, own []byte) {
	if x.Request.Protocol == "3" || x.Response.Status == 0 || x.Request.Client != x.Request.Peer.Addr() {
		return
	}
	if h.altSvc != nil {
		own = h.altSvc
	}
	x.Response.Fields.Set("Alt-Svc", own) // replaces the backend's Alt-Svc, which names ports of the backend
}

// ChallengePath is the prefix of the paths at which ACME servers request the responses to http-01 challenges
// (RFC 8555 §8.3).
var ChallengePath = []byte("/.well-known/acme-challenge/")

// IsChallenge reports whether a target is below ChallengePath, however a route or a backend reads it. Tokens have only
// the characters of base64url. ACME clients also test the path with names that contain a dot.
func IsChallenge(target []byte) bool {
	path, _, _ := bytes.Cut(target, []byte("?"))
	return bytes.HasPrefix(path, ChallengePath) && !bytes.Contains(path, []byte("..")) && len(bytes.Trim(path, challengeBytes)) == 0
}

const challengeBytes = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_./"
