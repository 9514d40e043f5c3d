package forwardauth

import (
	"encoding/binary"
	"testing"
	"time"

	"grapevine/gateway/exchange"
)

func TestCacheForgets(t *testing.T) {
	var c Cache
	now := time.Unix(1, 0)
	numbered := func(i int) (k key) {
		binary.BigEndian.PutUint32(k[:], uint32(i))
		return k
	}
	for i := range maxDecisions + 10 {
		c.put(numbered(i), new(decision), now.Add(time.Minute))
	}
	if c.decisions.Len() != maxDecisions {
		t.Errorf("the cache has %d decisions, want %d", c.decisions.Len(), maxDecisions)
	}
	last := numbered(maxDecisions + 9)
	_, before := c.decisions.Get(last, now)
	if _, after := c.decisions.Get(last, now.Add(time.Minute)); !before || after {
		t.Error("a decision must be used until it expires")
	}
}

func TestLifetime(t *testing.T) {
	for control, want := range map[string]time.Duration{
		"": 0, "max-age=30": 30 * time.Second, `private, Max-Age="30"`: 30 * time.Second, "max-age=30, no-cache": 0, "no-store,max-age=30": 0,
		"max-age=30, s-maxage=5": 5 * time.Second, "max-age=-1": 0, "max-age=x": 0, "max-age": 0, "xmax-age=30": 0, "max-age=999999": time.Hour,
		"max-age=99999999999999999999": 0,
	} {
		if got := lifetimeOf(exchange.Fields{{Name: []byte("cache-control"), Value: []byte(control)}}); got != want {
			t.Errorf("%q: got %v, want %v", control, got, want)
		}
	}
}
