package ingress

import (
	"cmp"
	"errors"
	"fmt"

	"grapevine/gateway/spec"
)

// clientCertificates has the annotations auth-tls-*, which apply to all paths of a host.
type clientCertificates struct {
	owner    *item
	settings spec.RouteCertificate // its CA has the certificates themselves
}

func (a *annotations) readClientCertificates() {
	name, mode := a.take("auth-tls-secret"), a.take("auth-tls-verify-client")
	c := spec.RouteCertificate{
		Mode:             map[string]string{"optional": "optional", "optional_no_ca": "any"}[mode],
		MaxIntermediates: new(cmp.Or(a.number("auth-tls-verify-depth", 1, 10), 1)),
		Subject:          spec.Regex(a.take("auth-tls-match-cn")), ErrorPage: spec.ServiceURL(a.take("auth-tls-error-page")),
		Forward: a.is("auth-tls-pass-certificate-to-upstream", false),
	}
	if name == "" {
		if mode != "" && mode != "off" {
			a.ignore("auth-tls-verify-client has no effect without auth-tls-secret")
		}
		return
	}
	if mode == "off" && c.Subject == "" {
		return
	}
	text, err := a.secret(name, "ca.crt")
	if _, noList := a.secret(name, "ca.crl"); noList == nil {
		err = errors.New("its ca.crl is not supported, so revoked certificates would be accepted")
	}
	if err != nil {
		a.settings.closesHosts = true
		a.close("auth-tls-secret %.260q: %v", name, err)
		return
	}
	c.CA = spec.TLSRef(text)
	a.settings.clients = &clientCertificates{a.item, c}
}

// verifyClients applies the settings of the host to a route.
func (b *builder) verifyClients() (err error) {
	if b.clients == nil {
		return nil
	}
	if b.name == "" {
		return errors.New("auth-tls-secret needs a rule with a host")
	}
	c := b.clients.settings
	if c.CA, err = b.authority(b.clients.owner, string(c.CA)); err != nil {
		return fmt.Errorf("ca.crt of auth-tls-secret: %w", err)
	}
	b.route.ClientCertificate = &c
	return nil
}
