package gateway

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"grapevine/gateway/action"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

type httpsState struct {
	// httpsPort is the port of the https listener, or 0 if there is none.
	httpsPort atomic.Int32
	// altSvc is the value of the header Alt-Svc, which tells clients the port for HTTP/3. It is nil if the
	// gateway has no server for HTTP/3.
	altSvc atomic.Pointer[[]byte]
}

func (g *Gateway) httpsFeature() feature {
	return feature{begin: func(c *compiler) { c.https = newHTTPS(&c.plan.Settings.HTTPS) }}
}

// SetHTTPSPort sets the port of the https listener. Redirects to https use this port unless gateway/config/https
// sets another one. The default is 443.
func (g *Gateway) SetHTTPSPort(port int) { g.httpsPort.Store(int32(port)) }

// SetHTTP3Port sets the port of the server for HTTP/3. Responses over HTTPS tell clients to use this port,
// unless gateway/config/https sets another one.
func (g *Gateway) SetHTTP3Port(port int) {
	value := altSvc(port)
	g.altSvc.Store(&value)
}

// https holds the settings of gateway/config/https for requests and responses.
type https struct {
	redirect *spec.HTTPSRedirect // nil: off
	hsts     []byte              // value of Strict-Transport-Security; nil: off
	client   string              // name of the header for the subject of the client's certificate, or ""
	clients  bool                // the server asks clients for a certificate
	required bool                // clients with TLS must have a certificate
	closed   bool                // clients without TLS get no further than probes, pending challenges and the redirect
	altSvc   []byte              // configured value of Alt-Svc; if nil, httpsState.altSvc is used

	// These are only set for listeners.
	hosts    hostCertificates
	subjects []string // see subjectHeaders
}

// newHTTPS returns the policy for the settings.
func newHTTPS(s *spec.HTTPS) (h https) {
	if s.Redirect != nil && s.Redirect.Enabled {
		h.redirect = s.Redirect
	}
	if c := s.ClientCertificates; c != nil {
		h.client, h.clients, h.required = string(c.Header), true, c.Mode != "optional"
		h.closed = h.required && !c.AllowPlainHTTP
	}
	if s.HTTP3Port > 0 {
		h.altSvc = altSvc(s.HTTP3Port)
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

// redirects reports whether a request is redirected to https. The caller excludes probes. Requests for
// WebSockets are not redirected, because their clients don't follow redirects. A route may answer the
// challenges of a backend's own ACME client, unless the plain port is closed.
func (h *https) redirects(r *exchange.Request) bool {
	return h.redirect != nil && r.Scheme == "http" && r.Upgrade == "" && r.Method != http.MethodConnect &&
		bytes.HasPrefix(r.Target, []byte("/")) && (h.closed || !isChallenge(r.Target))
}

// respond redirects a request to https. port is the port of the https listener, or 0 if there is none.
func (h *https) respond(x *exchange.Exchange, port int) {
	r := h.redirect
	action.RedirectToHTTPS(x, cmp.Or(r.Status, http.StatusPermanentRedirect), string(r.Host), cmp.Or(r.Port, port, 443))
}

// httpsOnly returns the step of a route that redirects to https, or the zero Step.
func httpsOnly(s *spec.Route, settings *spec.HTTPS) exchange.Step {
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

// secure adds Strict-Transport-Security to a response, unless the backend or the route has set it. Browsers ignore it
// over http (RFC 6797 §7.2).
func (h *https) secure(x *exchange.Exchange) {
	const name = "Strict-Transport-Security"
	if h.hsts != nil && x.Request.Scheme == "https" && x.Response.Status != 0 && !x.Response.Fields.Has(name) {
		x.Response.Fields.Add(name, h.hsts)
	}
}

// altSvc returns the value of Alt-Svc for HTTP/3 at a port (RFC 7838, RFC 9114 §3.1.1). Clients remember it for a day.
func altSvc(port int) []byte { return fmt.Appendf(nil, `h3=":%d"; ma=86400`, port) }

// offerHTTP3 adds the header Alt-Svc to a response over TLS, so that the client can use HTTP/3. own is the value of the
// header, unless the configuration contains another value. Clients of a trusted proxy don't get the header, because
// they connect to the proxy, and not to the gateway.
func (h *https) offerHTTP3(x *exchange.Exchange, own []byte) {
	if x.Request.Protocol == "3" || x.Response.Status == 0 || x.Request.Client != x.Request.Peer.Addr() {
		return
	}
	if h.altSvc != nil {
		own = h.altSvc
	}
	x.Response.Fields.Set("Alt-Svc", own) // replaces the backend's Alt-Svc, which names ports of the backend
}
