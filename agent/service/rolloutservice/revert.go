package rolloutservice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/agent/restore"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Confirmation returns the transaction that confirms a change. message may be empty.
func Confirmation(r *rollout.Rollout, message string) kv.Txn {
	return r.End(nil, withReason(fmt.Sprintf("%s revision %d", confirmedMessage, r.Start.ModRev.Rev), message))
}

// confirmedMessage begins the message of a confirmation. A revert that can't undo any key has the same operations.
const confirmedMessage = "confirmed"

// superviseUnconfirmed reverts a change at its deadline.
func (d *Decider) superviseUnconfirmed(ctx context.Context, first *rollout.Rollout, deadline time.Time) {
	for wait := time.Until(deadline); sleep.For(ctx, wait); wait = roundInterval {
		view := d.o.Store.View()
		if r := rollout.Unconfirmed.Read(view); r != nil && r.Start.ModRev == first.Start.ModRev {
			_ = d.write(ctx, d.reversion(view, r)) // it logs its failure, and ctx ends after a success
		}
	}
}

// reversion returns the transaction that undoes as much of an unconfirmed change as it can. It leaves the keys that later
// writes have changed, those that these writes need, and those whose undo would then admit too much.
func (d *Decider) reversion(view kv.View, r *rollout.Rollout) kv.Txn {
	var changes []restore.Change
	kept := xslices.Without(r.Kept, func(key kv.Key) bool { return slices.Contains(r.Pinned, key) })
	for _, old := range r.Changes {
		change := restore.Change{Key: old.Entry.Key}
		if isOverwritten(view, r, change.Key) {
			kept = append(kept, change.Key)
			continue
		}
		if entry, there := view.Get(change.Key); there {
			change.Before = &entry
		}
		if !old.Deleted {
			change.After = &old.Entry
		}
		changes = append(changes, change)
	}
	var undo kv.Txn
	if len(changes) > 0 {
		undo = restore.Transactions(changes)[0] // the start was refused unless they fit into one
	}
	t := r.End(nil, "")
	valid, needed, pinned := d.safePart(view, undo.Then, d.hidingKeys(view, r))
	for _, old := range r.Changes { // a later write deletes the saved value of its key
		t.Compare = append(t.Compare, kv.Compare{Key: rollout.Unconfirmed.Stage(old).Key, Target: kv.TargetAbsent, Op: kv.NotEqual})
	}
	t.Then = append(valid, t.Then...)
	t.Message = fmt.Sprintf("reverted revision %d, which was not confirmed within %s", r.Start.ModRev.Rev, r.Timeout)
	if len(kept) > 0 {
		t.Message += "; kept the later changes of " + rollout.List(kept)
	}
	if len(needed) > 0 {
		t.Message += "; kept " + rollout.List(needed) + ", because the configuration would be invalid otherwise"
	}
	pinned = append(pinned, r.Pinned...)
	if len(pinned) > 0 {
		t.Message += "; kept " + rollout.List(pinned) + ", because the configuration would admit too much otherwise"
	}
	return t
}

// hidingKeys returns the keys whose undo would publish a service that has announced itself since the change.
func (d *Decider) hidingKeys(view kv.View, r *rollout.Rollout) (keys []kv.Key) {
	if r.Publishes {
		return nil
	}
	for _, f := range d.o.Review().Table.Published(view, rollout.State{Stored: view, Pending: []*rollout.Rollout{r}}.View()) {
		keys = append(keys, kv.Key(f.Key))
	}
	return keys
}

// validPart returns done, followed by the elements of ops that keep the configuration valid. Each of ops may depend on earlier ones.
func (d *Decider) validPart(view kv.View, done, ops []kv.Op) []kv.Op {
	all := slices.Concat(done, ops)
	if candidate, err := after(view, kv.Commit{Rev: view.Rev().Next(), Prev: view.Head().Hash}, all); err == nil && d.o.Check(view, candidate) == nil {
		return all
	}
	if len(ops) <= 1 {
		return done
	}
	return d.validPart(view, d.validPart(view, done, ops[:len(ops)/2]), ops[len(ops)/2:])
}

// keysOf returns the sorted keys of operations.
func keysOf(ops []kv.Op) []kv.Key {
	keys := make([]kv.Key, len(ops))
	for i, op := range ops {
		keys[i] = op.Key
	}
	slices.Sort(keys)
	return keys
}
