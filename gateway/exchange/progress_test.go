package exchange

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressEndsAfterALongPause(t *testing.T) {
	for _, row := range []struct {
		bytes int
		pause time.Duration
		want  bool
	}{
		{0, 0, false},
		{1, MinPatience, true},
		{1, MinPatience + time.Second, false},
		{1 << 20, 30 * time.Second, true},
		{1 << 30, maxPatience + time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Progress
			p.Watch(&Response{ContentLength: 1 << 40})
			p.Add(row.bytes)
			time.Sleep(row.pause)
			if got := p.Advances(); got != row.want {
				t.Errorf("%d bytes and a pause of %s: got %t, want %t", row.bytes, row.pause, got, row.want)
			}
		})
	}
}

func TestDrainGivesUpOnAResponseThatMayNeverEnd(t *testing.T) {
	for length, want := range map[int64]time.Duration{-1: endlessAfter, 1 << 40: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var p Progress
			p.Watch(&Response{ContentLength: length})
			time.Sleep(time.Hour) // the time before the drain doesn't count
			began := time.Now()
			for p.Add(1); p.Advances() && time.Since(began) < time.Hour; p.Add(1) {
				time.Sleep(time.Second)
			}
			if got := time.Since(began); got != want {
				t.Errorf("with the length %d, the drain waits %s, want %s", length, got, want)
			}
		})
	}
}
