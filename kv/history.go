package kv

import (
	"errors"
	"fmt"
	"slices"
)

// Defaults of Options.
const (
	DefaultHistoryRevs  = 10_000
	DefaultHistoryBytes = 64 << 20
)

// ErrCompacted is the target with which errors.Is recognizes a *CompactedError.
var ErrCompacted = errors.New("revision is no longer kept")

// ErrFuture is returned for a revision that the store has not reached yet.
var ErrFuture = errors.New("has not been reached yet")

// CompactedError means that the requested revision is not in the kept history, because it is too old or belongs
// to another history. The caller has to read a whole View and continue from its revision.
type CompactedError struct {
	Asked  Rev
	Oldest Rev // the oldest revision that can be read, and watched from
}

func (e *CompactedError) Error() string {
	return fmt.Sprintf("revision %s is no longer kept, the oldest is %s", e.Asked, e.Oldest)
}

// Is makes errors.Is(err, ErrCompacted) true.
func (e *CompactedError) Is(target error) bool { return target == ErrCompacted }

// step is one commit in the history with the entries that it replaced.
type step struct {
	commit Commit
	// before holds the previous entry of each effect's key, or nil.
	before []*Entry
}

// history holds the latest commits without gaps. It is immutable.
type history struct {
	base  Head // the head before the first step
	steps []*step
	bytes int64 // sum of the steps' sizes
}

// extend appends a step. The result may share memory with h, so h must be extended only once.
func (h history) extend(s *step) history {
	h.steps = append(h.steps, s)
	h.bytes += s.size()
	return h
}

// trim removes the oldest steps that exceed the limits, and returns them. The others are copied, so that the
// removed ones can be garbage collected.
func (h history) trim(revs int, bytes int64) (kept history, dropped []*step) {
	n := 0
	for len(h.steps)-n > revs || h.bytes > bytes {
		h.bytes -= h.steps[n].size()
		h.base = h.steps[n].commit.Head(h.base.EpochID)
		n++
	}
	if n == 0 {
		return h, nil
	}
	dropped = h.steps[:n:n]
	h.steps = slices.Clone(h.steps[n:])
	return h, dropped
}

func (h history) head() Head { return h.headAt(len(h.steps)) }

// headAt returns the head after the first n steps.
func (h history) headAt(n int) Head {
	if n == 0 {
		return h.base
	}
	return h.steps[n-1].commit.Head(h.base.EpochID)
}

// commit returns the commit of a revision, if it is kept.
func (h history) commit(rev Rev) (Commit, bool) {
	head := h.head().Rev
	if rev.Epoch != head.Epoch || rev.Rev <= h.base.Rev.Rev || rev.Rev > head.Rev {
		return Commit{}, false
	}
	return h.steps[rev.Rev-h.base.Rev.Rev-1].commit, true
}

// after returns the steps after rev, or a *CompactedError if rev is not in the history.
func (h history) after(rev Rev) ([]*step, error) {
	if rev.Epoch != h.base.Rev.Epoch || rev.Rev < h.base.Rev.Rev || rev.Rev > h.head().Rev.Rev {
		return nil, &CompactedError{Asked: rev, Oldest: h.base.Rev}
	}
	return h.steps[rev.Rev-h.base.Rev.Rev:], nil
}

// before returns the hash of the head before the given steps, which must be the last steps of h.
func (h history) before(steps []*step) Hash { return h.headAt(len(h.steps) - len(steps)).Hash }

// rewind returns the view at the past revision rev, by undoing the later steps in v. v must be the view at the end of h.
func (h history) rewind(v View, rev Rev) (View, error) {
	err := v.checkReached(rev)
	if err != nil {
		return View{}, err
	}
	undo, err := h.after(rev)
	if err != nil {
		return View{}, err
	}
	keys := v.keys.edit()
	for _, s := range slices.Backward(undo) {
		s.undo(keys)
	}
	return View{head: h.headAt(len(h.steps) - len(undo)), keys: keys.done()}, nil
}

// checkReached returns ErrFuture for a revision after the revision of v.
func (v View) checkReached(rev Rev) error {
	if rev.Compare(v.Rev()) > 0 {
		return fmt.Errorf("revision %s: %w, the newest is %s", rev, ErrFuture, v.Rev())
	}
	return nil
}

// undo puts back the entries that a step has replaced.
func (s *step) undo(keys *treeEdit) {
	for i, effect := range s.commit.Effects {
		if s.before[i] == nil {
			keys.delete(effect.Entry.Key)
			continue
		}
		keys.set(s.before[i])
	}
}

// newStep returns a step for applying c to v. It shares no slice with the caller.
func newStep(v View, c Commit) *step {
	c.At = canonicalTime(c.At)
	c.Effects = slices.Clone(c.Effects)
	s := &step{commit: c}
	for i, effect := range c.Effects {
		if !effect.Deleted {
			c.Effects[i].Entry = c.entry(effect)
		}
		s.before = append(s.before, v.find(effect.Entry.Key))
	}
	return s
}

// stepOverhead is the approximate memory of a step without its texts, and of each effect.
const stepOverhead = 256

// size returns the approximate memory that a step uses.
func (s *step) size() int64 {
	size := stepOverhead + len(s.commit.ID) + len(s.commit.By) + len(s.commit.Message)
	for i, effect := range s.commit.Effects {
		size += stepOverhead + len(effect.Entry.Key) + len(effect.Entry.Value)
		if s.before[i] != nil {
			size += len(s.before[i].Value)
		}
	}
	return int64(size)
}

// touches reports whether a step changes a key under prefix.
func (s *step) touches(prefix string) bool {
	return slices.ContainsFunc(s.commit.Effects, func(effect Effect) bool {
		return Under(prefix, effect.Entry.Key)
	})
}
