package sleep

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestALateTimerStarvesForTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s, other Starvation
		go s.Watch(t.Context())
		time.Sleep(time.Minute)
		s.Woke(time.Now().Add(-150 * time.Millisecond))
		if s.IsStarved() {
			t.Fatal("starved without a late timer")
		}
		s.Woke(time.Now().Add(-151 * time.Millisecond))
		time.Sleep(10*time.Second - 1)
		if !s.IsStarved() || other.IsStarved() {
			t.Fatalf("the late node is starved: %t; another node: %t", s.IsStarved(), other.IsStarved())
		}
		time.Sleep(time.Nanosecond)
		if s.IsStarved() {
			t.Error("still starved after 10 s")
		}
	})
}
