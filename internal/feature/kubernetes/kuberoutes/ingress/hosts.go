package ingress

import (
	"crypto/tls"
	"errors"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

// AllowNamespaces is the annotation that grants other namespaces the hosts of an Ingress, all hosts of an IngressClass,
// or the use of a Service for authentication. Its value is a list with commas, or *.
const AllowNamespaces = "grapevine.example/allow-namespaces"

// host is a name in the rules of Ingresses. The name "" stands for all hosts that no rule names.
type host struct {
	t         *translation
	name      string
	owner     string  // a namespace
	items     []*item // those that may use it
	paths     []*path
	secure    bool  // an Ingress lists it for TLS
	certified bool  // it has a certificate
	closer    *item // has an annotation that could restrict access to the whole host
}

func (i *item) hostNames() (names []string) {
	for _, rule := range i.Spec.Rules {
		names = append(names, rule.Host)
	}
	for _, entry := range i.Spec.TLS {
		names = append(names, entry.Hosts...)
	}
	if len(i.Spec.Rules) == 0 && i.Spec.DefaultBackend != nil {
		names = append(names, "")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// claimHosts gives each host to one namespace. The present owner comes before the oldest Ingress, because a host can be
// added to an Ingress of any age.
func (t *translation) claimHosts(items []*item) {
	var present map[string]string
	if t.HostOwners != nil && len(items) > 0 {
		present = t.HostOwners()
	}
	for _, owns := range []bool{true, false} {
		for _, i := range items {
			for _, name := range i.hostNames() {
				if present[name] == kuberoutes.Operator && !grants(i.class, i.ref.Namespace) {
					i.warn(reasonIgnored, "host %q belongs to an operator's route; the annotation %s of the IngressClass can share it", name, AllowNamespaces)
				} else if (present[name] == i.ref.Namespace) == owns {
					i.claim(name, owns, items)
				}
			}
		}
	}
}

func (i *item) claim(name string, owns bool, all []*item) {
	if name != "" {
		if h := new(spec.Host); h.UnmarshalText([]byte(name)) != nil || string(*h) != name {
			i.warn(reasonIgnored, "host %.260q is not a host name in lower case", name)
			return
		}
	}
	h, owner := i.t.hosts[name], i.ref.Namespace
	if other := i.t.covering(name); h != nil || other != nil && !owns {
		if h != nil {
			other = h
		}
		if !other.admits(i, all) {
			i.warn(reasonIgnored, "host %q belongs to another namespace; an Ingress there can share it with the annotation %s: %s", name, AllowNamespaces, owner)
			return
		}
	}
	if h == nil && !owns && strings.HasPrefix(name, "*") { // it would get the other namespace's future hosts
		for _, other := range i.t.sortedHosts() {
			if strings.HasSuffix(other.name, name[1:]) && !other.admits(i, all) {
				i.warn(reasonIgnored, "host %q covers hosts of another namespace; its Ingresses can share them with the annotation %s: %s", name, AllowNamespaces, owner)
				return
			}
		}
	}
	if h == nil {
		h = &host{t: i.t, name: name, owner: owner}
		i.t.hosts[name] = h
	}
	h.items = append(h.items, i)
}

// covering returns the nearest wildcard above a name, or nil.
func (t *translation) covering(name string) *host {
	for _, rest, more := strings.Cut(strings.TrimPrefix(name, "*."), "."); more; _, rest, more = strings.Cut(rest, ".") {
		if h := t.hosts["*."+rest]; h != nil {
			return h
		}
	}
	return nil
}

func (h *host) admits(i *item, all []*item) bool {
	wanted := i.ref.Namespace
	return wanted == h.owner || grants(i.class, wanted) || slices.ContainsFunc(all, func(other *item) bool {
		return other.ref.Namespace == h.owner && grants(other, wanted) && slices.Contains(other.hostNames(), h.name)
	})
}

func grants(o kuberoutes.Object, namespace string) bool {
	list := words(o.Meta().Annotations[AllowNamespaces])
	return slices.Contains(list, namespace) || slices.Contains(list, "*")
}

// host returns a host that the Ingress may use, or nil.
func (i *item) host(name string) *host {
	if h := i.t.hosts[name]; h != nil && slices.Contains(h.items, i) {
		return h
	}
	return nil
}

func (t *translation) sortedHosts() []*host {
	return slices.SortedFunc(maps.Values(t.hosts), func(a, b *host) int { return strings.Compare(a.name, b.name) })
}

// addCertificates binds each certificate to its hosts, so that its other names don't count.
func (i *item) addCertificates() {
	for _, entry := range i.Spec.TLS {
		names := entry.Hosts
		if len(names) == 0 {
			names = i.hostNames()
		}
		c := &spec.Certificate{Meta: i.meta(), Listeners: []spec.ListenerName{spec.ListenerHTTPS}}
		for _, name := range names {
			if h := i.host(name); h != nil && name != "" {
				h.secure = true
				if !h.certified && !slices.Contains(c.Hosts, spec.Host(name)) {
					c.Hosts = append(c.Hosts, spec.Host(name))
				}
			}
		}
		if slices.Equal(names, []string{""}) {
			i.warn(reasonIgnored, "tls without a host is not used; only an operator can set the default certificate")
		}
		if entry.SecretName == "" || len(c.Hosts) == 0 {
			continue
		}
		key, err := i.certificate(entry.SecretName, c)
		if err != nil {
			i.warn(reasonIgnored, "Secret %.260q is not used for TLS: %v", entry.SecretName, err)
			continue
		}
		for _, name := range c.Hosts {
			i.t.hosts[string(name)].certified = true
		}
		i.t.emit(key)
	}
}

var errNoSecret = errors.New("it does not exist in this namespace")

func (i *item) certificate(name string, c *spec.Certificate) (kuberoutes.Key, error) {
	secret := kuberoutes.Get[*kuberoutes.Secret](i.t.Objects, kuberoutes.Secrets, i.ref.Namespace, name)
	switch {
	case secret == nil:
		return kuberoutes.Key{}, errNoSecret
	case len(secret.Data["tls.key"]) == 0:
		return kuberoutes.Key{}, errors.New("it has no tls.key")
	case i.t.Rejected[i.ref] != "":
		return kuberoutes.Key{}, errors.New("the gateway has rejected the Ingress")
	}
	c.Cert, c.Key = string(secret.Data["tls.crt"]), spec.Sealed(secret.Data["tls.key"])
	return i.check("gateway/certs/"+kuberoutes.ID("ing", i.ref.Namespace, i.ref.Name, string(c.Hosts[0])), c)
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
