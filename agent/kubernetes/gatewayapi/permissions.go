package gatewayapi

import (
	"cmp"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
)

// is reports whether r refers to a kind of an API group. That group, and defaultKind, are the defaults of r.
func (r *reference) is(apiGroup, kind, defaultKind string) bool {
	return (r.Group == nil || *r.Group == apiGroup) && cmp.Or(r.Kind, defaultKind) == kind
}

// permits reports whether from may refer to an object of the core API.
func (t *translation) permits(from, to kuberoutes.Ref) bool {
	return from.Namespace == to.Namespace || slices.ContainsFunc(t.grants[to.Namespace], func(g *referenceGrant) bool {
		return slices.ContainsFunc(g.Spec.From, func(r reference) bool { return r.is(group, from.Kind, "") && r.Namespace == from.Namespace }) &&
			slices.ContainsFunc(g.Spec.To, func(r reference) bool { return r.is("", to.Kind, "") && (r.Name == "" || r.Name == to.Name) })
	})
}

// selects reports whether n, which belongs to an object in the namespace own, selects another namespace.
func (t *translation) selects(n namespaces, own, other string) bool {
	if n.From != "Selector" {
		return n.From == "All" || n.From == "Same" && own == other
	}
	namespace := t.namespace(other)
	if namespace == nil || n.Selector == nil { // without its labels, NotIn would select it
		return false
	}
	return n.Selector.matches(namespace.Metadata.Labels)
}

func (s *labelSelector) matches(labels map[string]string) bool {
	for name, want := range s.MatchLabels {
		if value, has := labels[name]; !has || value != want {
			return false
		}
	}
	for _, e := range s.MatchExpressions {
		value, has := labels[e.Key]
		listed := has && slices.Contains(e.Values, value)
		if holds := map[string]bool{"In": listed, "NotIn": !listed, "Exists": has, "DoesNotExist": !has}; !holds[e.Operator] {
			return false
		}
	}
	return true
}

func (t *translation) namespace(name string) *kuberoutes.Head {
	return kuberoutes.Get[*kuberoutes.Head](t.Objects, kuberoutes.Namespaces, "", name)
}
