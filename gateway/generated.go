package gateway

import (
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// claim returns the configured route that keeps generated routes away from a request, or nil. m is the request's match.
// See docs/design/kubernetes.md#namespaces.
func (g *guards) claim(q *routing.Request, m routing.Match) *route {
	// A generated route must not come between an announced route and its guard either.
	if g == nil || m.Rule == nil || !m.Rule.Managed && !m.Rule.Announced {
		return nil
	}
	if owner := g.ownerOfHost(q, m.Rule); owner != nil {
		return owner
	}
	t := g.compiler.Table
	if counts := &t.plan.Counts; counts.Generated == 0 || counts.Guarding == 0 && t.openAPI == nil && t.plan.Settings.Tenancy == nil {
		return nil
	}
	q.WithoutManaged = true
	defer func() { q.WithoutManaged = false }()
	found := t.trie.Claim(q, t.replaced, func(rule *routing.Rule) bool {
		return rule.Restricted || m.Rule.Managed && g.moreOpen(routeOf(m.Rule), routeOf(rule))
	})
	if found == nil && t.openAPI != nil {
		if own := t.preferOpenAPI(q, routing.Match{}).Rule; own != nil && own.Restricted {
			found = own
		}
	}
	return routeOf(found)
}

// hostAt is a host on a named listener, or on both default listeners if the name is empty.
type hostAt struct {
	host     spec.Host
	listener spec.ListenerName
}

func unlessDefault(listener spec.ListenerName) spec.ListenerName {
	if listener.IsDefault() {
		return ""
	}
	return listener
}

// ownerOfHost returns a configured route that names the host of a request, if a generated route would get it only through a
// wildcard, or because it has no hosts. A listener from the store is not shared: it belongs to one Gateway.
func (g *guards) ownerOfHost(q *routing.Request, taken *routing.Rule) *route {
	listener := spec.ListenerName(q.Listener)
	if !taken.Managed || slices.ContainsFunc(taken.Hosts, func(host string) bool { return host == string(q.Host) }) ||
		g.compiler.plan.Settings.Listeners[listener].Stored {
		return nil
	}
	g.findHosts.Do(func() {
		g.hosts = map[hostAt]*route{}
		for _, r := range g.compiler.routes.Under("") {
			if own := r.configured().planned; own.Layer != plan.LayerAnnounced && own.Spec.ManagedBy == "" {
				for _, host := range own.Spec.Hosts {
					for _, name := range own.Spec.ServedOn() {
						g.hosts[hostAt{host, unlessDefault(name)}] = r
					}
				}
			}
		}
	})
	return g.hosts[hostAt{spec.Host(q.Host), unlessDefault(listener)}]
}

// withoutGenerated returns the route that would serve a request if there were no generated routes.
func (g *guards) withoutGenerated(q *routing.Request) (*route, error) {
	q.WithoutManaged = true
	defer func() { q.WithoutManaged = false }()
	t := g.compiler.Table
	m := t.trie.Match(q)
	if t.openAPI != nil {
		m = t.preferOpenAPI(q, m)
	}
	return g.unclaimed(q, m)
}

// CallerSettings returns gateway/config/auth and gateway/config/tenancy, each of which may be nil. The caller must not
// modify them.
func (t *Table) CallerSettings() (*spec.Auth, *spec.Tenancy) {
	return t.plan.Settings.Auth, t.plan.Settings.Tenancy
}
