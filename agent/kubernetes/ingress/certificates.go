package ingress

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// maxCertificateHosts is the limit of spec.Certificate.
const maxCertificateHosts = 1000

// addCertificates binds each certificate to its hosts, so that its other names don't count. A wildcard under tls is for
// the hosts that it covers: first the hosts of its Ingress, and then the other hosts of its namespace.
func (t *translation) addCertificates(items []*item) {
	byOwner := map[string][]*host{}
	for _, h := range t.sortedHosts() {
		if len(h.items) > 0 {
			byOwner[h.owner] = append(byOwner[h.owner], h)
		}
	}
	for _, i := range items {
		for _, entry := range i.Spec.TLS {
			hosts := i.securedHosts(entry.Hosts)
			for _, h := range hosts {
				h.secure = true
			}
			if len(entry.Hosts) == 0 && slices.Equal(i.hostNames(), []string{""}) {
				i.ignore("tls without a host is not used; the annotation %s of the IngressClass sets the default certificate", DefaultCertificate)
			}
			i.certify(entry.SecretName, hosts)
		}
	}
	for _, i := range items {
		for _, entry := range i.Spec.TLS {
			if slices.ContainsFunc(entry.Hosts, isWildcard) {
				i.certify(entry.SecretName, xslices.Without(byOwner[i.ref.Namespace], func(h *host) bool { return !covers(entry.Hosts, h.name) }))
			}
		}
	}
	for _, h := range t.sortedHosts() {
		if h.secure && !h.certified && !t.hasDefaultCertificate {
			h.items[0].ignore("host %q has no certificate unless an operator has stored one; set secretName, or the annotation %s of the IngressClass", h.name, DefaultCertificate)
		}
	}
}

func isWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

func covers(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return p == name || isWildcard(p) && strings.HasSuffix(name, p[1:]) })
}

// securedHosts returns the hosts of the Ingress that an entry of tls is for, with the hosts that stand for them.
func (i *item) securedHosts(patterns []string) (hosts []*host) {
	for _, name := range slices.Concat(i.hostNames(), i.derived) {
		h := i.host(name)
		if h != nil && name != "" && (len(patterns) == 0 || covers(patterns, name) || h.main != nil && covers(patterns, h.main.name)) && !slices.Contains(hosts, h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// certify offers the certificate of a Secret for each of the hosts that has no certificate yet.
func (i *item) certify(secret string, hosts []*host) {
	if secret == "" {
		return
	}
	for part := range slices.Chunk(slices.DeleteFunc(hosts, func(h *host) bool { return h.certified }), maxCertificateHosts) {
		var names []spec.Host
		for _, h := range part {
			names = append(names, spec.Host(h.name))
		}
		key, err := i.t.certificate(i.ref, kuberoutes.Name{Namespace: i.ref.Namespace, Name: secret}, names)
		if err != nil {
			i.ignore("Secret %.260q is not used for TLS: %v", secret, err)
			return
		}
		for _, h := range part {
			h.certified = true
		}
		i.t.emit(key)
	}
}

var errNoSecret = errors.New("it does not exist, or is in another namespace than the Ingress")

// certificate returns the key for the certificate of a Secret. Without hosts, it is for all that have no other.
func (t *translation) certificate(owner kuberoutes.Ref, name kuberoutes.Name, hosts []spec.Host) (kuberoutes.Key, error) {
	secret := kuberoutes.Get[*kuberoutes.Secret](t.Objects, kuberoutes.Secrets, name.Namespace, name.Name)
	switch {
	case secret == nil:
		return kuberoutes.Key{}, errNoSecret
	case len(secret.Data["tls.key"]) == 0:
		return kuberoutes.Key{}, errors.New("it has no tls.key")
	case t.Rejected[owner] != "":
		return kuberoutes.Key{}, fmt.Errorf("the gateway has rejected the %s", owner.Kind)
	}
	c := &spec.Certificate{
		Meta: spec.Meta{ManagedBy: owner.String()}, Hosts: hosts, Listeners: []spec.ListenerName{spec.ListenerHTTPS},
		Cert: string(secret.Data["tls.crt"]), Key: spec.Sealed(secret.Data["tls.key"]),
	}
	return t.check(owner, "gateway/certs/"+kuberoutes.ID("ing", owner.Namespace, owner.Name, string(append(slices.Clip(hosts), "")[0])), c)
}

func checkCertificate(c *spec.Certificate) error {
	if c.Key == "" {
		_, err := certs.Roots([]byte(c.Cert))
		return err
	}
	if _, err := tls.X509KeyPair([]byte(c.Cert), []byte(c.Key)); err != nil {
		return errors.New("tls.crt and tls.key are not a certificate and its key in PEM") // the error may quote the key
	}
	return nil
}
