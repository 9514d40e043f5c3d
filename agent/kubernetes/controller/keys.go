package controller

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/restore"
	"grapevine/gateway/discovery"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Author is the author of generated keys in the history.
const Author = "controller:kubernetes"

// discoverTime limits how long routes wait for the instances of their new clusters.
const discoverTime = 2 * time.Second

// errConflict means that a key has changed since it was read.
var errConflict = errors.New("a key was changed by another write")

// keys compares the generated keys in the store with the wanted ones, and writes the differences.
type keys struct {
	*Options
	view   kv.View
	fence  kv.Rev // of spec.ControllerKey, after the last write that this session knows
	stored map[kv.Key]*generated
	round  uint64 // counts the comparisons
	// deleting are the keys that the last write tried to delete. retained are those that the next attempt leaves.
	deleting []kv.Key
	retained map[kv.Key]bool
}

// generated describes a generated key in the view.
type generated struct {
	rev   kv.Rev
	owner string
	value any    // the translation's value that it is known to equal, or nil
	round uint64 // the last one in which it was wanted
}

func newKeys(o *Options) *keys {
	k := &keys{Options: o, stored: map[kv.Key]*generated{}, retained: map[kv.Key]bool{}}
	k.refresh()
	k.fence = k.revOf(spec.ControllerKey)
	return k
}

func (k *keys) revOf(key kv.Key) kv.Rev {
	entry, _ := k.view.Get(key)
	return entry.ModRev
}

// refresh reads the store's changes. It reports whether any concerns a controller.
func (k *keys) refresh() (concerned bool) {
	before := k.view
	k.view = k.Store.View()
	if k.view.Head() == before.Head() {
		return false
	}
	changed, known := k.view.ChangedSince(before)
	if !known {
		changed = slices.Collect(maps.Keys(k.stored))
		for entry := range k.view.Under("gateway") {
			changed = append(changed, entry.Key)
		}
	}
	for _, key := range changed {
		entry, _ := k.view.Get(key)
		switch owner, old := spec.ManagerOf(string(key), entry.Value), k.stored[key]; {
		case owner == "":
			delete(k.stored, key)
			concerned = concerned || old != nil
		case old == nil || old.rev != entry.ModRev || !known:
			k.stored[key], concerned = &generated{rev: entry.ModRev, owner: owner}, true
		}
	}
	return concerned || k.revOf(spec.ControllerKey) != k.fence
}

// change is a difference. want is nil for a deletion.
type change struct {
	restore.Change
	want  *kuberoutes.Key
	owner string
}

// write makes the generated keys equal to the wanted ones, without the skipped ones. The error may be spec.Faults,
// errConflict or errOvertaken.
func (k *keys) write(ctx context.Context, wanted []kuberoutes.Key, skipped map[kv.Key]bool) error {
	k.refresh()
	if k.revOf(spec.ControllerKey) != k.fence {
		return errOvertaken
	}
	changes, faults := k.compare(wanted, skipped)
	if faults != nil {
		return faults
	}
	first, rest, awaited := k.divide(changes)
	early, late := transactions(first), transactions(rest)
	// Without this check, the first transactions would be written and undone again and again.
	if all := slices.Concat(early, late); len(all) > 0 {
		result, err := restore.Result(k.view, all)
		if err == nil {
			err = k.Check(k.view, result)
		}
		if err != nil {
			return err
		}
	}
	if err := k.commit(ctx, early, first); err != nil {
		return err
	}
	k.awaitLists(ctx, awaited)
	return k.commit(ctx, late, rest)
}

// awaitLists waits until all gateways have some lists of instances, for at most discoverTime. Lists travel by gossip, so a later
// write could reach a node before them.
func (k *keys) awaitLists(ctx context.Context, awaited []discovery.Location) {
	ctx, cancel := context.WithTimeout(ctx, discoverTime)
	defer cancel()
	missing := slices.Clone(awaited)
	err := sleep.Until(ctx, k.Store.Changed, func() bool {
		missing = slices.DeleteFunc(missing, k.isListed)
		return len(missing) == 0
	})
	if err != nil || k.AwaitOwned == nil { // if discovery fails, it has its own alarm
		return
	}
	owners := map[kv.OwnerID]bool{}
	for _, at := range awaited {
		for entry := range k.Store.View().Under(string(at)) {
			if entry.Own != nil {
				owners[entry.Own.Owner] = true
			}
		}
	}
	for owner := range owners {
		k.AwaitOwned(ctx, owner)
	}
}

// compare returns the changes that lead to the wanted keys. It encodes only values that it has not seen.
func (k *keys) compare(wanted []kuberoutes.Key, skipped map[kv.Key]bool) (changes []change, faults spec.Faults) {
	k.round++
	for i := range wanted {
		want, key := &wanted[i], kv.Key(wanted[i].Key)
		old := k.stored[key]
		if skipped[key] || old != nil && old.round == k.round {
			continue
		}
		if old != nil {
			old.round = k.round
			if old.value == want.Value {
				continue
			}
		}
		entry, exists := k.view.Get(key)
		if exists && old == nil {
			faults = append(faults, spec.Fault{Key: want.Key, Problem: "an operator's key has the id " + plan.IDOf(want.Key)})
			continue
		}
		value, invalid := k.encode(want, entry.Value)
		c := change{restore.Change{Key: key, After: &kv.Entry{Value: value}}, want, want.Owner.String()}
		switch {
		case invalid != nil:
			faults = append(faults, invalid...)
		case !exists:
			changes = append(changes, c)
		case bytes.Equal(value, entry.Value):
			old.value = want.Value
		default:
			c.Before = &entry
			changes = append(changes, c)
		}
	}
	k.deleting = nil
	for key, old := range k.stored {
		if old.round != k.round && !k.retained[key] {
			entry, _ := k.view.Get(key)
			changes, k.deleting = append(changes, change{Change: restore.Change{Key: key, Before: &entry}, owner: old.owner}), append(k.deleting, key)
		}
	}
	return changes, faults
}

