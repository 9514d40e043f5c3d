package httpcache

import (
	"hash/maphash"
	"sync"
)

// index finds entries by their labels: the URL and the tags. Without it, each POST would have to visit all entries.
type index struct {
	// mu guards the fields below and all links. It is not Cache.mu, because a read of the entries may evict one.
	mu    sync.Mutex
	seed  maphash.Seed
	first map[uint64]*link // by the hash of a label
}

// link is an element of the list of the entries with one label.
type link struct {
	label      uint64
	entry      *entry
	prev, next *link
}

func (ix *index) add(e *entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.first == nil {
		ix.seed, ix.first = maphash.MakeSeed(), map[uint64]*link{}
	}
	e.links = make([]link, 1+len(e.tags))
	for i := range e.links {
		l, label := &e.links[i], e.label()
		if i > 0 {
			label = e.tags[i-1]
		}
		l.label, l.entry = maphash.String(ix.seed, label), e
		if l.next = ix.first[l.label]; l.next != nil {
			l.next.prev = l
		}
		ix.first[l.label] = l
	}
}

func (ix *index) remove(e *entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for i := range e.links {
		l := &e.links[i]
		if l.next != nil {
			l.next.prev = l.prev
		}
		switch {
		case l.prev != nil:
			l.prev.next = l.next
		case l.next != nil:
			ix.first[l.label] = l.next
		default:
			delete(ix.first, l.label)
		}
	}
	e.links = nil
}

// find returns the entries with one of the labels, and maybe others.
func (ix *index) find(labels ...string) (found []*entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for i := 0; i < len(labels) && ix.first != nil; i++ {
		for l := ix.first[maphash.String(ix.seed, labels[i])]; l != nil; l = l.next {
			found = append(found, l.entry)
		}
	}
	return found
}
