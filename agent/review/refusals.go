package review

import (
	"context"

	"grapevine/gateway/analysis"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Replacement is a whole value as its author has written it, who may not have seen the stored one.
type Replacement struct {
	Key  kv.Key
	Data []byte // nil for the earlier value in an undo
	Form spec.Form
}

// Refusals returns the findings for which an operator's write is refused, and the keys on whose values it depends that there
// are no others. A node without a gateway only judges the replacements. The error comes from ctx, whose end leaves the
// findings incomplete.
func (n Node) Refusals(ctx context.Context, before, after kv.View, replacements []Replacement) (report analysis.Report, premises []kv.Key, err error) {
	change := n.Table.Change(before, after)
	change.Done = ctx.Done()
	for _, r := range replacements {
		premises = append(premises, r.Key)
		stored, next := storedRoute(before, r.Key), storedRoute(after, r.Key)
		if stored == nil || next == nil {
			continue
		}
		if r.Data == nil {
			report = append(report, analysis.Undone(change, string(r.Key), stored, next)...)
			continue
		}
		merged, _ := spec.Merge(string(r.Key), spec.Encode(stored), r.Data, r.Form) // it is readable even if its fields conflict
		if route, isRoute := merged.Value.(*spec.Route); isRoute {
			stored = route
		}
		report = append(report, analysis.Omitted(change, string(r.Key), stored, next)...)
	}
	if n.Table == nil {
		return report, premises, nil
	}
	for _, key := range analysis.Protectors(change) {
		premises = append(premises, kv.Key(key))
	}
	report = append(report, analysis.Refusals(change)...)
	return report, premises, ctx.Err()
}

// storedRoute returns nil unless the view has a readable route with this key.
func storedRoute(view kv.View, key kv.Key) *spec.Route {
	entry, there := view.Get(key)
	if !there {
		return nil
	}
	decoded, _ := spec.DecodeStored(string(key), entry.Value) // an invalid route has restrictions too
	route, _ := decoded.Value.(*spec.Route)
	return route
}
