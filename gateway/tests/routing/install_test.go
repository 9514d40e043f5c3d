package routing_test

import (
	"context"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// The agent acknowledges a write after Wait. Tracing, ACME and others learn of it in OnSwap.
func TestWaitIncludesOnSwap(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var f *gatewaytest.Fixture
	early := make(chan error, 1)
	store := gatewaytest.NewStore(t)
	f = gatewaytest.StartWith(t, store, gateway.Options{OnSwap: func(table *gateway.Table) {
		if table.Len() > 0 {
			early <- f.Gateway.Wait(ended, table.Rev())
		}
	}})
	f.Txn(kv.Put("gateway/routes/a", []byte(`{"path":"/a","respond":{}}`)))
	select {
	case err := <-early:
		if err == nil {
			t.Error("Wait returned while OnSwap was running")
		}
	default:
		t.Error("Wait returned before OnSwap")
	}
}
