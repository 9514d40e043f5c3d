package gateway

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/certs"
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/metric"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

type certificateState struct {
	certs   *certs.Store
	clients clientSettings // that certs uses
}

func (g *Gateway) certificatesFeature() feature {
	g.certs = certs.NewStore()
	return feature{
		install: func(t *Table) {
			if !plan.SameCertificates(g.live, t.plan) {
				g.certs.Set(certs.Keys, t.plan.Certificates())
			}
			g.secureClients(t.plan)
		},
		metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{expiryDesc, handshakeFailuresDesc}, Send: g.collectCertificates}},
	}
}

// Certificates returns the store of server certificates. The gateway writes the certificates of its configuration to
// the layer certs.Keys of this store.
func (g *Gateway) Certificates() *certs.Store { return g.certs }

// clientSettings are the parts of gateway/config/https that concern TLS connections.
type clientSettings struct {
	minVersion string
	noHTTP2    bool
	requested  bool   // the server asks clients for a certificate
	mode       string // "optional"; with any other value, clients must have a certificate
	ca         string // PEM
}

func clientSettingsOf(p *plan.Plan) clientSettings {
	https := &p.Settings.HTTPS
	s := clientSettings{minVersion: https.MinVersion, noHTTP2: https.HTTP2 == "off"}
	if c := https.ClientCertificates; c != nil {
		s.requested, s.mode, s.ca = true, c.Mode, string(p.Material(c.CA))
	}
	return s
}

// authorities are parsed certificate authorities, by their PEM.
type authorities map[string]*x509.CertPool

// settings returns the settings for new TLS connections.
func (c clientSettings) settings() certs.Settings { return c.forTLS(authorities{}) }

func (c clientSettings) forTLS(parsed authorities) certs.Settings {
	s := certs.Settings{NoHTTP2: c.noHTTP2}
	if c.minVersion == "1.3" {
		s.MinVersion = tls.VersionTLS13
	}
	if !c.requested {
		return s
	}
	if parsed[c.ca] == nil {
		var err error
		if parsed[c.ca], err = certs.Roots([]byte(c.ca)); err != nil {
			parsed[c.ca] = x509.NewCertPool() // the key with the authorities is quarantined, so no client certificate is valid
		}
	}
	s.ClientCAs, s.Required = parsed[c.ca], c.mode != "optional"
	return s
}

// secureClients applies the settings to new TLS connections. The caller holds g.mu.
func (g *Gateway) secureClients(p *plan.Plan) {
	if now := clientSettingsOf(p); now != g.clients {
		g.clients = now
		g.certs.Configure(now.settings())
	}
}

// refuseUncertified refuses a request that lacks a required certificate. usesTLS describes the connection itself,
// whatever a proxy says about its client. A TLS connection lacks a certificate if it is older than the setting, was
// opened for an ACME challenge, or belongs to a listener of an embedding program.
func (h *https) refuseUncertified(x *exchange.Exchange, usesTLS bool) bool {
	closed, required, agrees := h.closed, h.required, true
	if h.hosts != nil {
		var own *spec.ListenerCertificates
		if own, agrees = h.hosts.of(&x.Request); own != nil {
			closed, required = own.Required(), own.Required()
		}
	}
	switch {
	case usesTLS && !agrees:
		x.Fail(misdirected)
	case !usesTLS && closed:
		x.Fail(errcode.ClientCertificateRequired.Problem("Connect with HTTPS and a client certificate."))
	case usesTLS && required && x.Request.Certificate == nil:
		x.Fail(errcode.MisdirectedRequest.Problem("The connection was opened without a client certificate. Open another one."))
	default:
		return false
	}
	return true
}

// nameClient sends the subject of the client's certificate to the backend. The name of the header is configured in
// gateway/config/https. All spellings of this header are removed from the client's request, because a client could
// forge them.
func (h *https) nameClient(x *exchange.Exchange) {
	if len(h.subjects) > 0 {
		h.nameClientOnListener(x)
		return
	}
	if h.client == "" {
		return
	}
	x.Request.Fields.DelFunc(func(name []byte) bool { return exchange.SameField(name, h.client) })
	if cert := x.Request.Certificate; cert != nil {
		x.Request.Fields.Add(h.client, x.Keep(appendSubject(x.Scratch(), cert.Subject.String())))
	}
}

// appendSubject appends a certificate's subject. Characters that are not allowed in a header are escaped as in RFC
// 4514 §2.4.
func appendSubject(b []byte, subject string) []byte {
	for _, c := range []byte(subject) {
		if c < ' ' || c > '~' {
			b = fmt.Appendf(b, `\%02X`, c)
		} else {
			b = append(b, c)
		}
	}
	return b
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
	if strings.EqualFold(host, r.ServerName) || t.gateway.certs.CoversOn(r.Listener, r.ServerName, host) {
		return false
	}
	x.OnFinish(t.unmatched)
	x.Fail(misdirected)
	return true
}

var misdirected = errcode.MisdirectedRequest.Problem("The connection was opened for another host. Open another one for this host.")

var (
	expiryDesc = prometheus.NewDesc("grapevine_certificate_expiry_timestamp_seconds",
		"When a certificate for clients expires, by its name and source.", []string{"name", "source"}, nil)
	handshakeFailuresDesc = prometheus.NewDesc("grapevine_tls_handshake_failures_total",
		"TLS handshakes of clients that failed, by reason.", []string{"reason"}, nil)
)

// collectCertificates sends one expiry for each name and source: the latest, because clients get that certificate.
func (g *Gateway) collectCertificates(ch chan<- prometheus.Metric) {
	type labels struct{ name, source string }
	expiry := map[labels]int64{}
	for _, c := range g.certs.List() {
		l := labels{c.Name, c.Source}
		expiry[l] = max(expiry[l], c.NotAfter.Unix())
	}
	for l, at := range expiry {
		ch <- prometheus.MustNewConstMetric(expiryDesc, prometheus.GaugeValue, float64(at), l.name, l.source)
	}
	for reason, n := range g.certs.Failures() {
		ch <- prometheus.MustNewConstMetric(handshakeFailuresDesc, prometheus.CounterValue, float64(n), reason)
	}
}
