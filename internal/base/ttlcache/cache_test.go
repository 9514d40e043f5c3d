package ttlcache_test

import (
	"crypto/sha256"
	"sync"
	"testing"
	"time"

	"grapevine/internal/base/ttlcache"
)

var (
	now   = time.Unix(1000, 0)
	later = now.Add(time.Minute)
)

func TestExpiry(t *testing.T) {
	c := ttlcache.Cache[string, int]{Capacity: 10}
	c.Put("a", 1, 1, later)
	c.Put("zero", 2, 1, time.Time{})
	if got, ok := c.Get("a", later.Add(-1)); got != 1 || !ok {
		t.Errorf("before it expires: got %d, %t", got, ok)
	}
	for _, key := range []string{"a", "zero", "unknown"} {
		if got, ok := c.Get(key, later); got != 0 || ok {
			t.Errorf("%s: got %d, %t, want nothing", key, got, ok)
		}
	}
	if got, ok := c.Peek("zero"); got != 2 || !ok {
		t.Errorf("Peek: got %d, %t", got, ok)
	}
}

func TestEviction(t *testing.T) {
	c := ttlcache.Cache[rune, int]{Capacity: 10}
	for i, step := range []struct {
		key  rune
		size int // 0: delete
		want string
	}{
		{'a', 4, "a"},
		{'b', 4, "ab"},
		{'c', 2, "abc"},
		{'a', 4, "abc"}, // counted once, and now the newest
		{'d', 1, "acd"},
		{'a', 0, "cd"},
		{'a', 0, "cd"},
		{'e', 7, "cde"},
		{'f', 9, "f"},
		{'f', 11, ""},
		{'a', 10, "a"},
	} {
		if step.size == 0 {
			c.Delete(step.key)
		} else {
			c.Put(step.key, i, step.size, later)
		}
		got := ""
		for _, key := range "abcdef" {
			if value, ok := c.Get(key, now); ok {
				got += string(key)
				if key == step.key && value != i {
					t.Errorf("step %d: got the value of step %d", i, value)
				}
			}
		}
		if got != step.want || c.Len() != len(step.want) {
			t.Fatalf("step %d: has %q and length %d, want %q", i, got, c.Len(), step.want)
		}
	}
}

func TestConcurrentUse(t *testing.T) {
	c := ttlcache.Cache[int, int]{Capacity: 20}
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			for i := range 1000 {
				c.Delete((i + 7) % 50)
				c.Put(i%50, i%50, 1, later)
				if got, ok := c.Get(i%50, now); ok && got != i%50 {
					t.Errorf("key %d has value %d", i%50, got)
				}
			}
		})
	}
	group.Wait()
	if c.Len() == 0 || c.Len() > c.Capacity {
		t.Errorf("%d entries, want 1 to %d", c.Len(), c.Capacity)
	}
}

func TestGetAllocatesNothing(t *testing.T) {
	c := ttlcache.Cache[[sha256.Size]byte, string]{Capacity: 1}
	key := sha256.Sum256(nil)
	c.Put(key, "value", 1, later)
	if n := testing.AllocsPerRun(100, func() { c.Get(key, now); c.Peek(key) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
