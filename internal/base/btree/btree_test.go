package btree

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"grapevine/internal/testing/testseed"
)

type name string

func (n name) SortKey() string { return string(n) }

func nameOf(i int) name { return name(fmt.Sprintf("%05d", i)) }

// Ranges of keys are added and deleted, so that whole leaves and branches disappear. Earlier trees don't change.
func TestRanges(t *testing.T) {
	var tree Tree[name]
	random := testseed.Random(t, 1)
	names, versions := map[name]bool{}, map[Tree[name]][]name{}
	for range 100 {
		e, first, step, adds := new(Editor), random.IntN(5000), 1+random.IntN(2), random.IntN(2) == 0
		for i := range random.IntN(3000) {
			if n := nameOf(first + i*step); adds {
				Set(&tree, e, n)
				names[n] = true
			} else {
				Delete(&tree, e, string(n))
				delete(names, n)
			}
		}
		versions[tree] = slices.Sorted(maps.Keys(names))
	}
	for tree, want := range versions {
		for _, from := range []name{"", nameOf(2500), nameOf(99999)} {
			var got []name
			c := From(tree, string(from))
			for n, ok := c.Next(); ok; n, ok = c.Next() {
				got = append(got, n)
			}
			if i, _ := slices.BinarySearch(want, from); !slices.Equal(got, want[i:]) || tree.Len() != len(want) {
				t.Fatalf("from %q: got %d of %d items, want %d of %d", from, len(got), tree.Len(), len(want)-i, len(want))
			}
		}
	}
}

// If keys are written in order, as from a snapshot, the leaves are full.
func TestFullWhenWrittenInOrder(t *testing.T) {
	tree, e := Tree[name]{}, new(Editor)
	for i := range 10 * width {
		Set(&tree, e, nameOf(i))
	}
	if leaves := len(tree.root.children); leaves != 10 {
		t.Errorf("%d leaves, want 10", leaves)
	}
}
