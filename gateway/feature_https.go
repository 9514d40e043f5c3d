package gateway

import (
	"maps"
	"sync/atomic"

	"grapevine/gateway/internal/https"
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
	return feature{
		begin:     func(c *compiler) { c.https = https.New(&c.plan.Settings.HTTPS) },
		lint:      func(t *Table) []spec.Fault { return t.lintPlainPort(httpsKey, &t.plan.Settings.HTTPS) },
		lintValue: lintOf((*Table).lintPlainPort),
	}
}

// lintPlainPort finds client certificates that leave a listener without TLS with nothing to serve.
func (t *Table) lintPlainPort(key string, s *spec.HTTPS) (found []spec.Fault) {
	policy := https.New(s)
	for _, l := range t.Listeners() {
		own := t.plan.Settings.Listeners[l.Name].Spec
		if policy.Closed && l.Address.Scheme() != "https" && own != nil && own.ClientCertificates == nil {
			problem := "the listener " + string(l.Name) + " has no TLS, so it serves no route: give it clientCertificates=off"
			found = append(found, spec.Fault{Key: key, Field: "clientCertificates", Problem: problem})
		}
	}
	if own := t.plan.Settings.Listeners[spec.ListenerHTTP].Spec; own != nil {
		policy.ReplaceWith(own, nil)
	}
	if s.ClientCertificates == nil || !policy.Closed || policy.Redirect != nil {
		return found
	}
	return append(found, spec.Fault{Key: key, Field: "clientCertificates", Problem: "requests over plain HTTP receive 403, even from a trusted proxy: " +
		"set redirect=on, or clientCertificates.allowPlainHttp=true to serve them without a certificate"})
}

// SetHTTPSPort sets the port of the https listener. Redirects to https use this port unless gateway/config/https
// sets another one. The default is 443.
func (g *Gateway) SetHTTPSPort(port int) { g.httpsPort.Store(int32(port)) }

// SetHTTP3Port sets the port of the server for HTTP/3. Responses over HTTPS tell clients to use this port,
// unless gateway/config/https sets another one.
func (g *Gateway) SetHTTP3Port(port int) {
	value := https.AltSvc(port)
	g.altSvc.Store(&value)
}

// secureListeners applies the settings of listeners to new TLS connections. The caller holds g.mu.
func (g *Gateway) secureListeners(t *Table) {
	if g.live != nil && g.live.Settings == t.plan.Settings {
		return
	}
	g.certs.ConfigureListeners(https.ListenerSettings(t.plan, maps.Keys(t.listeners)))
}
