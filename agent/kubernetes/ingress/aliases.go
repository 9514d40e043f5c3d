package ingress

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

const maxAliases = 100

func (a *annotations) readAliases() {
	s := &a.settings
	s.www = a.is("from-to-www-redirect", false)
	for _, name := range kuberoutes.Words(strings.ToLower(a.take("server-alias"))) {
		switch {
		case new(spec.Host).UnmarshalText([]byte(name)) != nil:
			a.ignore("server-alias: %.260q is not a host name or a wildcard", name)
		case len(s.aliases) == maxAliases:
			a.ignore("only the first %d names of server-alias are used", maxAliases)
		default:
			s.aliases = append(s.aliases, name)
		}
	}
}

func toggleWWW(name string) string {
	if rest, ok := strings.CutPrefix(name, "www."); ok {
		return rest
	}
	return "www." + name
}

// aliasNames returns the hosts that the annotations ask for.
func (i *item) aliasNames() []string {
	names := slices.Clone(i.settings.aliases)
	for _, rule := range i.Spec.Rules {
		if i.settings.www && rule.Host != "" {
			names = append(names, toggleWWW(rule.Host))
		}
	}
	return names
}

// addAliases adds the hosts of server-alias and from-to-www-redirect. A new one comes after all hosts of rules.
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
		if other := i.derive("from-to-www-redirect", toggleWWW(h.name), h, all); other != nil {
			other.paths = []*path{{item: i, kind: fallback}}
		}
	}
	for _, name := range i.settings.aliases {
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
		i.ignore("%s is not used, because host %q belongs to another namespace", annotation, main.name)
		return nil
	case present == kuberoutes.Operator, h != nil && (h.owner != i.ref.Namespace || len(h.paths) > 0 || h.main != nil || i.t.GatewayHosts[name] != ""),
		h == nil && i.t.covering(name) != nil && i.t.covering(name).owner != i.ref.Namespace:
		i.ignore("%s is not used for %.260q, which is another route's host", annotation, name)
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
