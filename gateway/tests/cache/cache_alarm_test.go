package cache_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestAlarmNamesTheHeaderThatPreventsHits(t *testing.T) {
	for name, more := range map[string]string{"X-Edge-Stamp": "", "X-Cdn-Token": "", "X-Forwarded-Stamp": "", "X-Varied": "Set-Vary: X-Varied"} {
		s := startCached(t, `"cache":{"lifetime":"5m"}`)
		get := func(value int) {
			s.Get(fmt.Sprint("/", value%2), fmt.Sprint(name, ": ", value), "X-Constant: 1", fmt.Sprint("Fly-Request-Id: ", value), cmp.Or(more, "X-Other: 1"))
		}
		alarms := func() string { return strings.Join(s.Gateway.CacheAlarms().Sentences(""), "\n") }
		for i := range 30 {
			if get(i); i == 10 && alarms() != "" {
				t.Errorf("%s, after a few misses: got %q", name, alarms())
			}
		}
		if got := alarms(); !strings.Contains(got, "route r has no hits, because the header "+name+" differs") {
			t.Errorf("%s: got the alarms %q", name, got)
		}
		if get(0); alarms() != "" {
			t.Errorf("%s, after a hit: got %q", name, alarms())
		}
	}
}

func TestAlarmOfTheCacheEndsWithItsRemedy(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"5m"}`)
	for i := range 20 {
		s.Get("/", fmt.Sprint("X-Stamp: ", i))
	}
	if alarms := s.Gateway.CacheAlarms(); len(alarms) != 1 {
		t.Fatalf("got the alarms %v, want one", alarms)
	}
	s.setRoute(`"cache":{"lifetime":"5m"},"transforms":{"request":{"remove":["X-Stamp"]}}`)
	if alarms := s.Gateway.CacheAlarms(); alarms != nil {
		t.Errorf("without the header: got the alarms %v", alarms)
	}
	s.want("21", "stored", "/", "X-Stamp: a")
	s.want("21", "hit", "/", "X-Stamp: b")
}
