package requirement

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// Delivery says where a request goes.
type Delivery struct {
	// Clusters is from Set.ProtectedAs. It is nil if the gateway has the content itself.
	Clusters []string
	// Target is what the backend receives.
	Target []byte
	// Aside is set for a copy or a subrequest. Only rules with clusters select them.
	Aside bool
}

// selection finds the rules of one request.
type selection struct {
	Delivery
	x     *exchange.Exchange
	host  []byte
	rules []*Rule
	// The paths are read on first use. routed is sent without the prefix of a tenant.
	hasPaths              bool
	forwarded             *path // sent or changed
	sent, routed, changed path
	hostMemory            [256]byte
}

var selections = sync.Pool{New: func() any { return new(selection) }}

// Select calls found once for each rule that selects a request. It reads the client's host, target and tenant from x.
func (s *Set) Select(x *exchange.Exchange, d Delivery, found func(*Rule)) {
	if s == nil {
		return
	}
	q := selections.Get().(*selection)
	q.Delivery, q.x = d, x
	q.rules, q.hasPaths = q.rules[:0], false
	if s.hasHosts {
		q.host, _ = routing.Hostname(x.OriginalHost, q.hostMemory[:0]) // a request with an invalid host has no route
		q.try(s.byHost[string(q.host)])
	}
	for i := 0; s.hasWildcards && i < len(q.host); i++ {
		if q.host[i] == '.' {
			q.try(s.byHost[string(q.host[i:])])
		}
	}
	q.try(s.everywhere)
	if x.Tenant != "" {
		q.try(s.byTenant[x.Tenant])
	}
	for _, id := range d.Clusters {
		q.try(s.byCluster[id])
	}
	if len(s.bySegment) > 0 {
		q.readPaths()
		q.trySegments(s.bySegment, q.sent.folded)
		if q.forwarded != &q.sent {
			q.trySegments(s.bySegment, q.forwarded.folded)
		}
	}
	for _, r := range q.rules {
		if q.isSelectedBy(r) {
			found(r)
		}
	}
	selections.Put(q)
}

func (q *selection) try(rules []*Rule) {
	for _, r := range rules {
		if !slices.Contains(q.rules, r) {
			q.rules = append(q.rules, r)
		}
	}
}

func (q *selection) trySegments(by rulesBy, path []byte) {
	for len(path) > 0 {
		var segment []byte
		segment, path = nextSegment(path)
		q.try(by[string(segment)])
	}
}

func (q *selection) readPaths() {
	if q.hasPaths {
		return
	}
	q.hasPaths = true
	q.sent.read(q.x.OriginalTarget)
	q.forwarded = &q.sent
	if !bytes.Equal(q.Target, q.x.OriginalTarget) {
		q.forwarded = &q.changed
		q.changed.read(q.Target)
	}
	if q.x.PathPrefix != nil {
		whole, _ := routing.Canonical(q.sent.raw) // it is valid, and begins with the prefix unless middleware has changed the request
		q.routed.read(whole.Canonical[min(len(q.x.PathPrefix), len(whole.Canonical)):])
		q.routed.shifted, q.routed.moved = q.sent.shifted, q.sent.moved
	}
}

func (q *selection) isSelectedBy(r *Rule) bool {
	switch {
	case q.Aside && r.Clusters == nil, !r.hasCluster(q.Clusters):
		return false
	case r.Tenants != nil && !slices.Contains(r.Tenants, spec.TenantID(q.x.Tenant)):
		return false
	case r.hosts != nil && !slices.ContainsFunc(r.hosts, func(pattern string) bool { return isHostIn(q.host, pattern) }):
		return false
	case r.paths == nil && r.exceptPaths == nil:
		return true
	}
	q.readPaths()
	paths := []*path{&q.sent}
	if r.Clusters != nil {
		paths[0] = q.forwarded
	} else if q.x.PathPrefix != nil {
		paths = []*path{&q.sent, &q.routed}
	}
	selected := r.paths == nil
	for _, p := range paths {
		if slices.ContainsFunc(r.exceptPaths, p.isSurelyIn) {
			return false
		}
		selected = selected || slices.ContainsFunc(r.paths, p.mayBeIn)
	}
	return selected
}

func (r *Rule) hasCluster(ids []string) bool {
	return r.Clusters == nil || slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(r.Clusters, spec.ClusterID(id)) })
}

// isHostIn takes an element of Rule.hosts.
func isHostIn[T string | []byte](host T, pattern string) bool {
	if strings.HasPrefix(pattern, ".") && len(host) > len(pattern) {
		host = host[len(host)-len(pattern):]
	}
	return string(host) == pattern
}
