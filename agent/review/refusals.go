package review

import (
	"cmp"
	"context"

	"grapevine/gateway/analysis"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// Replacement is a write of a whole value, in the form that its author has sent. The author may not have seen the stored value,
// and so may drop its restrictions by mistake.
type Replacement struct {
	Key  kv.Key
	Data []byte // nil for the earlier value in an undo
	Form spec.Form
}

// Refusals returns the findings for which an operator's write is refused. premises are the keys on which that result depends. If
// one of them changes before the write is committed, the write must be checked again.
//
// A node without a gateway checks only the replacements. An error means that ctx has ended, so that the findings are incomplete.
func (n Node) Refusals(ctx context.Context, before, after kv.View, scope keyscope.Scope, replacements []Replacement) (report analysis.Report, premises []kv.Key, err error) {
	change := n.change(ctx, before, after, scope)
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
		both, _ := merged.Value.(*spec.Route)
		report = append(report, analysis.Omitted(change, string(r.Key), stored, cmp.Or(both, stored), next)...)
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
