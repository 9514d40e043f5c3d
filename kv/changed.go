package kv

import (
	"cmp"
	"slices"

	"grapevine/internal/base/xslices"
)

// This file tells which keys differ between two views, so that a reader needs to process only those. For this, each view has a trail:
// the lists of the keys that its latest commits have changed.

// Limits of the changes that a view remembers: at least maxTrailCommits commits and at most twice as many,
// unless they have more than maxTrailKeys keys.
const (
	maxTrailCommits = 512
	maxTrailKeys    = 20_000
)

// ChangedSince returns the operators' and ephemeral keys that were put or deleted between before and v, sorted
// and without duplicates. A key may be included although its value did not change. ok is false if before is not
// an earlier state of v, or is too old: a view remembers hundreds of commits, and none if it was read from disk
// or is a past view. Then the caller has to read all of v. Ephemeral keys don't affect ok: if a view doesn't
// remember their changes, the two states are compared.
func (v View) ChangedSince(before View) (keys []Key, ok bool) {
	keys, ok = v.trail.since(before.head.Hash, v.head.Hash)
	if !ok {
		return nil, false
	}
	if own := v.OwnedChangedSince(before); len(own) > 0 {
		keys = append(keys, own...)
		slices.Sort(keys)
	}
	if v.overlay != before.overlay {
		keys = slices.Concat(keys, v.overlay.Keys(), before.overlay.Keys())
		keys = xslices.Distinct(keys)
	}
	return keys, true
}

// OwnedChangedSince returns the ephemeral keys that were put or deleted between before and v. before may be any view, including the
// zero View.
func (v View) OwnedChangedSince(before View) []Key {
	keys, remembered := v.own.trail.since(before.own.mark, v.own.mark)
	if !remembered {
		for was, is := range before.own.keys.differences(v.own.keys) {
			keys = append(keys, cmp.Or(is, was).Key)
		}
	}
	return keys
}

// since returns the keys that have changed between the states with the hashes since and end. end must be the hash of the view that t
// belongs to. ok is false if t doesn't reach back to since.
func (t trail) since(since, end Hash) (keys []Key, ok bool) {
	if since == end {
		return nil, true
	}
	for _, last := range [...]*change{t.recent, t.older} {
		for c := last; c != nil; c = c.previous {
			keys = append(keys, c.keys...)
			if c.before == since {
				return xslices.Distinct(keys), true
			}
		}
	}
	return nil, false
}

// trail holds the latest changes that led to a view, in two generations. When the recent generation is full it
// becomes the older one, and the previous older one is dropped. This limits the size without copying, and
// different views can share changes.
type trail struct{ recent, older *change }

// change holds the keys of one commit. Changes of the recent generation don't refer to the older one.
type change struct {
	before   Hash // the hash of the state before the commit
	keys     []Key
	previous *change // the preceding change in the same generation, or nil
	// commits and total are the numbers of changes and keys in the generation up to this one.
	commits, total int
}

// extend returns the trail after a commit has changed keys in the state with the hash before. If there are more than maxTrailKeys
// keys, it returns an empty trail. keys must not be modified afterwards.
func (t trail) extend(before Hash, keys []Key) trail {
	if len(keys) > maxTrailKeys {
		return trail{}
	}
	if t.recent.full(len(keys)) {
		t = trail{older: t.recent}
	}
	next := &change{before: before, keys: keys, previous: t.recent, commits: 1, total: len(keys)}
	if t.recent != nil {
		next.commits += t.recent.commits
		next.total += t.recent.total
	}
	t.recent = next
	return t
}

// full reports whether the generation that ends in c has no room for another commit with that many keys.
func (c *change) full(keys int) bool {
	return c != nil && (c.commits == maxTrailCommits || c.total+keys > maxTrailKeys)
}
