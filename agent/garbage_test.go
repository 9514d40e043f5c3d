package agent

import (
	"context"
	"runtime"
	runtimemetrics "runtime/metrics"
	"testing"
	"testing/synctest"
	"time"
)

// With very little data, GOGC is above 100. With much data, it is below 100, but at least 33.
func TestGarbagePercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 4 << 20: 400, 5 << 20: 300, 9 << 20: 100, 64 << 20: 100, 128 << 20: 50, 1 << 30: 33} {
		if got := garbagePercent(live, freeGarbage); got != want {
			t.Errorf("garbagePercent(%d MiB) = %d, want %d", live>>20, got, want)
		}
	}
	if got := garbagePercent(48<<20, controllerGarbage); got != 50 {
		t.Errorf("with the controller: got %d for 48 MiB, want 50", got)
	}
}

// Memory is returned at the start and after each reload, but only in a program that limits its garbage.
func TestGiveBack(t *testing.T) {
	data := make([]byte, 2*freeGarbage)
	defer runtime.KeepAlive(data)
	forced := func() uint64 {
		sample := []runtimemetrics.Sample{{Name: "/gc/cycles/forced:gc-cycles"}}
		runtimemetrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	for percent, want := range map[int]uint64{0: 0, defaultGarbage: 4} { // twice each time
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			before, reloaded := forced(), make(chan struct{}, 1)
			reloaded <- struct{}{}
			err := (&garbageLimit{percent: percent}).giveBack(ctx, reloaded)
			if got := forced() - before; err != nil || got != want {
				t.Errorf("with GOGC %d: %d collections and %v, want %d", percent, got, err, want)
			}
		})
	}
}
