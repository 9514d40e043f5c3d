package routing

import (
	"slices"
	"sync/atomic"
)

// list is a ranked list of candidates. A nil *list is empty.
type list struct {
	items []*candidate
	edit  *edit
	// division is set by the first search, which comes after the last edit.
	division atomic.Pointer[division]
}

func (l *list) lowest() rank {
	if l == nil {
		return lastRank
	}
	return l.items[0].rank
}

func (l *list) all() []*candidate {
	if l == nil {
		return nil
	}
	return l.items
}

func (l *list) with(e *edit, c *candidate) *list {
	switch {
	case l == nil:
		l = &list{edit: e}
	case l.edit != e:
		l = &list{items: slices.Clone(l.items), edit: e}
	}
	at, _ := slices.BinarySearchFunc(l.items, c, (*candidate).compareWithin)
	l.items = slices.Insert(l.items, at, c)
	return l
}

// without returns the list without the candidate with c's rule and host, or nil if it is empty.
func (l *list) without(e *edit, c *candidate) *list {
	at := slices.IndexFunc(l.all(), func(d *candidate) bool { return d.rule == c.rule && d.host == c.host })
	switch {
	case at < 0:
		return l
	case len(l.items) == 1:
		return nil
	case l.edit != e:
		l = &list{items: slices.Clone(l.items), edit: e}
	}
	l.items = slices.Delete(l.items, at, at+1)
	return l
}