// retain keeps the keys that an operator's keys still need, if the faults are about those. It reports whether there are any.
// Routes are always deleted, because nothing refers to them.
func (k *keys) retain(faults spec.Faults) bool {
	needed := xslices.Without(k.deleting, func(key kv.Key) bool { return kv.Under(plan.RoutePrefix, key) })
	named := xslices.Without(needed, func(key kv.Key) bool {
		return !slices.ContainsFunc(faults, func(f spec.Fault) bool { return strings.Contains(f.Value+f.Problem, plan.IDOf(string(key))) })
	})
	if len(named) > 0 {
		needed = named
	}
	for _, key := range needed {
		k.retained[key] = true
	}
	return len(needed) > 0
}

// divide returns the changes that must be written before the rest: new clusters whose instances are not known yet, with the
// new keys that they may refer to. Their routes would respond with 503 until the awaited lists exist.
func (k *keys) divide(changes []change) (first, rest []change, awaited []discovery.Location) {
	for _, c := range changes {
		if c.Before != nil || kv.Under(plan.RoutePrefix, c.Key) || kv.Under(plan.ListenerPrefix, c.Key) {
			rest = append(rest, c)
			continue
		}
		first = append(first, c)
		if cluster, ok := c.want.Value.(*spec.Cluster); ok && cluster.Discover != nil && !k.isListed(discovery.Locate(cluster.Discover.String())) {
			awaited = append(awaited, discovery.Locate(cluster.Discover.String()))
		}
	}
	if awaited == nil {
		return nil, changes, nil
	}
	return first, rest, awaited
}

func (k *keys) isListed(at discovery.Location) bool {
	for range k.Store.View().Under(string(at)) {
		return true
	}
	return false
}

// transactions returns one transaction if the changes fit, with room for the fence. Otherwise, no key refers to a missing one
// in between, and routes that restrict access are the first to be written and the last to be deleted.
func transactions(changes []change) (txns []kv.Txn) {
	const reserve = 4<<10 + maxRecord // bytes for the fence
	var sorted [2][]restore.Change
	for _, c := range changes {
		position := 0
		if kv.Under(plan.RoutePrefix, c.Key) {
			var route *spec.Route
			if c.want != nil {
				route, _ = c.want.Value.(*spec.Route)
			} else {
				route, _ = plan.Decode(c.Key, c.Before.Value, kv.Rev{}).Value.(*spec.Route)
			}
			if closed := route == nil || route.RestrictsAccess() || route.Respond != nil; closed == (c.want == nil) {
				position = 1
			}
		}
		sorted[position] = append(sorted[position], c.Change)
	}
	size := 0
	for _, t := range restore.Transactions(slices.Concat(sorted[:]...)) {
		for i, op := range t.Then {
			more := 2*len(op.Key) + len(op.Value)
			size += more
			if txns == nil || size > kv.MaxTxnBytes-reserve || len(txns[len(txns)-1].Then) == kv.MaxTxnOps/2-1 {
				txns, size = append(txns, kv.Txn{}), more
			}
			last := &txns[len(txns)-1]
			last.Compare, last.Then = append(last.Compare, t.Compare[i]), append(last.Then, op)
		}
	}
	return txns
}

// commit writes the transactions of the changes, and waits until this node has them.
func (k *keys) commit(ctx context.Context, txns []kv.Txn, changes []change) error {
	byKey := make(map[kv.Key]*change, len(changes))
	for i, c := range changes {
		byKey[c.Key] = &changes[i]
	}
	for _, t := range txns {
		ops, owners := t.Then, map[string]bool{}
		for _, op := range ops {
			owners[byKey[op.Key].owner] = true
		}
		t.Message = message(owners)
		if err := k.propose(ctx, t, recordOf(k.view)); err != nil {
			return err
		}
		for _, op := range ops {
			if now := k.stored[op.Key]; now != nil && now.rev == k.fence {
				now.value = byKey[op.Key].want.Value
			}
		}
	}
	return nil
}

// propose adds the fence with its new value to a transaction, writes it, and waits until this node has it.
func (k *keys) propose(ctx context.Context, t kv.Txn, r record) error {
	value, _ := json.Marshal(r)
	t.ID, t.By, t.At = rand.Text(), kv.ByOn(Author, k.Name), time.Now()
	t.Compare = append(t.Compare, kv.Compare{Key: spec.ControllerKey, Target: kv.TargetModRev, Op: kv.Equal, Rev: k.fence})
	t.Then = append(t.Then, kv.Put(spec.ControllerKey, value))
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err := k.Propose(ctx, t)
	if err == nil {
		err = sleep.Until(ctx, k.Store.Changed, func() bool { return k.Store.View().Rev().Compare(result.Rev) >= 0 })
	}
	switch {
	case err != nil:
		return fmt.Errorf("can't write the generated keys: %w", err)
	case !result.Succeeded:
		return errConflict
	}
	k.fence = result.Rev
	k.refresh()
	return nil
}

// message names the resources of a write. It is short, because it counts towards the size of each written key.
func message(owners map[string]bool) string {
	const named = 3
	names := escape.Abridge(slices.Sorted(maps.Keys(owners)), named)
	return shorten(strings.Join(names, ", "), maxReason)
}
