package pressure

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

// answered returns an exchange of whose response's length so many bytes have arrived.
func answered(h *Holder, protocol string, arrived int, length int64) *exchange.Exchange {
	x := &exchange.Exchange{Request: exchange.Request{Protocol: protocol}}
	h.Attach(x)
	x.Respond(200, "text/plain", make([]byte, arrived))
	x.Response.ContentLength = length
	return x
}

// measured returns two holders of a guard with 100 MiB. It must be called in fake time.
func measured(t *testing.T, used int64) (stuck, healthy *Holder) {
	g := New(100*mebibyte, nil)
	stuck = g.holder(Owner{Cluster: "stuck"})
	stuck.Add(60 * mebibyte)
	healthy = g.holder(Owner{Cluster: "healthy"})
	healthy.Add(mebibyte)
	go g.run(t.Context(), func() reading { return reading{used: used * mebibyte} }, func() {})
	synctest.Wait()
	return stuck, healthy
}

func TestResponsesWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, healthy := measured(t, 90)
		for _, tt := range []struct {
			protocol string
			arrived  int
			length   int64
			admitted bool
		}{
			{"1.1", 12_000, 12_000, true},
			{"1.1", 10, 100, false},
			{"1.1", 10, -1, false},
			{"2", 100, 100, true},
			{"2", 12_000, 12_000, false},
			{"3", 12_000, 12_000, false},
		} {
			if AdmitResponse(answered(stuck, tt.protocol, tt.arrived, tt.length)) != tt.admitted {
				t.Errorf("want %+v", tt)
			}
			if !AdmitResponse(answered(healthy, tt.protocol, tt.arrived, tt.length)) {
				t.Errorf("the healthy cluster has lost %+v", tt)
			}
		}
	})
}

func TestResponsesBetweenTwoMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, healthy := measured(t, 70)
		want := func(when string, h *Holder, count int) (admitted []*exchange.Exchange) {
			for range 1000 {
				x := answered(h, "1.1", 0, -1)
				x.Response.Fields.Set("Content-Type", []byte("text/event-stream"))
				if AdmitResponse(x) {
					CountResponse(x)
					admitted = append(admitted, x)
				}
			}
			if len(admitted) != count {
				t.Fatalf("%s: %d responses were admitted, want %d", when, len(admitted), count)
			}
			return admitted
		}
		const halfOfFree = 15 * mebibyte / responseBytes
		admitted := want("at first", stuck, halfOfFree)
		want("for another cluster", healthy, 1000)
		admitted[0].Finish(nil)
		want("after one has ended", stuck, 1)
		time.Sleep(mostPause)
		synctest.Wait()
		want("after a measurement", stuck, halfOfFree)
		stuck.guard.Enable(false)
		want("without protection", stuck, 1000)
	})
}
