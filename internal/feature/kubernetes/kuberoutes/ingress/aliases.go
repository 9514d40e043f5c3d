package ingress

import (
	"cmp"
	"net/http"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

const maxAliases = 100

// addAliases adds the hosts of server-alias and from-to-www-redirect. They come after all hosts of rules, and don't
// become the namespace's own: a later rule of any namespace can take them.
func (i *item) addAliases(all []*item) {
	var first *host
	for _, rule := range i.Spec.Rules {
		h := i.host(rule.Host)
		if h == nil || h.name == "" || h.main != nil || i.settings.canary != nil {
			continue
		}
		first = cmp.Or(first, h)
		if !i.settings.www || isWildcard(h.name) {
			continue
		}
		name, hasPrefix := strings.CutPrefix(h.name, "www.")
		if !hasPrefix {
			name = "www." + name
		}
		if other := i.derive("from-to-www-redirect", name, h, all); other != nil {
			other.paths = []*path{{item: i, kind: fallback}}
		}
	}
	if len(i.settings.aliases) > maxAliases {
		i.warn(reasonIgnored, "only the first %d names of server-alias are used", maxAliases)
	}
	for _, name := range i.settings.aliases[:min(len(i.settings.aliases), maxAliases)] {
		if first != nil && i.derive("server-alias", name, first, all) != nil {
			first.aliases = append(first.aliases, spec.Host(name))
		}
	}
}

// derive returns a host that stands for main from now on, or nil if the Ingress can't have it.
func (i *item) derive(annotation, name string, main *host, all []*item) *host {
	h, present := i.t.hosts[name], i.t.present[name]
	switch {
	case h != nil && (h == main || h.main == main):
		return nil
	case main.owner != i.ref.Namespace:
		i.warn(reasonIgnored, "%s is not used, because host %q belongs to another namespace", annotation, main.name)
		return nil
	case present == kuberoutes.Operator, h != nil && (h.owner != i.ref.Namespace || len(h.paths) > 0 || h.main != nil || i.t.GatewayHosts[name] != ""),
		i.t.covering(name) != nil && i.t.covering(name).owner != i.ref.Namespace:
		i.warn(reasonIgnored, "%s is not used for %.260q, which is another route's host", annotation, name)
		return nil
	}
	if i.host(name) == nil {
		i.claim(name, false, all)
	}
	h = i.host(name)
	if h != nil {
		h.main, i.derived = main, append(i.derived, name)
	}
	return h
}

// redirectToMain returns the rule of from-to-www-redirect, which keeps the scheme, the port and the target.
func (h *host) redirectToMain() spec.RedirectRule {
	return spec.RedirectRule{URLRegex: `^(https?)://[^/:]*`, To: "${1}://" + h.main.name, Status: http.StatusPermanentRedirect}
}
