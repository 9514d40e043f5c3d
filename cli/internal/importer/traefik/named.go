package traefik

import (
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// namedEntryPoint is an entry point that becomes a named listener.
type namedEntryPoint struct {
	name   spec.ListenerName
	scheme string
}

func (c *converter) converts(entryPoint string) bool {
	return slices.Contains(c.EntryPoints, entryPoint) || c.named[entryPoint] != nil
}

// addListeners adds a listener for each entry point that a router names, and that the default listeners don't replace.
// One that only redirects has no routes.
func (c *converter) addListeners() {
	used, secure := map[string]bool{}, map[string]bool{}
	for router := range source.WithinLimits(c.routers.all) {
		for _, name := range source.Texts[string](router.Get("entryPoints")) {
			used[name], secure[name] = true, secure[name] || tlsOf(router) != nil
		}
	}
	for _, entry := range c.entryPoints.all {
		if !used[entry.Name] || c.converts(entry.Name) || entry.Get("http", "redirections") != nil || len(c.named) == spec.MaxListeners {
			continue
		}
		e, l := &namedEntryPoint{scheme: "http"}, &spec.Listener{}
		if secure[entry.Name] || tlsOf(entry.Get("http")) != nil {
			e.scheme = "https"
		}
		if l.Address.UnmarshalText([]byte(e.scheme+"://"+strings.TrimSuffix(entry.Get("address").Text(), "/tcp"))) != nil {
			continue
		}
		if e.name.UnmarshalText([]byte(c.ID("listeners", entry.Name))) != nil || e.name.IsDefault() {
			e.name = spec.ListenerName(c.ID("listeners", entry.Name+"-routes"))
		}
		l.TrustedProxies = source.Texts[spec.TrustedProxy](entry.Get("forwardedHeaders", "trustedIPs"))
		c.trustsProxy = c.trustsProxy || l.TrustedProxies != nil
		l.ProxyProtocol = source.Texts[spec.TrustedProxy](entry.Get("proxyProtocol", "trustedIPs"))
		if c.Add("listeners", string(e.name), l, entry) {
			importer.Put(&c.named, entry.Name, e)
		}
	}
}
