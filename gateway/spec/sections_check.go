package spec

import (
	"fmt"
	"strings"
)

func (t *Timeouts) check(c *checks) {
	if t.Cap > 0 && t.Timeout > t.Cap {
		c.notice("timeout", "is limited to the cap, %s", t.Cap)
	}
}

func (r *Ready) check(c *checks) { unique(c, "require", r.Require) }

func (p *ProbePaths) check(c *checks) {
	seen := map[Prefix]string{}
	for _, probe := range []struct {
		name  string
		paths []Prefix
	}{{"live", p.Live}, {"ready", p.Ready}, {"startup", p.Startup}} {
		for i, path := range probe.paths {
			field := fmt.Sprintf("%s[%d]", probe.name, i)
			if first, ok := seen[path]; ok && path != "" {
				c.fault(field, "is the same as %s", first)
				continue
			}
			seen[path] = field
		}
	}
}

func (h *Headers) check(c *checks) {
	unique(c, "trustedProxies", h.TrustedProxies)
	unique(c, "proxyProtocol", h.ProxyProtocol)
	checkProxies(c, h.TrustedProxies, h.ProxyProtocol)
	switch {
	case h.TrustAllProxies && len(h.TrustedProxies) > 0:
		c.fault("trustAllProxies", "can't be combined with trustedProxies: a list means no others are trusted")
	case h.TrustAllProxies:
		c.notice("trustAllProxies", "every client can claim any address: only use this directly behind an ingress that sets X-Forwarded-* itself")
	}
}

func checkProxies(c *checks, trusted, protocol []TrustedProxy) {
	for field, list := range map[string][]TrustedProxy{"trustedProxies": trusted, "proxyProtocol": protocol} {
		for i, proxy := range list {
			if proxy != "" && proxy.Nets()[0].Bits() == 0 {
				c.notice(fmt.Sprintf("%s[%d]", field, i), "contains all addresses, so that any client can forge its address: list only the addresses of your proxies")
			}
		}
	}
}

func (g *Grant) check(c *checks) {
	checkEmptyHash(c, "token", g.Token)
	unique(c, "hosts", g.Hosts)
	if len(g.Hosts) == 0 && c.given("hosts") && !c.failed("hosts") {
		c.fault("hosts", "is empty: list the hosts, or leave it out to allow announcements without hosts")
	}
	for i, path := range g.Paths {
		if path != "" && !strings.HasPrefix(path, "/") {
			c.fault(fmt.Sprintf("paths[%d]", i), "must begin with /")
		}
	}
}
