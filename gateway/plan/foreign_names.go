package plan

import (
	"iter"
	"net"
	"slices"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/netutil"
)

// This file indexes the names of other owners, which are the keys that the writer's token may not write. A name is something that a
// value claims, such as a host or a port, or refers to, such as a cluster. conflicts.go has an example, and uses the index.

// usesOf returns the names of the given kinds that the value of a key claims or refers to. Unlike spec.NameUses, it includes implied
// names: a route without hosts claims the host "", which stands for all hosts, and a tenant claims the id in its key. value may be
// nil.
func usesOf(key string, value any, kinds ...spec.NameKind) []spec.NameUse {
	uses := spec.NameUses(value, kinds...)
	add := func(field string, kind spec.NameKind, name string) {
		if slices.Contains(kinds, kind) {
			uses = append(uses, spec.NameUse{Field: field, Kind: kind, Name: name})
		}
	}
	switch v := value.(type) {
	case *spec.Route:
		if len(v.Hosts) == 0 && v.IsEnabled() && !v.IsSettings() {
			add("hosts", spec.ClaimsHost, "")
		}
	case *spec.Consumer:
		if len(v.Routes) == 0 {
			add("routes", spec.RefersToRoute, "*")
		}
		if v.Tenant == "" {
			add("tenant", spec.RefersToTenant, "")
		}
	case *spec.Tenant:
		add("", spec.ClaimsTenant, IDOf(key))
	case *spec.Tenancy:
		if v.Domain != "" {
			add("domain", spec.ClaimsHost, "*."+string(v.Domain))
		}
	case *spec.Certificate:
		if len(v.Hosts) > 0 { // on the listener https, the certificate is then offered only for these hosts
			return slices.DeleteFunc(uses, func(use spec.NameUse) bool {
				return use.Kind == spec.ClaimsHandshakes && use.Name == string(spec.ListenerHTTPS)
			})
		}
		hasKey := v.Key != "" || strings.Contains(v.Cert, "PRIVATE KEY-----")
		if hasKey && len(v.Listeners) == 0 && slices.Contains(kinds, spec.ClaimsServerName) {
			for _, host := range certs.HostsIn([]byte(v.Cert)) {
				add("cert", spec.ClaimsServerName, host)
			}
		}
	}
	return uses
}

// foreignNames returns an index of the names of one kind. It maps each name to the sorted keys of other owners that use it.
//
// A key with the host shop.example.com is also listed under "below *.example.com" and "below *.com", so that one lookup finds all
// hosts that a wildcard matches. An address is listed only if it is a loopback address, and then under its port.
func (c *writeCheck) foreignNames(kind spec.NameKind) map[string][]string {
	if byName, known := c.names[kind]; known {
		return byName
	}
	byName := map[string][]string{}
	for key, value := range c.after.values() {
		if c.Owns(key) {
			continue
		}
		for _, use := range usesOf(key, value, kind) {
			name := use.Name
			switch kind {
			case spec.ClaimsHost, spec.ClaimsServerName:
				for wildcard := range wildcardsOf(name) {
					byName[belowWildcard(wildcard)] = append(byName[belowWildcard(wildcard)], key)
				}
			case spec.RefersToAddress:
				name = loopbackPort(name)
			}
			if name != "" {
				byName[name] = append(byName[name], key)
			}
		}
	}
	if c.names == nil {
		c.names = map[spec.NameKind]map[string][]string{}
	}
	c.names[kind] = byName
	return byName
}

// otherOwnersKey returns the first key that belongs to another owner, uses the given name, and begins with prefix. It returns "" if
// there is none.
func (c *writeCheck) otherOwnersKey(kind spec.NameKind, name, prefix string) string {
	for _, key := range c.foreignNames(kind)[name] {
		if strings.HasPrefix(key, prefix) {
			return key
		}
	}
	return ""
}

