// Package review finds what a write opens in any state that nodes serve or will serve: stored, with a canary, after an
// undo, and with the files of other nodes. See docs/design/changes.md#later-writes.
package review

import (
	"slices"

	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout"
	"grapevine/kv"
)

// Node reviews writes with one node's files.
type Node struct {
	Table *gateway.Table // nil on a node without a gateway
	// Find is gateway.Gateway.Intrusions.
	Find func(current, candidate kv.View, owns func(key string) bool) (spec.Faults, error)
}

// Of returns the Node with the live table of a gateway, which may be nil.
func Of(g *gateway.Gateway) Node {
	n := Node{Find: g.Intrusions}
	if g != nil {
		n.Table = g.Table()
	}
	return n
}

// Scope is the prefixes of a token.
type Scope []string

// Covers reports whether a key is below one of the prefixes.
func (s Scope) Covers(key string) bool {
	return slices.ContainsFunc(s, func(prefix string) bool { return kv.Under(prefix, kv.Key(key)) })
}

// After returns the view that results from ops.
func After(view kv.View, ops []kv.Op) (kv.View, error) {
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	if err != nil || commit.Rev.IsZero() {
		return view, err
	}
	return view.Apply(commit)
}

// Intrusions returns the faults of a token's write in the first state that has any. See plan.Intrusions.
func (n Node) Intrusions(current, candidate kv.View, scope Scope) (spec.Faults, error) {
	for _, s := range rollout.States(current) {
		faults, err := n.Find(s.View(), s.After(candidate), scope.Covers)
		if err == nil && len(faults) == 0 {
			continue
		}
		for i := range faults {
			for _, r := range s.Pending {
				faults[i].Problem += " (" + When(r.Kind) + ")"
			}
		}
		return faults, err
	}
	return nil, nil
}

// When returns the condition under which the changes of a rollout are served, for a message.
func When(kind rollout.Kind) string {
	if kind == rollout.Canary {
		return "with the running canary"
	}
	return "if the unconfirmed change is reverted"
}

// PendingIntrusions returns the pending values of a rollout that a later write turns into intrusions of the party that owns
// some keys.
func (n Node) PendingIntrusions(kind rollout.Kind, current, candidate kv.View, owns func(key string) bool) (found spec.Faults) {
	// A fault names only one route, so an old one could hide that the value also takes requests from a new route.
	oldRoutesToo := func(key string) bool {
		return owns(key) || kv.Under(plan.RoutePrefix, kv.Key(key)) && !plan.Written(kv.Key(key), current, candidate)
	}
	for _, s := range rollout.States(current) {
		without := s.Without(kind)
		if len(without.Pending) == len(s.Pending) {
			continue
		}
		for _, ignored := range []func(string) bool{owns, oldRoutesToo} {
			// The patterns of both versions have passed the check that could fail here.
			faults, _ := n.Find(without.After(candidate), s.After(candidate), ignored)
			if len(faults) > 0 {
				known, _ := n.Find(without.View(), s.View(), ignored)
				found = append(found, slices.DeleteFunc(faults, func(f spec.Fault) bool { return slices.Contains(known, f) || !owns(f.Key) })...)
			}
		}
	}
	plan.SortFaults(found)
	return slices.CompactFunc(found, func(a, b spec.Fault) bool { return a.Key == b.Key })
}

// Opened returns a notice for each restriction that ends when keys change from one view to another.
func (n Node) Opened(before, after kv.View, keys []kv.Key) (notices spec.Faults) {
	for _, key := range keys {
		was, _ := before.Get(key)
		is, _ := after.Get(key)
		notices = append(notices, n.Table.Unenforced(string(key), was.Value, is.Value)...)
	}
	return append(notices, n.Table.Published(before, after)...)
}
