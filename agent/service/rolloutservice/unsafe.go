package rolloutservice

import (
	"slices"

	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// A rollout has pending values: the new values of a canary, or the old values to which an unconfirmed change returns. Applying
// only some of them, or applying them after another write, can open access that no reviewed state had. This file finds the keys
// for which that is so.

// unsafeKeys returns the keys of a rollout whose pending values would be unsafe together with the write w, although w doesn't
// change these keys.
func (w *write) unsafeKeys(r *rollout.Rollout) (keys []kv.Key) {
	if !w.changesConfiguration() {
		return nil
	}
	keys = w.o.Review().Unsafe(w.edits(r), pendingEdits(w.candidate, xslices.Without(r.Changes, w.touchesKeyOf)))
	keys = append(keys, w.intrusiveKeys(r)...)
	return xslices.Distinct(keys)
}

func (w *write) touchesKeyOf(change kv.Effect) bool { return w.touches(change.Entry.Key) }

// edits returns the changes of w as edits of the state that has the rollout's pending values.
func (w *write) edits(r *rollout.Rollout) (edits []review.Edit) {
	pending, own := w.current.With(r.Overlay()), map[kv.Key]bool{}
	for _, key := range append(r.Keys(), r.Kept...) {
		own[key] = true
	}
	for _, change := range w.changes {
		from, _ := pending.Get(change.Entry.Key)
		edits = append(edits, review.Edit{Key: change.Entry.Key, From: from.Value, To: change.Entry.Value, Separate: !own[change.Entry.Key]})
	}
	return edits
}

// pendingEdits returns what changes would do to a view.
func pendingEdits(view kv.View, changes []kv.Effect) (edits []review.Edit) {
	for _, change := range changes {
		from, _ := view.Get(change.Entry.Key)
		edits = append(edits, review.Edit{Key: change.Entry.Key, From: from.Value, To: change.Entry.Value})
	}
	return edits
}

// safePart returns in safe the operations of an undo that can be applied without the rest. It leaves out two kinds of keys, and
// returns them too. needed are those whose undo would make the configuration invalid. unsafe are the keys in pinned, and those
// whose undo would then admit too much.
func (d *Decider) safePart(view kv.View, ops []kv.Op, pinned []kv.Key) (safe []kv.Op, needed, unsafe []kv.Key) {
	for unsafe = pinned; ; {
		wanted := xslices.Without(ops, func(op kv.Op) bool { return slices.Contains(unsafe, op.Key) })
		safe, needed = d.validPart(view, nil, wanted), nil
		undone := keysOf(safe)
		var made, pending []review.Edit
		for _, op := range ops {
			now, _ := view.Get(op.Key)
			if _, found := slices.BinarySearch(undone, op.Key); found {
				pending = append(pending, review.Edit{Key: op.Key, From: now.Value, To: op.Value})
				continue
			}
			made = append(made, review.Edit{Key: op.Key, From: op.Value, To: now.Value})
			if !slices.Contains(unsafe, op.Key) {
				needed = append(needed, op.Key)
			}
		}
		more := d.o.Review().Unsafe(made, pending)
		if len(more) == 0 {
			return safe, needed, unsafe
		}
		unsafe = append(unsafe, more...)
	}
}
