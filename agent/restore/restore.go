// Package restore computes the transactions that bring the store back to an earlier state, from its history or from a
// snapshot. They are ordinary writes, so the history is never rewritten. See
// docs/design/replication.md#rollback-and-restore.
package restore

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"grapevine/agent/secrets"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/rollout/unfinished"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Change is a key that differs between two states. Before or After is nil if the key doesn't exist in that state.
type Change struct {
	Key           kv.Key
	Before, After *kv.Entry
}

// Diff returns the operators' keys whose values differ, sorted by key. A secret that was only encrypted with another key
// doesn't differ.
func Diff(before, after iter.Seq[kv.Entry]) (changes []Change) {
	old := map[kv.Key]*kv.Entry{}
	for e := range before {
		if e.Own == nil {
			old[e.Key] = &e
		}
	}
	for e := range after {
		if was := old[e.Key]; e.Own == nil && (was == nil || !same(e.Key, was.Value, e.Value)) {
			changes = append(changes, Change{Key: e.Key, Before: was, After: &e})
		}
		delete(old, e.Key)
	}
	for key, was := range old {
		changes = append(changes, Change{Key: key, Before: was})
	}
	xslices.SortBy(changes, func(c Change) kv.Key { return c.Key })
	return changes
}

// same reports whether two values of a key are equal, apart from how their secrets are encrypted.
func same(key kv.Key, a, b []byte) bool {
	return bytes.Equal(a, b) || secrets.Has(key, a) && bytes.Equal(secrets.Redact(a), secrets.Redact(b))
}

// size returns what the changes count towards kv.MaxTxnOps and kv.MaxTxnBytes.
func size(changes ...Change) (ops, bytes int) {
	for _, c := range changes {
		bytes += 2 * len(c.Key)
		if c.After != nil {
			bytes += len(c.After.Value)
		}
	}
	return 2 * len(changes), bytes
}

// Transactions returns the transactions that make the changes: one if they fit, and otherwise several, which must be
// written in order. A transaction only succeeds if its keys still have the revisions in Change.Before.
func Transactions(changes []Change) []kv.Txn { return divide(changes, kv.MaxTxnOps, kv.MaxTxnBytes) }

// Parts is like Transactions, but leaves room in each transaction for an unfinished.Record and its comparison. It returns at least one.
func Parts(changes []Change) []kv.Txn {
	if len(changes) == 0 {
		return []kv.Txn{{}}
	}
	return divide(changes, kv.MaxTxnOps-2, kv.MaxTxnBytes-2*len(unfinished.Key)-kv.MaxValueBytes)
}

func divide(changes []Change, maxOps, maxBytes int) (txns []kv.Txn) {
	var named map[kv.Key]bool // within one transaction, the order doesn't matter
	if ops, bytes := size(changes...); ops > maxOps || bytes > maxBytes {
		named = namedRoutes(changes)
	}
	ops, bytes := 0, 0
	byRank := func(a, b Change) int { return a.rank(named[a.Key]) - b.rank(named[b.Key]) }
	for _, c := range slices.SortedStableFunc(slices.Values(changes), byRank) {
		moreOps, moreBytes := size(c)
		if ops, bytes = ops+moreOps, bytes+moreBytes; txns == nil || ops > maxOps || bytes > maxBytes {
			txns, ops, bytes = append(txns, kv.Txn{}), moreOps, moreBytes
		}
		c.addTo(&txns[len(txns)-1])
	}
	return txns
}

// addTo adds the change to a transaction, with the condition that the key is still as in c.Before.
func (c Change) addTo(t *kv.Txn) {
	compare, op := kv.IfAbsent(c.Key), kv.Delete(c.Key)
	if c.Before != nil {
		compare.Target, compare.Rev = kv.TargetModRev, c.Before.ModRev
	}
	if c.After != nil {
		op = kv.Put(c.Key, c.After.Value)
	}
	t.Compare, t.Then = append(t.Compare, compare), append(t.Then, op)
}

// namedRoutes returns the keys of the routes whose backends another changed route or tenant may use as its cluster. Such a route
// must be written before its users.
func namedRoutes(changes []Change) map[kv.Key]bool {
	named := map[kv.Key]bool{}
	for _, c := range changes {
		if !kv.Under(plan.RoutePrefix, c.Key) && !kv.Under(plan.TenantPrefix, c.Key) {
			continue
		}
		decoded, _ := spec.DecodeStored(string(c.Key), cmp.Or(c.After, c.Before).Value) // the write reports an invalid value
		for _, id := range plan.ClustersNamed(string(c.Key), decoded.Value) {
			named[kv.Key(plan.RoutePrefix+id)] = true
		}
	}
	return named
}

// writeOrder lists prefixes so that a key comes before the keys that refer to it.
var writeOrder = []string{
	"gateway/secrets", "gateway/certs", "gateway/policies", "gateway/listeners", "gateway/clusters", "gateway/config", "gateway/consumers",
	requirementsPrefix, "gateway/tenants", "gateway/routes", "",
}

// rank returns the position of a change in a restore that needs several transactions. The state after each transaction must be
// valid, so the order is:
//
//   - the end of a canary;
//   - the keys of applications that free space, since nothing refers to them;
//   - new or changed requirements, revocations and blocks;
//   - the other new or changed keys, in writeOrder;
//   - deletions, in the opposite order.
//
// isCluster is set for a route whose backends are the cluster of other keys.
func (c Change) rank(isCluster bool) int {
	if c.Key == rollout.Canary.Key() {
		return -2
	}
	shrinks := c.After == nil || c.Before != nil && len(c.After.Value) < len(c.Before.Value)
	if shrinks && !kv.Under("gateway", c.Key) && !kv.Under("cluster", c.Key) {
		return -1
	}
	protects := KindOf(c.Key) == Requirements || isBan(c.Key)
	if c.After != nil && protects { // blocks are only added to an empty cluster, so a second attempt would miss them
		return 0
	}
	i := slices.IndexFunc(writeOrder, func(prefix string) bool { return kv.Under(prefix, c.Key) })
	if isCluster {
		i = slices.Index(writeOrder, requirementsPrefix) // just before the tenants and routes that may use it
	}
	if c.After == nil {
		return 2*len(writeOrder) - i
	}
	return i
}

// Result returns the view that results from the transactions. It writes nothing.
func Result(view kv.View, txns []kv.Txn) (kv.View, error) {
	for _, t := range txns {
		commit, _, err := view.Resolve(t)
		if err == nil {
			view, err = view.Apply(commit)
		}
		if err != nil {
			return kv.View{}, err
		}
	}
	return view, nil
}
