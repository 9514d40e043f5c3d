package gateway

import (
	"net"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/certs"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/steps/https"
	"grapevine/gateway/telemetry/metric"
)

// This file connects the TLS settings of the configuration to the gateway's certificate store, and exports metrics about certificates.
// It also refuses requests on a TLS connection that was opened for another host, or whose client certificate is no longer trusted.

// certificateState is what the gateway keeps about TLS across tables.
type certificateState struct {
	certs   *certs.Store
	clients https.ClientSettings // the settings for clients' connections that were last applied to certs
}

func (g *Gateway) certificatesFeature() feature {
	g.certs = certs.NewStore()
	g.certs.OnFailure = g.metrics.countFailedHandshake
	return feature{
		install: func(t *Table) {
			if !plan.SameCertificates(g.live, t.plan) {
				g.certs.Set(certs.Keys, t.plan.Certificates())
			}
			g.secureClients(t.plan)
		},
		metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{expiryDesc, lifetimeDesc, handshakeFailuresDesc}, Send: g.collectCertificates}},
	}
}

// Certificates returns the store of server certificates. The gateway writes the certificates of its configuration to
// the layer certs.Keys of this store.
func (g *Gateway) Certificates() *certs.Store { return g.certs }

// secureClients applies the TLS settings in p to new connections of clients, if the settings have changed. The caller holds g.mu.
func (g *Gateway) secureClients(p *plan.Plan) {
	if now := https.ClientSettingsOf(p); now != g.clients {
		g.clients = now
		g.certs.Configure(now.Settings())
	}
}

// refuseMisdirected refuses a request if its connection was opened for another host (RFC 9110 §7.4, RFC 9113
// §9.1.2). Clients of HTTP/2 and HTTP/3 can use one connection for all hosts in the server's certificate. For all
// other hosts, clients must open a new connection. They can then choose a different client certificate. Requests
// from trusted proxies are not refused, because a proxy may use one connection for all its clients.
func (t *Table) refuseMisdirected(x *exchange.Exchange) bool {
	r := &x.Request
	if r.ServerName == "" || strings.HasPrefix(r.Protocol, "1.") || r.Client != r.Peer.Addr() {
		return false
	}
	var buffer [256]byte
	if host, _ := routing.Hostname(r.Authority, buffer[:0]); exchange.EqualName(host, r.ServerName) { // the usual case needs no allocation
		return false
	}
	host := string(r.Authority)
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if strings.EqualFold(host, r.ServerName) || t.gateway.certs.Covers(r.Listener, r.ServerName, host) {
		return false
	}
	x.OnFinish(t.unmatched)
	x.Fail(https.Misdirected)
	return true
}

// refuseDistrusted refuses a request and returns true if the client certificate of its connection was accepted at the handshake, but is
// no longer trusted.
func (t *Table) refuseDistrusted(x *exchange.Exchange) bool {
	if x.Request.TLS == nil || !t.gateway.certs.Distrusts(x.Request.Listener, x.Request.TLS) {
		return false
	}
	x.Fail(errcode.MisdirectedRequest.Problem("The connection's client certificate is no longer accepted. Open another one."))
	return true
}

var (
	expiryDesc = prometheus.NewDesc("grapevine_certificate_expiry_timestamp_seconds",
		"When a certificate for clients expires, by its name and source.", []string{"name", "source"}, nil)
	lifetimeDesc = prometheus.NewDesc("grapevine_certificate_short_lifetime_seconds",
		"The whole lifetime of a certificate for clients, if that is at most 14 days.", []string{"name", "source"}, nil)
	handshakeFailuresDesc = prometheus.NewDesc("grapevine_tls_handshake_failures_total",
		"TLS handshakes of clients that failed, by reason.", []string{"reason"}, nil)
)

// collectCertificates sends the metrics about certificates and failed handshakes. Of several certificates with the same name and source,
// it reports only the one that expires last, because clients get that certificate.
func (g *Gateway) collectCertificates(ch chan<- prometheus.Metric) {
	type labels struct{ name, source string }
	latest := map[labels]certs.Status{}
	for _, c := range g.certs.List() {
		if c.Retired {
			continue
		}
		l := labels{c.Name, c.Source}
		if c.NotAfter.After(latest[l].NotAfter) {
			latest[l] = c
		}
	}
	for l, c := range latest {
		ch <- prometheus.MustNewConstMetric(expiryDesc, prometheus.GaugeValue, float64(c.NotAfter.Unix()), l.name, l.source)
		if lifetime := c.NotAfter.Sub(c.NotBefore); lifetime <= certs.ExpiryWarning {
			ch <- prometheus.MustNewConstMetric(lifetimeDesc, prometheus.GaugeValue, lifetime.Seconds(), l.name, l.source)
		}
	}
	for reason, n := range g.certs.Failures() {
		ch <- prometheus.MustNewConstMetric(handshakeFailuresDesc, prometheus.CounterValue, float64(n), reason)
	}
}
