package sortedmap

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

// An index behaves like a map. Later changes do not affect a map that Now has returned.
func TestIndex(t *testing.T) {
	type version struct {
		index Map[int]
		want  map[string]int
	}
	testseed.Check(t, func(t *rapid.T) {
		now := version{want: map[string]int{}}
		versions := []version{now}
		for range rapid.IntRange(1, 5).Draw(t, "edits") {
			edit := now.index.Edit()
			want := maps.Clone(now.want)
			for range rapid.IntRange(0, 60).Draw(t, "changes") {
				key := rapid.StringMatching(`[ab]/[a-e]{1,2}`).Draw(t, "key")
				if rapid.IntRange(0, 2).Draw(t, "delete") == 0 {
					edit.Del(key)
					delete(want, key)
				} else {
					value := rapid.Int().Draw(t, "value")
					edit.Set(key, value)
					want[key] = value
				}
				if edit.Get(key) != want[key] {
					t.Fatalf("%s is %d; want %d", key, edit.Get(key), want[key])
				}
				if rapid.IntRange(0, 20).Draw(t, "look") == 0 {
					versions = append(versions, version{edit.Now(), maps.Clone(want)})
				}
			}
			now = version{edit.Now(), want}
			versions = append(versions, now)
		}
		for _, v := range versions {
			if got := maps.Collect(v.index.Under("")); !maps.Equal(got, v.want) || v.index.Len() != len(v.want) {
				t.Fatalf("index %v; want %v", got, v.want)
			}
			var keys, want []string
			for key := range v.index.Under("b/") {
				keys = append(keys, key)
			}
			for _, key := range slices.Sorted(maps.Keys(v.want)) {
				if strings.HasPrefix(key, "b/") {
					want = append(want, key)
				}
			}
			if !slices.Equal(keys, want) {
				t.Fatalf("under b/: %v; want %v", keys, want)
			}
		}
	})
}
