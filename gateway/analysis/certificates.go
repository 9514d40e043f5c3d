package analysis

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// This file finds the hosts whose TLS handshake a change breaks: they lose their certificate, or get one that clients won't
// trust.

// handshake identifies the TLS handshakes for one host on one listener.
type handshake struct{ listener, host string }

// certificateChange has all certificates of a node before and after a change.
type certificateChange struct {
	before, after *certs.Store
	// causes maps each host name that may be affected to the changed certificate that affects it. A name can be a wildcard.
	causes map[string]*certs.Certificate
	// handshakes has those of the affected names that a route or a tenant serves, in a fixed order.
	handshakes []handshake
}

// certificateChange returns how the change affects certificates. The result is cached, because several rules need it.
func (c *Change) certificateChange() *certificateChange {
	if c.certificates != nil {
		return c.certificates
	}
	d := &certificateChange{causes: map[string]*certs.Certificate{}}
	c.certificates = d
	if c.Certificates == nil || (c.EarlierCertificates == nil && !c.touches(plan.CertificatePrefix)) {
		return d
	}
	d.before = cmp.Or(c.EarlierCertificates, c.Certificates).With(certs.Keys, c.Before.Certificates())
	d.after = c.Certificates.With(certs.Keys, c.After.Certificates())
	changed := append(d.before.Except(d.after), d.after.Except(d.before)...)
	blame := func(cause *certs.Certificate, hosts []string) {
		for _, host := range hosts {
			d.causes[host] = cause
		}
	}
	// A certificate with a scope is also offered for names that it doesn't have.
	if i := slices.IndexFunc(changed, func(cert *certs.Certificate) bool { return cert.Scope != nil }); i >= 0 {
		for _, other := range d.before.List() {
			blame(changed[i], other.Hosts)
		}
	}
	for _, cert := range changed {
		blame(cert, cert.Hosts())
	}
	if d.mayHarm(c.After) { // a renewal needs no search of all routes
		d.findHandshakes(c.After)
	}
	return d
}

// certificateHarm says how a change makes a handshake worse.
type certificateHarm int

const (
	unharmed certificateHarm = iota
	certificateLost
	authorityChanged
	issuedHidden
)

// harm compares the certificates that a handshake gets before and after the change.
func (d *certificateChange) harm(h handshake) certificateHarm {
	was, is := d.before.Offered(h.listener, h.host), d.after.Offered(h.listener, h.host)
	switch {
	case was != nil && is == nil:
		return certificateLost
	case was != nil && hasIssuer(was) && !inheritsTrust(was, is):
		return authorityChanged
	case hidesIssued(d.after, h) && !hidesIssued(d.before, h):
		return issuedHidden
	}
	return unharmed
}

// mayHarm reports whether the change may harm the handshake for any affected name, whether or not a route serves it.
func (d *certificateChange) mayHarm(p *plan.Plan) bool {
	listeners := append(slices.Collect(maps.Keys(p.Settings.Listeners)), spec.ListenerHTTPS)
	for name, cause := range d.causes {
		if cause.Scope != nil || strings.HasPrefix(name, "*") {
			return true
		}
		for _, listener := range listeners {
			if d.harm(handshake{string(listener), name}) != unharmed {
				return true
			}
		}
	}
	return false
}

// cause returns the changed certificate that affects a host, by its name or by a wildcard, or nil.
func (d *certificateChange) cause(host string) *certs.Certificate {
	_, parent, _ := strings.Cut(host, ".")
	return cmp.Or(d.causes[host], d.causes["*."+parent])
}

// findHandshakes fills d.handshakes.
func (d *certificateChange) findHandshakes(p *plan.Plan) {
	names, seen := slices.Sorted(maps.Keys(d.causes)), map[handshake]bool{}
	eachServed(p, func(listener spec.ListenerName, host spec.Host) {
		suffix, isWildcard := strings.CutPrefix(string(host), "*")
		h := handshake{string(listener), string(host)}
		isPlain := listener == spec.ListenerHTTP || p.Settings.Listeners[listener].Address.Scheme() == "http"
		switch {
		case (isPlain && listener != spec.ListenerHTTPS) || seen[h]:
		case isWildcard:
			seen[h] = true
			for _, name := range names {
				if strings.HasSuffix(name, suffix) {
					d.handshakes = append(d.handshakes, handshake{h.listener, name})
				}
			}
		case d.cause(h.host) != nil:
			seen[h] = true
			d.handshakes = append(d.handshakes, h)
		}
	})
}

