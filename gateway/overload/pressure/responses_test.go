package pressure

import (
	"testing"

	"grapevine/gateway/exchange"
)

// answered returns an exchange with a response whose body may not have arrived completely.
func answered(h *Consumer, arrived int, length int64) *exchange.Exchange {
	x := new(exchange.Exchange)
	h.Attach(x)
	x.Respond(200, "text/plain", make([]byte, arrived))
	x.Response.ContentLength = length
	return x
}

// measured returns two consumers of a guard with 100 MiB.
func measured(used int64) (stuck, healthy *Consumer) {
	g := New(100*mebibyte, nil)
	stuck = g.consumer(Owner{Cluster: "stuck"})
	stuck.Add(60 * mebibyte)
	healthy = g.consumer(Owner{Cluster: "healthy"})
	healthy.Add(mebibyte)
	g.apply(reading{used: used * mebibyte, resident: used * mebibyte})
	return stuck, healthy
}

func TestResponsesWithoutMemory(t *testing.T) {
	stuck, healthy := measured(90)
	for _, tt := range []struct {
		arrived  int
		length   int64
		admitted bool
	}{
		{100, 100, true},
		{10, 100, false},
		{10, -1, false},
		{12_000, 12_000, false},
	} {
		if AdmitResponse(answered(stuck, tt.arrived, tt.length)) != tt.admitted {
			t.Errorf("want %+v", tt)
		}
		if !AdmitResponse(answered(healthy, tt.arrived, tt.length)) {
			t.Errorf("the healthy cluster has lost %+v", tt)
		}
	}
}

func TestResponsesBetweenTwoMeasurements(t *testing.T) {
	stuck, healthy := measured(55)
	resident := int64(55 * mebibyte)
	stuck.guard.allowance.resident = func() int64 { return resident }
	isAdmitted := func(h *Consumer) bool { return AdmitResponse(answered(h, 0, -1)) }
	for resident < 100*mebibyte && isAdmitted(stuck) {
		resident += 9 << 10
	}
	if resident < 85*mebibyte || resident > 87*mebibyte {
		t.Errorf("the first response was refused at %d MiB, want 86", resident>>20)
	}
	if !isAdmitted(healthy) {
		t.Error("the healthy cluster has lost a response")
	}
	stuck.guard.Enable(false)
	if !isAdmitted(stuck) {
		t.Error("a response was refused without protection")
	}
}

// A process without a free descriptor can't read its size.
func TestAnIncompleteReadingCostsNoResponse(t *testing.T) {
	stuck, _ := measured(55)
	stuck.guard.apply(reading{used: 55 * mebibyte})
	stuck.guard.allowance.resident = func() int64 { return 55 * mebibyte }
	if !stuck.MayBuffer(responseBytes) {
		t.Error("a response was refused at 55 %")
	}
}
