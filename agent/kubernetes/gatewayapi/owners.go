package gatewayapi

import (
	"iter"
	"maps"

	"grapevine/agent/kubernetes/kuberoutes"
)

// hostOwners gives each host of the shared address to one namespace. The present owner comes before the oldest resource,
// because a host can be added to a resource of any age.
type hostOwners struct {
	present   map[string]string // namespaces, or kuberoutes.Operator
	ingresses map[string]*kuberoutes.Metadata
	claimed   map[string]kuberoutes.Ref // the first resource of this translation with each host
}

func newHostOwners(in *kuberoutes.Input) hostOwners {
	h := hostOwners{ingresses: in.IngressHosts, claimed: map[string]kuberoutes.Ref{}}
	if in.HostOwners != nil && len(in.Objects[gateways]) > 0 {
		h.present = in.HostOwners()
	}
	return h
}

// claim reports whether the host belongs to the namespace of a resource from now on.
func (h *hostOwners) claim(host string, by kuberoutes.Ref, m *kuberoutes.Metadata) bool {
	if first, taken := h.claimed[host]; taken {
		return first.Namespace == by.Namespace
	}
	if h.present[host] != by.Namespace && !h.isFree(host, m) {
		return false
	}
	h.claimed[host] = by
	return true
}

// isFree reports whether no other namespace has the host, the nearest wildcard above it, or a host below it.
func (h *hostOwners) isFree(host string, m *kuberoutes.Metadata) bool {
	if owner := h.of(host, m); owner != "" && owner != m.Namespace {
		return false
	}
	if owner := h.nearest(host, m); owner != "" && owner != m.Namespace && owner != kuberoutes.Operator {
		return false
	}
	if !isWildcard(host) {
		return true
	}
	for _, names := range []iter.Seq[string]{maps.Keys(h.present), maps.Keys(h.claimed), maps.Keys(h.ingresses)} {
		for name := range names {
			if !covers(host, name) {
				continue
			}
			// The gateway keeps wildcards away from the hosts that an operator names exactly.
			if owner := h.of(name, m); owner != "" && owner != m.Namespace && (owner != kuberoutes.Operator || isWildcard(name)) {
				return false
			}
		}
	}
	return true
}

// nearest returns the owner of a host, or else of the nearest wildcard above it, or "".
func (h *hostOwners) nearest(host string, m *kuberoutes.Metadata) string {
	for name := range hostAndWildcards(host) {
		if owner := h.of(name, m); owner != "" {
			return owner
		}
	}
	return ""
}

// of returns the owner of exactly this host, or "". An Ingress that doesn't have it yet counts unless m is older.
func (h *hostOwners) of(host string, m *kuberoutes.Metadata) string {
	if first, taken := h.claimed[host]; taken {
		return first.Namespace
	}
	if i := h.ingresses[host]; i != nil && !i.CreationTimestamp.After(m.CreationTimestamp) {
		return i.Namespace
	}
	return h.present[host]
}
