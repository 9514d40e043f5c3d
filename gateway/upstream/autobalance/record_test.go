package autobalance

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALaterRequestEndsAPenalty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(origin)) // moments are negative before it
		var sick, healthy Record
		older := sick.Begin()
		for range 10 {
			time.Sleep(time.Millisecond)
			sick.End(sick.Begin(), Failed)
			healthy.End(healthy.Begin(), Served)
		}
		b := NewBaseline([]*Record{&sick, &healthy})

		sick.End(older, Served)
		if !b.Fails(&sick, Now()) {
			t.Error("a request that began before the failures has ended the penalty")
		}
		sick.End(sick.Begin(), Served)
		if b.Fails(&sick, Now()) {
			t.Error("a request that began after the failures has not ended the penalty")
		}
	})
}