// foreignUserOf returns a key of another owner that refers to the cluster, policy, listener, secret or certificate with the given
// key, or "".
func (c *writeCheck) foreignUserOf(key string) string {
	switch {
	case strings.HasPrefix(key, ClusterPrefix):
		return c.otherOwnersKey(spec.RefersToCluster, IDOf(key), "")
	case strings.HasPrefix(key, PolicyPrefix):
		return c.otherOwnersKey(spec.RefersToPolicy, IDOf(key), "")
	case strings.HasPrefix(key, ListenerPrefix):
		return c.otherOwnersKey(spec.RefersToListener, IDOf(key), "")
	case IsMaterial(key):
		return c.otherOwnersKey(spec.RefersToSecret, key, "")
	}
	return ""
}

// describe returns how a message refers to another owner's key. It hides the key of a consumer, which often contains a person's
// name.
func describe(key string) string {
	if strings.HasPrefix(key, ConsumerPrefix) {
		return "a consumer outside the token's prefixes"
	}
	return key
}

// values yields each key with every value that is served for it now or may be served later; these are the values of valuesOf. A key
// can therefore occur several times.
func (p *Plan) values() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for key, v := range p.Results.Under("") {
			for _, value := range p.valuesOf(key, v) {
				if value != nil && !yield(key, value) {
					return
				}
			}
		}
	}
}

// valuesOf returns the four values that a key can have, in this order: the static file's value, the store's value even if it is
// invalid, the last good value, and the announced route. A value that doesn't exist is nil. v is the key's entry in p.Results.
func (p *Plan) valuesOf(key string, v *Result) [4]any {
	all := [4]any{p.staticValue(key)}
	if stored := p.Versions.Get(key); stored != nil {
		all[1] = stored.Value
	}
	if v.Last != nil {
		all[2] = v.Last.Value
	}
	if v.Route != nil && v.Route.Layer == LayerAnnounced {
		all[3] = v.Route.Spec
	}
	return all
}

// staticValue returns the file's value of a key, or nil.
func (p *Plan) staticValue(key string) any {
	id := IDOf(key)
	switch strings.TrimSuffix(key, id) {
	case RoutePrefix:
		return valueIn(p.Static.Routes, id)
	case ClusterPrefix:
		return valueIn(p.Static.Clusters, id)
	case TenantPrefix:
		return valueIn(p.Static.Tenants, id)
	case ConsumerPrefix:
		return valueIn(p.Static.Consumers, id)
	case PolicyPrefix:
		return valueIn(p.Static.Policies, id)
	case RequirementPrefix:
		return valueIn(p.Static.Requirements, id)
	case ListenerPrefix:
		return valueIn(p.Static.NamedListeners, id)
	case CertificatePrefix:
		return valueIn(p.Static.Certs, id)
	case configPrefix:
		return p.Static.Config[id].Value
	}
	return nil
}

// valueIn returns values[id]. For a missing id it returns a nil interface, not an interface that holds a nil pointer.
func valueIn[T any](values map[string]*T, id string) any {
	if value := values[id]; value != nil {
		return value
	}
	return nil
}

// wildcardsOf yields the wildcards that match a host, the longest first: *.example.com and *.com for shop.example.com. If host is a
// wildcard itself, only the wider wildcards are yielded.
func wildcardsOf(host string) iter.Seq[string] {
	return func(yield func(string) bool) {
		name := strings.TrimPrefix(host, "*.")
		for i := range len(name) {
			if name[i] == '.' && !yield("*"+name[i:]) {
				return
			}
		}
	}
}

// belowWildcard returns the entry of foreignNames that lists the keys with a host that the wildcard matches.
func belowWildcard(wildcard string) string { return "below " + wildcard }

// within reports whether pattern is a wildcard that matches host or, if host is a wildcard too, all that host matches.
func within(host, pattern spec.Host) bool {
	_, wildcard := pattern.Wildcard()
	return wildcard && strings.HasSuffix(string(host), string(pattern[1:]))
}

// loopbackPort returns the port of a URL that leads to the node itself, or "".
func loopbackPort(url string) string {
	_, rest, _ := strings.Cut(url, "://")
	address, _, _ := strings.Cut(rest, "/")
	_, port, err := net.SplitHostPort(address)
	if err != nil || !netutil.IsLoopback(address) {
		return ""
	}
	return port
}
