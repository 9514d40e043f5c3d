package httpcache

import (
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/httpcache/purge"
)

// index finds entries by their labels: the URL and the tags. Without it, each POST would have to visit all entries.
type index struct {
	// mu guards the fields below and all links. It is not Cache.mu, because a read of the entries may evict one.
	mu      sync.Mutex
	seed    maphash.Seed
	first   map[uint64]*link   // by the hash of a label
	filters map[string]*filter // by scope.filter
	// below counts the entries by the hashes of their directories. Without it, each MOVE of a file would visit all entries.
	below *[1 << 16]int32
}

// directories yields a hash for each beginning of a path that ends with a slash.
func (ix *index) directories(path string) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		var h maphash.Hash
		h.SetSeed(ix.seed)
		for segment := range strings.SplitAfterSeq(path, "/") {
			h.WriteString(segment)
			if !strings.HasSuffix(segment, "/") || !yield(uint16(h.Sum64())) {
				return
			}
		}
	}
}

// mayHaveBelow returns false if it is certain that no entry's path begins with prefix.
func (ix *index) mayHaveBelow(prefix string) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.below == nil {
		return false
	}
	for directory := range ix.directories(prefix) {
		if ix.below[directory] == 0 {
			return false
		}
	}
	return true
}

// filter is a way to remove parameters from queries. A URL has a label for each one that entries use.
type filter struct {
	scope   *scope // any that has it
	entries int
}

// filterOf returns a text that is equal for scopes which remove the same parameters.
func filterOf(s scope) string {
	s.id, s.route = 0, ""
	s.misses = nil
	return fmt.Sprintf("%#v", s)
}

// link is an element of the list of the entries with one label.
type link struct {
	label      uint64
	entry      *entry
	prev, next *link
}

func (ix *index) add(e *entry) {
	labels := e.labels()
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.first == nil {
		ix.seed = maphash.MakeSeed()
		ix.first = map[uint64]*link{}
		ix.filters = map[string]*filter{}
		ix.below = new([1 << 16]int32)
	}
	for directory := range ix.directories(e.at.Path) {
		ix.below[directory]++
	}
	if ix.filters[e.filter] == nil {
		ix.filters[e.filter] = &filter{scope: e.scope}
	}
	ix.filters[e.filter].entries++
	e.links = make([]link, len(labels))
	for i, label := range labels {
		l := &e.links[i]
		l.label = maphash.String(ix.seed, label)
		l.entry = e
		l.next = ix.first[l.label]
		if l.next != nil {
			l.next.prev = l
		}
		ix.first[l.label] = l
	}
}

func (ix *index) remove(e *entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if e.links == nil {
		return
	}
	for directory := range ix.directories(e.at.Path) {
		ix.below[directory]--
	}
	f := ix.filters[e.filter]
	f.entries--
	if f.entries == 0 {
		delete(ix.filters, e.filter)
	}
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

// findURL returns the entries of a URL, and maybe others. Its cost doesn't depend on the other queries and hosts of the path.
func (ix *index) findURL(at purge.Location) []*entry {
	var scopes []*scope
	ix.mu.Lock()
	for _, f := range ix.filters {
		scopes = append(scopes, f.scope)
	}
	ix.mu.Unlock()
	labels := make([]string, len(scopes))
	for i, s := range scopes {
		labels[i] = at.Host + s.label(at)
	}
	slices.Sort(labels)
	return ix.find(slices.Compact(labels)...)
}

// find returns the entries with one of the labels, and maybe others.
func (ix *index) find(labels ...string) (found []*entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.first == nil {
		return nil
	}
	for _, label := range labels {
		for l := ix.first[maphash.String(ix.seed, label)]; l != nil; l = l.next {
			found = append(found, l.entry)
		}
	}
	return found
}
