package announcing

import "testing"

func TestDrainIsNotConfirmedBeforeGatewaysAreAsked(t *testing.T) {
	h := newHandshake(func() {})
	if r := h.result(); r.Confirmed == r.Of {
		t.Errorf("before the first call: %+v", r)
	}
	h.update(nil, nil, nil)
	if r := h.result(); r.Confirmed != r.Of {
		t.Errorf("without gateways: %+v", r)
	}
}
