package clock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/clock"
)

func TestSetClockIgnoresTheWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		offset := time.Minute
		c := clock.New(func() time.Time { return time.Now().Add(offset) })
		c.Set(time.Now())
		offset = -time.Hour
		time.Sleep(time.Second)
		if !c.Now().Equal(time.Now()) || c.Skew() != offset {
			t.Errorf("got %s with a skew of %s, want %s and %s", c.Now(), c.Skew(), time.Now(), offset)
		}
		if c.Reset(); !c.Now().Equal(c.Wall()) || c.Skew() != 0 {
			t.Errorf("after Reset: got %s with a skew of %s, want the wall clock", c.Now(), c.Skew())
		}
	})
}

func TestPassedDoubtsAJumpForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := clock.New(func() time.Time { return time.Now().Add(offset) })
		soon, later := time.Now().Add(time.Minute), time.Now().Add(720*time.Hour)
		want := func(when string, at time.Time, passed bool) {
			t.Helper()
			if got := c.Passed(at); got != passed {
				t.Errorf("%s: got %v, want %v", when, got, passed)
			}
		}
		want("before", soon, false)
		time.Sleep(2 * time.Hour)
		want("after", soon, true)
		offset = 365 * 24 * time.Hour
		want("after a jump", later, false)
		time.Sleep(25 * time.Hour)
		want("a day after a jump", later, true)
	})
}
