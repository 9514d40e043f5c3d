package sleep

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsEndAtTheLastBeat(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ now, wait, want time.Duration }{
		{0, time.Second, time.Second},
		{0, 500 * ms, 400 * ms},
		{130 * ms, 0, 0},
		{130 * ms, 199 * ms, 199 * ms},
		{130 * ms, Beat, 70 * ms},
		{130 * ms, 999 * ms, 870 * ms},
		{130 * ms, 10 * time.Second, 9870 * ms},
		{999 * ms, time.Second, ms},
		{700 * ms, 1500 * ms, 1300 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(c.now)
			SetBeat() // a simulated node must not move the beat of the others
			began := time.Now()
			if !AtMost(t.Context(), c.wait) || time.Since(began) != c.want {
				t.Errorf("%+v: waited for %s", c, time.Since(began))
			}
		})
	}
}

func TestSetBeatMovesTheRealBeat(t *testing.T) {
	before := time.Now()
	SetBeat()
	if since, most := sinceBeat(), time.Since(before); since > most || isFake(before) {
		t.Errorf("the beat was %s ago, and was set at most %s ago", since, most)
	}
}
