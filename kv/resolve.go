package kv

import (
	"maps"
	"slices"
)

// Resolve evaluates a transaction's compares against the view and determines the changes. It depends neither on
// time nor on chance, so that all nodes that resolve the same transactions in the same order get the same
// commits.
//
// If nothing changes, the commit's Rev is zero and it must not be merged. The error is a *KeyError, a
// *LimitError, or describes an invalid compare.
func (v View) Resolve(t Txn) (Commit, Result, error) {
	if err := t.check(); err != nil {
		return Commit{}, Result{}, err
	}
	succeeded, ops := true, t.Then
	if !v.holds(t.Compare) {
		succeeded, ops = false, t.Else
	}
	commit := Commit{
		ID: t.ID, Rev: v.head.Rev.Next(), Prev: v.head.Hash,
		By: t.By, Message: t.Message, At: canonicalTime(t.At), Else: !succeeded,
	}
	commit, result := v.Revise(commit, ops)
	return commit, result, nil
}

// Revise returns c with its effects replaced by the effects of ops. c must be a result of v.Resolve, but its message may have been
// changed. Revise doesn't check ops, so the limits of a transaction don't apply; Apply rejects invalid effects later.
func (v View) Revise(c Commit, ops []Op) (Commit, Result) {
	if c.Effects = v.effects(ops, c); len(c.Effects) == 0 {
		return Commit{}, Result{Succeeded: !c.Else, Rev: v.head.Rev}
	}
	c.Hash = c.hash()
	return c, c.result()
}

func (c Commit) result() Result {
	result := Result{Succeeded: !c.Else, Rev: c.Rev}
	for _, effect := range c.Effects {
		result.Changed = append(result.Changed, effect.Entry.Key)
		if effect.Deleted {
			result.Deleted++
		}
	}
	return result
}

// effects executes the operations on a copy of the keys, and returns the resulting changes, sorted by key.
func (v View) effects(ops []Op, c Commit) []Effect {
	work := workspace{keys: v.keys.edit(), commit: c, touched: map[Key]bool{}}
	for _, op := range ops {
		work.do(op)
	}
	var effects []Effect
	for _, key := range slices.Sorted(maps.Keys(work.touched)) {
		entry := work.keys.get(key)
		switch {
		case entry != nil:
			effects = append(effects, Effect{Entry: *entry})
		case v.find(key) != nil:
			effects = append(effects, Effect{Entry: Entry{Key: key}, Deleted: true})
		}
	}
	return effects
}

// workspace is the private copy of the keys on which a transaction's operations are executed.
type workspace struct {
	keys    *treeEdit
	commit  Commit
	touched map[Key]bool // the keys that were put or deleted so far
}

func (w *workspace) do(op Op) {
	switch op.Kind {
	case OpPut:
		w.put(op.Key, op.Value)
	case OpDelete:
		w.delete(op.Key)
	case OpDeleteRange:
		for _, key := range w.keysUnder(op.Prefix) {
			w.delete(key)
		}
	}
}

func (w *workspace) put(key Key, value []byte) {
	entry := w.commit.entry(Effect{Entry: Entry{Key: key, Value: append([]byte{}, value...)}})
	entry.CreateRev, entry.Version = w.commit.Rev, 1
	if old := w.keys.get(key); old != nil {
		entry.CreateRev, entry.Version = old.CreateRev, old.Version
		if old.ModRev != w.commit.Rev { // the second write of one transaction is not another version
			entry.Version++
		}
	}
	w.keys.set(&entry)
	w.touched[key] = true
}

func (w *workspace) delete(key Key) {
	if w.keys.delete(key) != nil {
		w.touched[key] = true
	}
}

// keysUnder collects the keys before any is deleted, because the tree must not change during an iteration.
func (w *workspace) keysUnder(prefix string) []Key {
	var keys []Key
	next := w.keys.under(prefix)
	for entry := next(); entry != nil; entry = next() {
		keys = append(keys, entry.Key)
	}
	return keys
}
