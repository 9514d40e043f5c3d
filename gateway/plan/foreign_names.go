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

// usesOf is spec.NameUses with the names that a value has without listing them. value may be nil.
func usesOf(key string, value any, kinds ...spec.NameKind) []spec.NameUse {
	uses := spec.NameUses(value, kinds...)
	add := func(field string, kind spec.NameKind, name string) {
		if slices.Contains(kinds, kind) {
			uses = append(uses, spec.NameUse{Field: field, Kind: kind, Name: name})
		}
	}
	switch v := value.(type) {
	case *spec.Route:
		if len(v.Hosts) == 0 && v.IsEnabled() {
			add("hosts", spec.ClaimsHost, "")
		}
	case *spec.Consumer:
		if len(v.Routes) == 0 {
			add("routes", spec.RefersToRoute, "*")
		}
	case *spec.Tenant:
		add("", spec.ClaimsTenant, IDOf(key))
	case *spec.Tenancy:
		if v.Domain != "" {
			add("domain", spec.ClaimsHost, "*."+string(v.Domain))
		}
	case *spec.Certificate:
		if len(v.Hosts) > 0 { // they limit it on https, which also offers other certificates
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

// foreignNames returns the sorted keys of other owners by the names of one kind that they have. A host is also listed as
// belowWildcard of each wildcard that matches it, and an address only as its loopbackPort.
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

// foreignKey returns the first key of another owner that has a name, and that begins with prefix, or "".
func (c *writeCheck) foreignKey(kind spec.NameKind, name, prefix string) string {
	for _, key := range c.foreignNames(kind)[name] {
		if strings.HasPrefix(key, prefix) {
			return key
		}
	}
	return ""
}

// foreignUserOf returns a key of another owner that refers to a key, or "".
func (c *writeCheck) foreignUserOf(key string) string {
	switch {
	case strings.HasPrefix(key, ClusterPrefix):
		return c.foreignKey(spec.RefersToCluster, IDOf(key), "")
	case strings.HasPrefix(key, PolicyPrefix):
		return c.foreignKey(spec.RefersToPolicy, IDOf(key), "")
	case strings.HasPrefix(key, ListenerPrefix):
		return c.foreignKey(spec.RefersToListener, IDOf(key), "")
	case IsMaterial(key):
		return c.foreignKey(spec.RefersToSecret, key, "")
	}
	return ""
}

// describe returns another owner's key for a message. The names of consumers are often the names of persons.
func describe(key string) string {
	if strings.HasPrefix(key, ConsumerPrefix) {
		return "a consumer outside the token's prefixes"
	}
	return key
}

// values yields the values of all keys that are served now or may be served later: the stored one even if it is invalid,
// the last good value, the file's value, and an announced route.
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

// valuesOf is like values, for one key. Those that don't exist are nil.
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

func valueIn[T any](values map[string]*T, id string) any {
	if value := values[id]; value != nil {
		return value
	}
	return nil
}

// wildcardsOf yields the other wildcards that match all names of a host, the longest first.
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

func belowWildcard(wildcard string) string { return "below " + wildcard }

// within reports whether pattern is a wildcard that matches all names of host.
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
