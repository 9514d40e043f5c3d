package certs

import (
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Scope limits where a certificate is offered. Such a certificate is never the default, and its own names don't count.
type Scope struct {
	Hosts     []spec.Host         // empty: any host
	Listeners []spec.ListenerName // empty: https
}

// noListener is not a valid name. A certificate that is confined to it is never offered, but its expiry is still reported.
const noListener = "(backends)"

// ScopeOf returns nil if c is offered everywhere.
func ScopeOf(c *spec.Certificate) *Scope {
	if c.BackendsOnly {
		return &Scope{Listeners: []spec.ListenerName{noListener}}
	}
	if len(c.Hosts)+len(c.Listeners) == 0 {
		return nil
	}
	return &Scope{c.Hosts, c.Listeners}
}

// scoped has the certificates with a Scope by listener, and then by the keys of ForHost or by anyHost.
type scoped map[string]map[string][]*Certificate

// anyHost is no name of a host, and no wildcard.
const anyHost = "*"

func indexScoped(lists [layers][]*Certificate) scoped {
	all := scoped{}
	for _, c := range (&table{layers: lists}).all {
		if c.Scope == nil {
			continue
		}
		listeners := c.Scope.Listeners
		if len(listeners) == 0 {
			listeners = []spec.ListenerName{defaultListener}
		}
		for _, listener := range listeners {
			byHost := all[string(listener)]
			if byHost == nil {
				byHost = map[string][]*Certificate{}
				all[string(listener)] = byHost
			}
			for _, host := range c.Scope.Hosts {
				key := strings.Trim(string(host), "*[]")
				byHost[key] = append(byHost[key], c)
			}
			if len(c.Scope.Hosts) == 0 {
				byHost[anyHost] = append(byHost[anyHost], c)
			}
		}
	}
	return all
}

// including returns a new list of the certificates whose Scope includes a host by a wildcard, or has no hosts.
func (s scoped) including(listener, host string) (list []*Certificate) {
	for i := range len(host) {
		if host[i] == '.' {
			list = append(list, s[listener][host[i:]]...)
		}
	}
	return append(list, s[listener][anyHost]...)
}

// HasOwn reports whether a listener of ListenAs offers only certificates whose Scope names it.
func (s *Store) HasOwn(listener string) bool { return s.table.Load().hasOwn(listener) }

func (t *table) hasOwn(listener string) bool {
	return listener != defaultListener && t.scoped[listener] != nil
}

func hasScope(c *Certificate) bool { return c.Scope != nil }

// unscoped may return list itself.
func unscoped(list []*Certificate) []*Certificate {
	if !slices.ContainsFunc(list, hasScope) {
		return list
	}
	return xslices.Without(list, hasScope)
}
