package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"grapevine/internal/testing/testseed"
)

// After any changes, a tree has the same content as a map, in order. No change affects an earlier tree.
func TestTree(t *testing.T) {
	type kept struct {
		tree tree
		want map[Key]*Entry
	}
	for seed := range testseed.Each(t, 20) {
		random := rand.New(rand.NewPCG(seed, 0))
		edit, want, all := tree{}.edit(), map[Key]*Entry{}, []kept(nil)
		// The first seeds write the keys in order. The others write random keys, and later mostly delete them.
		for i := range 4000 {
			n := i
			if seed > 1 {
				n = random.IntN(1 + i/2)
			}
			key := Key(fmt.Sprintf("%05d", n))
			if seed > 1 && i > 2000 && random.IntN(4) > 0 {
				if got := edit.delete(key); got != want[key] {
					t.Fatalf("seed %d: deleting %s returned %v, want %v", seed, key, got, want[key])
				}
				delete(want, key)
			} else {
				entry := &Entry{Key: key, Value: make([]byte, random.IntN(9))}
				if got := edit.set(entry); got != want[key] {
					t.Fatalf("seed %d: setting %s returned %v, want %v", seed, key, got, want[key])
				}
				want[key] = entry
			}
			if i%500 == 0 {
				all = append(all, kept{edit.done(), maps.Clone(want)})
			}
		}
		for key := range want {
			edit.delete(key)
		}
		all = append(all, kept{edit.done(), nil})
		for i, k := range all {
			checkTree(t, fmt.Sprintf("seed %d, tree %d", seed, i), k.tree, k.want)
		}
	}
}

func checkTree(t *testing.T, what string, have tree, want map[Key]*Entry) {
	t.Helper()
	size, keys := int64(0), slices.Sorted(maps.Keys(want))
	for _, entry := range want {
		size += entry.size()
	}
	if have.entries.Len() != len(want) || have.size != size {
		t.Errorf("%s: %d entries of %d bytes, want %d of %d", what, have.entries.Len(), have.size, len(want), size)
	}
	for _, low := range []Key{"", "00000", "00777", "007775", "01999", "1"} {
		next, i := have.from(low), 0
		if i, _ = slices.BinarySearch(keys, low); have.get(low) != want[low] {
			t.Errorf("%s: get %q returned %v, want %v", what, low, have.get(low), want[low])
		}
		for ; i < len(keys); i++ {
			if got := next(); got != want[keys[i]] {
				t.Fatalf("%s: from %q: got %v instead of %s", what, low, got, keys[i])
			}
		}
		if got := next(); got != nil || next() != nil {
			t.Errorf("%s: from %q: %s after the last", what, low, got.Key)
		}
	}
}
