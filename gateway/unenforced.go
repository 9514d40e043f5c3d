package gateway

import (
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Unenforced returns a notice for each restriction that ends when the stored value of a key changes. before and after are
// nil if the store lacks the key; the value in the files is in effect then. t is nil on a node without a gateway.
func (t *Table) Unenforced(key string, before, after []byte) spec.Faults {
	c := t.ChangeSince(t)
	return c.Unenforced(key, before, after)
}

// Tightens reports whether a key rejects requests with the value after that it accepts with the value before, or no longer
// serves them. The arguments are the same as for Unenforced.
func (t *Table) Tightens(key string, before, after []byte) bool {
	removed := strings.HasPrefix(key, plan.RoutePrefix) && t.ValueInEffect(key, before) != nil && t.ValueInEffect(key, after) == nil
	return removed || len(t.Unenforced(key, after, before)) > 0
}

// Published returns a notice for each announced route that a change brings to the default listeners. It is fast unless the
// views are older than the table. t is nil on a node without a gateway, and the result is then empty.
func (t *Table) Published(before, after kv.View) spec.Faults {
	if t == nil || isEmpty(after, plan.InstancePrefix) {
		return nil
	}
	return plan.Published(t.plansOf(before, after))
}

// ValueInEffect returns the decoded value of a key, from the files if stored is nil. It returns nil if there is none, or if it
// is invalid or disabled. t is nil on a node without a gateway. The caller must not modify the result.
func (t *Table) ValueInEffect(key string, stored []byte) any {
	c := t.ChangeSince(t)
	return c.InEffect(c.After, key, stored)
}
