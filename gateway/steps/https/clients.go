package https

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"grapevine/gateway/certs"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// ClientSettings are the parts of gateway/config/https that concern TLS connections.
type ClientSettings struct {
	minVersion string
	noHTTP2    bool
	requested  bool   // the server asks clients for a certificate
	mode       string // "optional"; with any other value, clients must have a certificate
	ca         string // PEM
}

func ClientSettingsOf(p *plan.Plan) ClientSettings {
	https := &p.Settings.HTTPS
	s := ClientSettings{minVersion: https.MinVersion, noHTTP2: https.HTTP2 == "off"}
	if c := https.ClientCertificates; c != nil {
		s.requested, s.mode, s.ca = true, c.Mode, string(p.Material(c.CA))
	}
	return s
}

// authorities are parsed certificate authorities, by their PEM.
type authorities map[string]*x509.CertPool

// Settings returns the settings for new TLS connections.
func (c ClientSettings) Settings() certs.Settings { return c.forTLS(authorities{}) }

func (c ClientSettings) forTLS(parsed authorities) certs.Settings {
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

// RefuseUncertified refuses a request that lacks a required certificate. usesTLS describes the connection itself,
// whatever a proxy says about its client. A TLS connection lacks a certificate if it is older than the setting, was
// opened for an ACME challenge, or belongs to a listener of an embedding program.
func (h *Policy) RefuseUncertified(x *exchange.Exchange, usesTLS bool) bool {
	closed, required, agrees := h.Closed, h.required, true
	if h.hosts != nil {
		var own *spec.ListenerCertificates
		own, agrees = h.hosts.of(&x.Request)
		if own != nil {
			closed, required = own.Required(), own.Required()
		}
	}
	switch {
	case usesTLS && !agrees:
		x.Fail(Misdirected)
	case !usesTLS && closed:
		x.Fail(errcode.ClientCertificateRequired.Problem("Connect with HTTPS and a client certificate."))
	case usesTLS && required && x.Request.Certificate == nil:
		x.Fail(errcode.MisdirectedRequest.Problem("The connection was opened without a client certificate. Open another one."))
	default:
		return false
	}
	return true
}

// Misdirected is the response to a request whose connection was opened for another host.
var Misdirected = errcode.MisdirectedRequest.Problem("The connection was opened for another host. Open another one for this host.")

// NameClient sends the subject of the client's certificate to the backend. The name of the header is configured in
// gateway/config/https. All spellings of this header are removed from the client's request, because a client could
// forge them.
func (h *Policy) NameClient(x *exchange.Exchange) {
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
