package autobalance

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/clock"
)

func TestOnlyALaterRequestEndsAPenalty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(-clock.Elapsed()) // fake time begins long before the process, where moments are negative
		var sick, healthy Record
		older := sick.Begin()
		for range 10 {
			time.Sleep(time.Millisecond)
			sick.End(sick.Begin(), 0, Failed)
			healthy.End(healthy.Begin(), 0, Served)
		}
		b := NewBaseline([]*Record{&sick, &healthy})

		sick.End(older, clock.Elapsed()-older, Served)
		if !b.Fails(&sick, clock.Elapsed()) {
			t.Error("a request that began before the failures has ended the penalty")
		}
		sick.End(sick.Begin(), 0, Served)
		if b.Fails(&sick, clock.Elapsed()) {
			t.Error("a request that began after the failures has not ended the penalty")
		}
	})
}
