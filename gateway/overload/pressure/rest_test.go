package pressure

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

// measurements runs a guard at a constant use of memory. The result lets a time pass, and returns the number of measurements since
// its previous call.
func measurements(t *testing.T, g *Guard, used int64) func(time.Duration) int64 {
	var count atomic.Int64
	measure := func() reading {
		count.Add(1)
		return reading{used: used}
	}
	go g.run(t.Context(), slog.New(slog.DiscardHandler), measure, func() {})
	during := func(d time.Duration) int64 {
		time.Sleep(d)
		synctest.Wait()
		return count.Swap(0)
	}
	during(maxPause / 2)
	return during
}

func TestAnIdleGuardRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const used = 20 * mebibyte
		g := New(100*mebibyte, nil)
		during := measurements(t, g, used)
		want := func(when string, d time.Duration, want int64) {
			t.Helper()
			if got := during(d); got != want {
				t.Errorf("%s: %d measurements in %s, want %d", when, got, d, want)
			}
		}
		want("idle", 10*maxPause, 10)
		g.Rouse()
		want("at a connection", 0, 1)
		want("after it", maxPause, 2)
		x := new(exchange.Exchange)
		g.Admit(x, Owner{Cluster: "shop"}, new(ConsumerCache))
		want("at a request", 0, 1)
		want("during it", 10*g.pause(used), 10)
		x.Finish(nil)
		g.Enable(false)
		want("off", time.Minute, 0)
		g.Enable(true)
		want("on again", 0, 1)
	})
}

func TestAGuardNearItsLimitDoesNotRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const used = 60 * mebibyte
		g := New(100*mebibyte, nil)
		if got := measurements(t, g, used)(10 * g.pause(used)); got != 10 {
			t.Errorf("%d measurements, want 10", got)
		}
	})
}
