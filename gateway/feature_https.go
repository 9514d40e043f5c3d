package gateway

import (
	"maps"
	"sync/atomic"

	"grapevine/gateway/steps/https"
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
		begin: func(c *compiler) { c.https = https.New(&c.plan.Settings.HTTPS) },
	}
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
