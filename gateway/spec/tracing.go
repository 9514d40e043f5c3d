package spec

import (
	"net/url"
	"strings"
)

// Tracing is the section gateway/config/tracing. It configures the export of request spans to an OpenTelemetry
// collector.
type Tracing struct {
	Meta
	Enabled      *bool                    `json:"enabled,omitzero" access:"none" owner:"none" default:"true" bare:"true" doc:"false disables tracing without deleting the other fields; off can be written in place of all fields"`
	Endpoint     URL                      `json:"endpoint,omitzero" access:"none" owner:"refers:address" doc:"URL of the collector for OTLP over HTTP, such as http://127.0.0.1:4318; the spans are sent to its path /v1/traces, which is added if it is missing"`
	Headers      map[HeaderName]SecretRef `json:"headers,omitzero" access:"none" owner:"refers:secret" doc:"headers for the collector, each with the secret that has its value, such as Authorization: secret:collector"`
	CA           TLSRef                   `json:"ca,omitzero" access:"none" owner:"refers:secret" doc:"certificate authorities to trust when connecting to the collector: secret:NAME or certs:NAME; default: the system's"`
	ServiceName  string                   `json:"serviceName,omitzero" access:"none" owner:"none" default:"grapevine" doc:"name of the gateway in traces (service.name)"`
	Sample       *float64                 `json:"sample,omitzero" access:"none" owner:"none" range:"0..100" default:"100" doc:"percentage of new traces that are recorded; if a trusted client has sent a trace, its own decision counts"`
	TrustClients bool                     `json:"trustClients,omitzero" access:"none" owner:"none" doc:"continue the traces of all clients, not only of trustedProxies in gateway/config/headers; any client can then decide that its requests are recorded"`
}

// DefaultServiceName is the default of Tracing.ServiceName.
const DefaultServiceName = "grapevine"

// tracesPath is the path at which collectors accept spans (OTLP 1.0, "OTLP/HTTP Request").
const tracesPath = "/v1/traces"

// IsEnabled reports whether the section is enabled, which is the default.
func (t *Tracing) IsEnabled() bool { return onByDefault(t.Enabled) }

// URL returns the complete URL for spans.
func (t *Tracing) URL() string {
	base := strings.TrimSuffix(string(t.Endpoint), "/")
	return strings.TrimSuffix(base, tracesPath) + tracesPath
}

func (t *Tracing) check(c *checks) {
	if t.IsEnabled() && t.Endpoint == "" {
		c.firstFault("endpoint", "is missing: the URL of the collector, such as http://127.0.0.1:4318")
	}
	if u, err := url.Parse(string(t.Endpoint)); err == nil && u.Port() == "4317" {
		c.notice("endpoint", "4317 is usually the port for gRPC: use the port for HTTP, which is 4318")
	}
	noticeShare(c, "sample", t.Sample)
	for name := range t.Headers {
		if isHopHeader(string(name)) || strings.EqualFold(string(name), "Host") || strings.EqualFold(string(name), "Content-Type") {
			c.fault("headers."+string(name), "the gateway sets this header itself")
		}
	}
}
