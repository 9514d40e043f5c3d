package ingress

import (
	"maps"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// AllowNamespaces is the annotation that grants other namespaces the hosts of an Ingress, all hosts of an IngressClass,
// or the use of a Service for authentication. Its value is a list with commas, or *.
const AllowNamespaces = kuberoutes.AllowNamespaces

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

	usesRegex bool
	aliases   []spec.Host // further names, from server-alias
	// main is the host of which this one is an alias, or to which it redirects.
	main *host
	// These are from the oldest Ingress that has the annotation.
	snippet *snippet
	appRoot string
	clients *clientCertificates
}

func (i *item) hostNames() (names []string) {
	for _, rule := range i.Spec.Rules {
		names = append(names, rule.Host)
	}
	for _, entry := range i.Spec.TLS {
		for _, name := range entry.Hosts {
			if !strings.HasPrefix(name, "*") { // many namespaces have a copy of one wildcard certificate
				names = append(names, name)
			}
		}
	}
	if len(i.Spec.Rules) == 0 && i.Spec.DefaultBackend != nil {
		names = append(names, "")
	}
	return xslices.Distinct(names)
}

// claimHosts gives each host to one namespace. The present owner comes before the oldest Ingress, because a host can be
// added to an Ingress of any age.
func (t *translation) claimHosts(items []*item) {
	if t.HostOwners != nil && len(items) > 0 {
		t.present = t.HostOwners()
	}
	for name, owner := range t.GatewayHosts {
		t.hosts[name] = &host{t: t, name: name, owner: owner}
	}
	for _, i := range items {
		for _, name := range i.aliasNames() {
			if t.present[name] == i.ref.Namespace && i.host(name) == nil {
				i.claim(name, true, items)
			}
		}
	}
	for _, owns := range []bool{true, false} {
		for _, i := range items {
			for _, name := range i.hostNames() {
				if (t.present[name] == i.ref.Namespace) == owns {
					i.claim(name, owns, items)
				}
			}
		}
	}
}

func (i *item) claim(name string, owns bool, all []*item) {
	if i.t.present[name] == kuberoutes.Operator && !kuberoutes.Grants(i.class, i.ref.Namespace) {
		i.ignore("host %q belongs to an operator's route; the annotation %s of the IngressClass can share it", name, AllowNamespaces)
		return
	}
	if name != "" {
		if h := new(spec.Host); h.UnmarshalText([]byte(name)) != nil || string(*h) != name {
			i.ignore("host %.260q is not a host name in lower case", name)
			return
		}
	}
	h, owner := i.t.hosts[name], i.ref.Namespace
	other := h
	if h == nil && !owns {
		other = i.t.covering(name)
	}
	if other != nil && !other.admits(i, all) {
		i.ignore("host %q belongs to another namespace; an Ingress there can share it with the annotation %s: %s", name, AllowNamespaces, owner)
		return
	}
	if h == nil && !owns && strings.HasPrefix(name, "*") { // it would get the other namespace's future hosts
		for _, other := range i.t.sortedHosts() {
			if strings.HasSuffix(other.name, name[1:]) && !other.admits(i, all) {
				i.ignore("host %q covers hosts of another namespace; its Ingresses can share them with the annotation %s: %s", name, AllowNamespaces, owner)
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
	return wanted == h.owner || kuberoutes.Grants(i.class, wanted) || slices.ContainsFunc(all, func(other *item) bool {
		return other.ref.Namespace == h.owner && kuberoutes.Grants(other, wanted) && slices.Contains(other.hostNames(), h.name)
	})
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
