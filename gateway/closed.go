package gateway

import (
	"cmp"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

const (
	maxClosed       = 20
	maxClosedReason = 1000 // bytes
)

// ClosedResource is a Kubernetes resource with routes that respond with an error, because it can't be served as written.
type ClosedResource struct {
	ManagedBy string `json:"managedBy" doc:"the resource"`
	Route     string `json:"route" doc:"id of its first closed route"`
	Reason    string `json:"reason" doc:"why that route is closed"`
}

// Closed returns the first 20 closed resources in the order of their routes' ids, and the number of the others.
func (t *Table) Closed() (first []ClosedResource, more int) {
	if t.plan.Counts.Generated == 0 {
		return nil, 0
	}
	seen := map[string]bool{}
	for _, r := range t.routes.Under("") {
		s := r.planned.Spec
		if !isClosed(s) || seen[s.ManagedBy] {
			continue
		}
		seen[s.ManagedBy] = true
		if len(first) < maxClosed {
			first = append(first, ClosedResource{ManagedBy: escape.Line(s.ManagedBy), Route: r.id, Reason: whyClosed(s)})
		}
	}
	return first, len(seen) - len(first)
}

func isClosed(r *spec.Route) bool { return r.ManagedBy != "" && r.Labels[plan.LabelClosed] == "true" }

// whyClosed returns "" unless the route is closed. The reason may quote what a namespace has written.
func whyClosed(r *spec.Route) string {
	if !isClosed(r) {
		return ""
	}
	return escape.Cut(escape.Line(cmp.Or(r.Description, "no reason is recorded")), maxClosedReason)
}
