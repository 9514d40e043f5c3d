// Package review finds what a write opens in any state that nodes serve or will serve: stored, with a canary, after an
// undo, and with the files of other nodes. See docs/design/changes.md#later-writes.
package review

import (
	"context"
	"slices"

	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// Node reviews writes with one node's files.
type Node struct {
	Table *gateway.Table // nil on a node without a gateway
	// Find is gateway.Gateway.OwnershipViolations.
	Find func(current, candidate kv.View, w plan.Writer) (spec.Faults, error)
	// ClientOf returns who has announced an instance, if this node knows that. It is passed on as analysis.Change.ClientOf.
	ClientOf func(kv.Key) (plan.Announcer, bool)
	// HasOlderNodes is passed on as analysis.Change.HasOlderNodes.
	HasOlderNodes bool
}

// Of returns the Node with the live table of a gateway, which may be nil.
func Of(g *gateway.Gateway) Node {
	n := Node{Find: g.OwnershipViolations}
	if g != nil {
		n.Table = g.Table()
	}
	return n
}

// WriterOf returns the author of a token's writes, as package plan describes it.
func WriterOf(s keyscope.Scope) plan.Writer {
	owns := func(key string) bool {
		_, maintains := s.Maintains(key)
		return maintains || s.Covers(key)
	}
	return plan.Writer{Owns: owns, Hosts: s.Hosts, Paths: s.Paths}
}

// After returns the view that results from ops.
func After(view kv.View, ops []kv.Op) (kv.View, error) {
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	if err != nil || commit.Rev.IsZero() {
		return view, err
	}
	return view.Apply(commit)
}

// OwnershipViolations returns the faults of a token's write in the first state that has any. See plan.OwnershipViolations.
func (n Node) OwnershipViolations(current, candidate kv.View, scope keyscope.Scope) (spec.Faults, error) {
	for _, s := range rollout.States(current) {
		faults, err := n.Find(s.View(), s.After(candidate), WriterOf(scope))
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

// PendingOwnershipViolations returns the pending values of a rollout that a later write turns into ownership violations of their author.
func (n Node) PendingOwnershipViolations(kind rollout.Kind, current, candidate kv.View, author plan.Writer) (found spec.Faults) {
	// A fault names only one route, so an old one could hide that the value also takes requests from a new route.
	withOldRoutes := author
	withOldRoutes.Owns = func(key string) bool {
		isOldRoute := kv.Under(plan.RoutePrefix, kv.Key(key)) && !plan.Written(kv.Key(key), current, candidate)
		return author.Owns(key) || isOldRoute
	}
	for _, s := range rollout.States(current) {
		without := s.Without(kind)
		if len(without.Pending) == len(s.Pending) {
			continue
		}
		for _, w := range []plan.Writer{author, withOldRoutes} {
			// The patterns of both versions have passed the check that could fail here.
			faults, _ := n.Find(without.After(candidate), s.After(candidate), w)
			if len(faults) > 0 {
				known, _ := n.Find(without.View(), s.View(), w)
				found = append(found, slices.DeleteFunc(faults, func(f spec.Fault) bool { return slices.Contains(known, f) || !author.Owns(f.Key) })...)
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

// Effects returns the findings that are new with a write of keys. A node without a gateway only compares their values.
func (n Node) Effects(ctx context.Context, before, after kv.View, keys []kv.Key, scope keyscope.Scope) analysis.Report {
	if n.Table == nil {
		report := analysis.Of(analysis.RestrictionEnded, n.Opened(before, after, keys)...)
		if scope.Limited() {
			report = append(report, analysis.Of(analysis.RequestsTaken, n.Table.Takeovers(before, after, WriterOf(scope))...)...)
		}
		return report
	}
	return analysis.Review(n.change(ctx, before, after, scope))
}

// change describes a write by a token with a scope. Its review ends with ctx.
func (n Node) change(ctx context.Context, before, after kv.View, scope keyscope.Scope) analysis.Change {
	change := n.Table.Change(before, after)
	change.Done = ctx.Done()
	change.ClientOf, change.HasOlderNodes = n.ClientOf, n.HasOlderNodes
	if scope.Limited() {
		change.Writer = new(WriterOf(scope))
	}
	return change
}
