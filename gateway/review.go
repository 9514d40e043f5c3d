package gateway

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Published returns a notice for each announced route that a change brings to the default listeners. It is fast unless the
// views are older than the table. t is nil on a node without a gateway, and the result is then empty.
func (t *Table) Published(before, after kv.View) spec.Faults {
	if t == nil || !hasInstances(after) {
		return nil
	}
	g := t.gateway
	g.mu.Lock()
	defer g.mu.Unlock()
	old := plan.New(t.plan, t.plan.Static, before, g.environment())
	if old.Counts.WithListeners+old.Counts.Hidden == 0 {
		return nil
	}
	return plan.Published(old, plan.New(old, t.plan.Static, after, g.environment()))
}

// PublishedSince is like Published, for the change from an earlier table.
func (t *Table) PublishedSince(earlier *Table) spec.Faults {
	return plan.Published(earlier.plan, t.plan)
}

func hasInstances(view kv.View) bool {
	for range view.Under(plan.InstancePrefix) {
		return true
	}
	return false
}

// ValueInEffect returns the decoded value of a key, from the files if stored is nil. It returns nil if there is none, or if it
// is invalid or disabled. t is nil on a node without a gateway. The caller must not modify the result.
func (t *Table) ValueInEffect(key string, stored []byte) any { return t.inEffect(key, stored) }