// eachServed calls visit for the hosts of tenants and routes on each of their listeners. * stands for any host.
func eachServed(p *plan.Plan, visit func(spec.ListenerName, spec.Host)) {
	for _, v := range p.Results.Under(plan.TenantPrefix) {
		for _, host := range v.Tenant.Hosts {
			visit(spec.ListenerHTTPS, host)
		}
	}
	for _, v := range p.Results.Under(plan.RoutePrefix) {
		if v.Route == nil {
			continue
		}
		for _, listener := range v.Route.Spec.ServedOn() {
			for _, host := range v.Route.Spec.Hosts {
				visit(listener, host)
			}
			if len(v.Route.Spec.Hosts) == 0 {
				visit(listener, "*")
			}
		}
	}
}

// lostCertificates finds the served hosts that no longer have a valid certificate.
func lostCertificates(c *Change) (found []effect) {
	d := c.certificateChange()
	for _, h := range d.handshakes {
		if d.harm(h) == certificateLost {
			found = append(found, c.hostEffect(h, "loses its valid certificate, so clients refuse to connect"))
		}
	}
	return found
}

// untrustedCertificates finds the served hosts that get a self-signed certificate, or a certificate from an unknown authority.
func untrustedCertificates(c *Change) (found []effect) {
	d := c.certificateChange()
	for _, h := range d.handshakes {
		is := d.after.Offered(h.listener, h.host)
		switch d.harm(h) {
		case authorityChanged:
			e := c.hostEffect(h, fmt.Sprintf("gets a certificate from %q, whose chain leads neither to the previous authority nor to a public one", is.TLS.Leaf.Issuer))
			found = append(found, e)
		case issuedHidden:
			e := c.hostEffect(h, "gets a self-signed certificate, although it has one from an authority")
			e.others, e.remedy = []string{c.keyOf(is)}, "delete the certificate "+is.Name
			found = append(found, e)
		}
	}
	return found
}

// hostEffect returns a finding about a host. Its key is the certificate whose change has caused the problem.
func (c *Change) hostEffect(h handshake, problem string) effect {
	return fieldEffect(c.keyOf(c.certificates.cause(h.host)), "host", h.host, problem)
}

// keyOf returns the key of a certificate, or the section that names the node's own files.
func (c *Change) keyOf(cert *certs.Certificate) string {
	key := plan.CertificatePrefix + cert.Name
	if cmp.Or(c.Before.Results.Get(key), c.After.Results.Get(key)) == nil {
		return "certificates"
	}
	return key
}

// hasIssuer reports whether a certificate is not self-signed.
func hasIssuer(c *certs.Certificate) bool {
	return !bytes.Equal(c.TLS.Leaf.RawIssuer, c.TLS.Leaf.RawSubject)
}

// hidesIssued reports whether a self-signed certificate takes precedence over one from an authority.
func hidesIssued(s *certs.Store, h handshake) bool {
	offered := s.Offered(h.listener, h.host)
	return offered != nil && !hasIssuer(offered) && slices.ContainsFunc(s.Valid(h.listener, h.host), hasIssuer)
}

// inheritsTrust reports whether clients that accepted the old certificate, was, can be expected to accept the new one, is. The
// clients' private roots are unknown. So the new chain must contain the issuer with which the old chain ended, or lead to a root
// of this system.
func inheritsTrust(was, is *certs.Certificate) bool {
	if was == is {
		return true
	}
	earlier := chainOf(was)
	top, intermediates := earlier[len(earlier)-1], x509.NewCertPool()
	for _, link := range chainOf(is) {
		if bytes.Equal(link.RawIssuer, top.RawIssuer) && bytes.Equal(link.AuthorityKeyId, top.AuthorityKeyId) {
			return true
		}
		intermediates.AddCert(link)
	}
	_, err := is.TLS.Leaf.Verify(x509.VerifyOptions{Intermediates: intermediates})
	return err == nil
}

func chainOf(c *certs.Certificate) []*x509.Certificate {
	rest, _ := x509.ParseCertificates(slices.Concat(c.TLS.Certificate[1:]...)) // they have been parsed before
	return slices.Insert(rest, 0, c.TLS.Leaf)
}
