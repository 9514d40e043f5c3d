package gatewayapi

import (
	"cmp"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
)

// ForeignPolicy is an object of another product that may attach to ours, such as a SecurityPolicy of Envoy Gateway. Only the
// preview reads it.
type ForeignPolicy struct {
	kuberoutes.Head
	Kind string
	Spec struct {
		TargetRef                   *policyTarget
		TargetRefs, TargetSelectors []policyTarget
	}
}

// policyTarget selects objects by name or by labels.
type policyTarget struct {
	reference
	labelSelector
	Namespaces namespaces
}

// Routes returns the routes that the policy applies to, the oldest first. isPolicy is false if it has no targets.
func (p *ForeignPolicy) Routes(all kuberoutes.Objects) (names []string, isPolicy bool) {
	targets := slices.Concat(p.Spec.TargetRefs, p.Spec.TargetSelectors)
	if p.Spec.TargetRef != nil {
		targets = append(targets, *p.Spec.TargetRef)
	}
	if len(targets) == 0 {
		return nil, false
	}
	for _, kind := range routeKinds {
		for _, r := range kuberoutes.ByAge[*route](all, kind) {
			self := reference{Name: r.Metadata.Name}
			if slices.ContainsFunc(targets, func(t policyTarget) bool {
				t.Namespace = cmp.Or(t.Namespace, p.Metadata.Namespace)
				return t.covers(all, kind, r.Metadata.Namespace, self)
			}) {
				names = append(names, kuberoutes.RefOf(kind, r).String())
			}
		}
	}
	return names, true
}

// covers reports whether t selects the object that r refers to, or one whose policies that object inherits. namespace is the
// default of r. In doubt it says yes, such as for a route that names no listener.
func (t *policyTarget) covers(all kuberoutes.Objects, kind *kuberoutes.Kind, namespace string, r reference) bool {
	namespace = cmp.Or(r.Namespace, namespace)
	o := all[kind][kuberoutes.Name{Namespace: namespace, Name: r.Name}]
	if t.Kind == cmp.Or(r.Kind, kind.Name) {
		inNamespace := kind.Global || t.Namespace == namespace || cmp.Or(t.Namespaces.From, "Same") != "Same"
		inSection := t.SectionName == "" || r.SectionName == "" || t.SectionName == r.SectionName
		return inNamespace && inSection && (t.Name == r.Name || (t.Name == "" && (o == nil || t.matches(o.Meta().Labels))))
	}
	switch o := o.(type) {
	case *gateway:
		return t.covers(all, classes, "", reference{Name: o.Spec.GatewayClassName})
	case *listenerSet:
		return t.covers(all, gateways, namespace, o.Spec.ParentRef)
	case *route:
		for _, rule := range o.Spec.Rules {
			if slices.ContainsFunc(rule.BackendRefs, func(b backendRef) bool { return t.covers(all, kuberoutes.Services, namespace, b.reference) }) {
				return true
			}
		}
		return t.covers(all, kuberoutes.Namespaces, "", reference{Name: namespace}) || slices.ContainsFunc(o.Spec.ParentRefs, func(parent reference) bool {
			if parent.Kind == listenerSets.Name {
				return t.covers(all, listenerSets, namespace, parent)
			}
			return t.covers(all, gateways, namespace, parent)
		})
	}
	return false
}
